// Pieces that several views share. A tone is good, warn, bad or idle; each has a shape as well as a colour.

import { signIn } from "./client.js";
import { h } from "./dom.js";
import { count, stateWord } from "./words.js";

// A long list grows by this many rows at a time.
const MORE_ROWS = 50;

const STATES = {
  bad: ["down", "dead", "silent", "failing", "fenced", "no leader", "deadline_passed", "stopped", "failed"],
  warn: ["suspect", "starting", "draining", "drain", "promoting", "paused", "unknown"],
  good: ["up", "backup", "alive", "leading", "leader", "follower", "standby", "running"],
};

export const toneOf = (state) => Object.keys(STATES).find((tone) => STATES[tone].includes(state)) ?? "idle";
export const mark = (tone, text) => h(`span.mark.${tone}`, text);
export const stateMark = (state) => mark(toneOf(state), stateWord(state));
export const note = (...text) => h("div.note", text);
export const nameCell = (name, detail) => h("th", { scope: "row" }, name, note(detail));

export function worstFirst(items, tone) {
  return ["bad", "warn", "idle", "good"].flatMap((wanted) => items.filter((item) => tone(item) === wanted));
}

export function card(id, title, aside, ...content) {
  const heading = h("div.heading", h("h2", { id: `${id}-title` }, title), aside);
  return h("section.card", { id, "aria-labelledby": `${id}-title` }, heading, content);
}

/** A heading that starts with # belongs to numbers. Cells repeat their heading, which a phone shows in its place. */
export function table(headings, rows) {
  const kinds = headings.map((heading) => (heading === "Actions" ? ".actions" : heading.startsWith("#") ? ".number" : ""));
  const labels = headings.map((heading) => heading.replace("#", ""));
  const cell = (content, at) => (at === 0 ? content : h(`td${kinds[at]}`, { "data-label": labels[at] }, content));
  return rows.length > 0 && h("table.rows",
    h("thead", h("tr", labels.map((label, at) => h(`th${kinds[at]}`, { scope: "col" }, h("span", label))))),
    h("tbody", rows.map(({ key, tone, cells }) => h(tone === "bad" ? "tr.bad" : "tr", { key }, cells.map(cell)))));
}

/** The first items of a long list, and a button for more. */
export function firstOf(page, name, items, least) {
  const shown = page.choice(`rows ${name}`) ?? least;
  const left = items.length - shown;
  const onclick = () => page.choose(`rows ${name}`, left > 0 ? shown + MORE_ROWS : least);
  const label = left > 0 ? `Show more (${count(left)} left)` : "Show fewer";
  return [items.slice(0, shown), items.length > least && h("button.more", { onclick }, label)];
}

export function searchField(page, label) {
  const oninput = (event) => page.choose(label, event.target.value);
  return h("input", { type: "search", "aria-label": label, placeholder: label, value: page.choice(label), oninput });
}

/** The items whose text holds every word that was typed into the field with this label. */
export function matching(page, label, items, text) {
  const words = (page.choice(label) ?? "").toLowerCase().split(" ").filter(Boolean);
  return items.filter((item) => words.every((word) => text(item).toLowerCase().includes(word)));
}

export function actionButton(page, action) {
  const attributes = { "aria-label": action.title, disabled: page.feed.phase !== "live", onclick: () => page.begin(action) };
  return h("button", attributes, `${action.verb}…`);
}

export function tokenForm(page, accepted, ...buttons) {
  async function onsubmit(event) {
    event.preventDefault();
    const field = event.target.elements.token;
    page.choose("token fault", null);
    try {
      await signIn(field.value.trim());
      accepted();
    } catch (error) {
      const fault = error.status ? error.message : "The agent is not responding.";
      page.choose("token fault", error.status === 401 ? "This token is wrong." : fault);
      field.select();
    }
  }
  return h("form", { key: "token", onsubmit },
    h("label", "Token", h("input", { name: "token", type: "password", required: true, autocomplete: "current-password" })),
    note("The token is in the file named by ", h("code", "api.token"), " in the configuration. Only this tab stores it."),
    h("div.fault", { role: "alert" }, page.choice("token fault")),
    h("div.buttons", h("button.primary", "Sign in"), buttons));
}
