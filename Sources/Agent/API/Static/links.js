// The matrix of links. A row shows how well one member hears the others.

import { h } from "./dom.js";
import { card, firstOf, note } from "./parts.js";
import { milliseconds, percent } from "./words.js";

const FIRST_MEMBERS = 5;
const NOTABLE_LOSS = 0.02;

/** The tone of a link, its text and a remark. */
function describe(hearer, other) {
  if (hearer === other) return ["self"];
  if (hearer.self && other.state === "dead") return ["bad", other.fault ? "refused" : "no link"];
  const link = hearer.links.find((one) => one.name === other.name);
  if (link?.hears == null) return ["idle", "unknown"];
  if (!link.hears) return ["bad", "no link", link.heard && "one-way"];
  const time = link.rtt_ms == null ? "up" : milliseconds(link.rtt_ms);
  const paths = hearer.self ? other.paths : [];
  const lost = paths.find((path) => path.heard === false);
  if (lost) return ["warn", time, `down on ${lost.interface}`];
  if (link.loss_in >= NOTABLE_LOSS) return ["warn", time, `${percent(link.loss_in)} lost`];
  return ["good", time, paths.some((path) => path.multicast === false) && "unicast"];
}

/** A large cluster shows both ends of its broken links first. */
function ordered(members) {
  if (members.length <= FIRST_MEMBERS) return members;
  const pairs = members.flatMap((hearer) => members.map((other) => [hearer, other]));
  const ends = (tone) => pairs.filter((pair) => describe(...pair)[0] === tone).flat();
  return [...new Set([...ends("bad"), ...ends("warn"), ...members])];
}

export function linksView(page, { members }) {
  if (members.length < 2) return null;
  const [shown, more] = firstOf(page, "links", ordered(members), FIRST_MEMBERS);
  const cell = ([tone, text, remark]) => h(`td.${tone}`, text, remark && h("small", remark));
  const row = (hearer) => h("tr", h("th", { scope: "row" }, `to ${hearer.name}`), shown.map((one) => cell(describe(hearer, one))));
  return card("links", "Links", note("heartbeat round-trip times"),
    h("div.scroll", { tabindex: 0, role: "group", "aria-label": "Matrix of links" },
      h("table.matrix",
        h("thead", h("tr", h("td"), shown.map((member) => h("th", { scope: "col" }, `from ${member.name}`)))),
        h("tbody", shown.map(row)))),
    more);
}
