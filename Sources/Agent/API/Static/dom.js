// Views describe elements as plain values, and `render` changes only the differences, so focus and selection survive updates.
// Strings always become text nodes or attribute values. Nothing in the page parses markup.

const SVG_TAGS = new Set(["svg", "line", "path", "polyline", "rect", "title"]);
// Longer texts are cut.
const LONGEST_TEXT = 1000;
// Control characters and changes of direction could disguise a text.
const DECEPTIVE = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u202a-\u202e\u2066-\u2069]/g;

const described = new WeakMap();

/** Describes an element: `h("td.number", {title}, …children)`. The attribute `key` identifies it among its siblings. */
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split(".");
  const { key, ...attributes } = children[0]?.constructor === Object && !children[0].tag ? children.shift() : {};
  if (classes.length) attributes.class = classes.join(" ");
  return { tag, key: key ?? attributes.id, attributes, children };
}

export function render(parent, ...children) {
  const wanted = identified(children);
  const kept = new Map();
  for (const node of [...parent.childNodes]) {
    const identity = described.get(node)?.identity;
    if (wanted.has(identity)) kept.set(identity, node);
    else node.remove();
  }
  let next = parent.firstChild;
  for (const [identity, child] of wanted) {
    const node = kept.get(identity) ?? create(child.tag);
    update(node, child);
    described.set(node, { identity, attributes: child.attributes });
    if (node === next) next = next.nextSibling;
    else move(node, parent, next);
  }
}

function identified(children) {
  const counts = new Map();
  const present = children.flat(Infinity).filter((child) => child || child === 0);
  return new Map(present.map((child) => {
    const kind = `${child.tag} ${child.key}`;
    counts.set(kind, (counts.get(kind) ?? 0) + 1);
    return [`${kind} ${counts.get(kind)}`, child];
  }));
}

function create(tag) {
  if (!tag) return document.createTextNode("");
  return SVG_TAGS.has(tag) ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
}

function move(node, parent, next) {
  const focused = document.activeElement;
  parent.insertBefore(node, next);
  if (node.contains(focused)) focused.focus({ preventScroll: true });
}

function update(node, child) {
  if (!child.tag) {
    const whole = String(child).replace(DECEPTIVE, "\ufffd");
    const text = whole.length > LONGEST_TEXT ? `${whole.slice(0, LONGEST_TEXT)}…` : whole;
    if (node.data !== text) node.data = text;
    return;
  }
  const before = described.get(node)?.attributes ?? {};
  for (const name of Object.keys({ ...before, ...child.attributes })) {
    const value = child.attributes[name];
    if (value === before[name]) continue;
    if (name.startsWith("on")) node[name] = value;
    else if (value == null || value === false) node.removeAttribute(name);
    else node.setAttribute(name, value);
  }
  render(node, child.children);
}
