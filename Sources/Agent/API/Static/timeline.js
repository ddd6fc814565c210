// The time-line: this node's events and the transitions of the other members, with the time that each step took.

import { h } from "./dom.js";
import { card, firstOf, mark, matching, note, searchField } from "./parts.js";
import { milliseconds, plural, spaced, span } from "./words.js";

const FIRST_EVENTS = 8;
const SEARCH = "Find an event";
const STEPS = ["detect", "decide", "activate"];
// A longer run of like events is folded into its newest one.
const LONGEST_RUN = 2;
const RUN_GAP_MS = 60_000;
// The kinds of events that people know by other words.
const KIND_WORDS = {
  network_fault: "network problem",
  network_mended: "network recovered",
  server_ordered: "override changed",
  two_holders: "split brain",
  one_holder: "split brain ended",
  key_differs_no_more: "key mismatch ended",
  intents_written: "overrides saved",
  process_ended: "process exited",
};

export function eventTone(kind) {
  if (/(dead|down|failed|silent|refused|differs|fault|two_holders|process_ended|path_lost|core_lost|site_lost)$/.test(kind)) return "bad";
  if (/(gained|alive|up|back|leading|mended|one_holder|dns_updated)$/.test(kind)) return "good";
  return kind === "warning" ? "warn" : "idle";
}

export function eventTitle({ kind, node, subject }) {
  switch (kind) {
    case "vip_gained": return `${node} took ${subject}`;
    case "vip_lost": return `${node} gave up ${subject}`;
    case "vip_moved": return `${subject} moved`;
    case "service_leading": return `${node} leads ${subject}`;
    case "client_blocked": return `${subject} was blocked`;
    case "client_unblocked": return `${subject} was unblocked`;
    case "site_lost": return `${subject} is unreachable`;
    case "site_address": return `${subject} has a new address`;
    case "site_back": return `${subject} is reachable again`;
    case "dns_answer": return `${subject}: new DNS answer`;
    case "dns_move": return `DNS names move to ${subject}`;
    case "dns_forwarding": return `${subject}: forwarding changed`;
    case "dns_updated": return `${subject}: DNS updated`;
    case "dns_update_failed": return `${subject}: DNS update failed`;
    default: return `${subject}: ${KIND_WORDS[kind] ?? spaced(kind).replace("silent", "unreachable")}`;
  }
}

function runs(events) {
  const found = [];
  for (const event of events) {
    const last = found.at(-1)?.at(-1);
    if (last?.kind === event.kind && last.node === event.node && last.moment - event.moment < RUN_GAP_MS) found.at(-1).push(event);
    else found.push([event]);
  }
  return found.flatMap((run) => (run.length > LONGEST_RUN ? [run] : run.map((event) => [event])));
}

function stepsView(times) {
  const steps = Object.entries(times).sort(([one], [other]) => STEPS.indexOf(one) - STEPS.indexOf(other));
  const before = (end) => steps.slice(0, end).reduce((sum, [, time]) => sum + time, 0);
  const total = before(steps.length);
  const bar = ([, time], at) => h("rect", { x: `${100 * before(at) / total}%`, width: `${100 * time / total}%`, height: "100%" });
  return total > 0 && h("div.steps",
    steps.length > 1 && h("svg", { "aria-hidden": "true" }, steps.map(bar)),
    steps.map(([name, time]) => h("span", `${name} ${milliseconds(time)}`)));
}

function runView(page, [event, ...others]) {
  const unfold = () => {
    const field = document.querySelector("#timeline input");
    field.value = event.kind;
    field.focus();
    page.choose(SEARCH, event.kind);
  };
  return h("li", { key: event.key },
    h("time.note", { datetime: event.time, title: event.time },
      event.time.slice(11, 23), h("div", `${span(page.feed.now - event.moment)} ago`)),
    h("div.event",
      mark(eventTone(event.kind), eventTitle(event)),
      note(event.cause, event.node !== page.feed.status.node && eventTitle(event).split(" ")[0] !== event.node && ` (on ${event.node})`),
      stepsView(event.steps_ms),
      others.length > 0 && h("button.more", { onclick: unfold }, `and ${plural(others.length, "similar event")}`)));
}

export function timelineView(page) {
  const events = matching(page, SEARCH, page.feed.events, (one) => `${one.kind} ${one.node} ${eventTitle(one)} ${one.cause}`);
  const [shown, more] = firstOf(page, "events", page.choice(SEARCH) ? events.map((one) => [one]) : runs(events), FIRST_EVENTS);
  return card("timeline", "Timeline", searchField(page, SEARCH),
    shown.length ? h("ol", shown.map((run) => runView(page, run))) : h("p", "No event matches."), more);
}
