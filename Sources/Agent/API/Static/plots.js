// The last hour of the whole cluster's traffic, as four plots over the same time, with the events marked in each.

import { h } from "./dom.js";
import { card, mark, note, worstFirst } from "./parts.js";
import { eventTitle, eventTone } from "./timeline.js";
import { NOTHING, count, milliseconds, rate, shortList, span, timeOfDay } from "./words.js";

// A shorter history is not stretched further.
const FEWEST_STEPS = 18;
// Events within one such part of a plot's width share a mark.
const MARK_PLACES = 40;
const LISTED_MARKS = 5;
const HEIGHT = 100;
const CHOSEN = "plotted moment";
// These events only accompany others.
const UNMARKED = ["intents_written", "process_ready", "alert_sent", "alert_withdrawn"];
// These name a mark before all others.
const LEADING = ["vip_gained", "vip_moved", "service_leading"];

const perSecond = (field) => (point, step) => 1000 * point[field] / step;
const latency = (field) => (point) => (point[field] == null ? null : point[field] / 1000);
const rateText = (value) => (value == null ? NOTHING : `${rate(value)}/s`);

const PLOTS = [
  { name: "requests", title: "Requests", text: rateText, lines: [{ read: perSecond("requests") }] },
  { name: "errors", title: "Errors (5xx)", text: rateText, lines: [{ read: perSecond("errors") }] },
  { name: "refusals", title: "Refusals", text: rateText, lines: [{ read: perSecond("refusals") }] },
  {
    name: "latency", title: "Latency", text: milliseconds,
    lines: [{ label: "p50", read: latency("p50_us") }, { label: "p99", read: latency("p99_us") }],
  },
];

/** The time axis. Its unit is one step, and the last point ends at `width`. */
function axisOf({ points, step_ms: step }) {
  const width = Math.max(FEWEST_STEPS, points.length);
  const end = Date.parse(points.at(-1).time) + step;
  const start = end - width * step;
  return { width, start, end, step, offset: width - points.length, place: (moment) => (moment - start) / step };
}

/** The next round number, for the top of a plot. */
function ceiling(peak) {
  const power = 10 ** Math.floor(Math.log10(peak || 1));
  return [1, 2, 3, 4, 6, 8, 10].map((factor) => factor * power).find((top) => top >= peak) ?? peak;
}

/** Each value is level for its step. A step without a value leaves a gap. */
function outline(values, top, { offset }) {
  const height = (value) => (HEIGHT * (1 - value / top)).toFixed(1);
  const piece = (value, at) => (values[at - 1] == null ? `M${offset + at} ${height(value)}h1` : `V${height(value)}h1`);
  return values.map((value, at) => (value == null ? "" : piece(value, at))).join("");
}

/** Newest first. An event that is newer than the last point waits at the right edge. */
function marksOf(events, axis) {
  const reach = Math.max(axis.step, (axis.end - axis.start) / MARK_PLACES);
  const groups = [];
  for (const event of events.filter((one) => one.moment >= axis.start && !UNMARKED.includes(one.kind)).reverse()) {
    if (event.moment - groups.at(-1)?.[0].moment < reach) groups.at(-1).push(event);
    else groups.push([event]);
  }
  return groups.reverse().map((group) => {
    const [worst] = worstFirst(group, (event) => eventTone(event.kind));
    const main = LEADING.map((kind) => group.findLast((event) => event.kind === kind)).find(Boolean) ?? worst;
    const text = `${timeOfDay(main.moment)} ${eventTitle(main)}${group.length > 1 ? ` (+${count(group.length - 1)})` : ""}`;
    return { key: group[0].key, moment: main.moment, tone: eventTone(worst.kind), text };
  });
}

function plotView(page, { name, title, text, lines }, { points }, { axis, marks, chosen }) {
  const series = lines.map(({ read }) => points.map((point) => read(point, axis.step)));
  const peak = Math.max(0, ...series.flat());
  const top = ceiling(peak);
  const upright = (x) => ({ x1: x, x2: x, y1: 0, y2: HEIGHT });
  const point = (event) => {
    const { left, width } = event.currentTarget.getBoundingClientRect();
    const moment = axis.start + axis.step * Math.floor(axis.width * (event.clientX - left) / width);
    if (moment !== page.choice(CHOSEN)) page.choose(CHOSEN, moment);
  };
  // A finger leaves with every tap.
  const leave = (event) => event.pointerType === "mouse" && page.choose(CHOSEN, null);
  const frame = {
    viewBox: `0 0 ${axis.width} ${HEIGHT}`, preserveAspectRatio: "none", role: "img", "aria-label": `${title}, at most ${text(peak)}`,
    onpointermove: point, onpointerdown: point, onpointerleave: leave,
  };
  const value = ({ label }, at) => h("span", label && h(`span.note.key.line-${at}`, `${label} `), text(series[at].at(chosen ?? -1)));
  return h("figure.plot", { id: `plot-${name}` },
    h("figcaption", h("span.title", title), lines.map(value)),
    note(text(top).replace(/\.0+(?!\d)/, "")),
    h("svg", frame,
      chosen != null && h("rect", { x: axis.offset + chosen, width: 1, height: HEIGHT }),
      lines.length === 1 && h("path.area", { d: `${outline(series[0], top, axis)}V${HEIGHT}H${axis.offset}Z` }),
      marks.map(({ key, moment, tone, text: words }) =>
        h(`line.${tone}`, { key, ...upright(Math.min(axis.width, axis.place(moment))) }, h("title", words))),
      series.map((values, at) => h(`path.line-${at}`, { d: outline(values, top, axis) }))),
    h("div.note.heading", h("span", timeOfDay(axis.start)), h("span", timeOfDay(axis.end))));
}

function plots(page, history) {
  const axis = axisOf(history);
  const marks = marksOf(page.feed.events, axis);
  const moment = page.choice(CHOSEN);
  const place = moment == null ? -1 : Math.floor(axis.place(moment)) - axis.offset;
  const chosen = place < 0 ? null : Math.min(place, history.points.length - 1);
  const markButton = (one) => h("button.more", {
    key: one.key, "aria-pressed": String(one.moment === moment),
    onclick: () => page.choose(CHOSEN, one.moment === moment ? null : one.moment),
  }, mark(one.tone, one.text));
  return [
    note(`all members · values for the ${span(axis.step)} from ${history.points.at(chosen ?? -1).time.slice(11, 19)}`),
    h("div.plots", PLOTS.map((plot) => plotView(page, plot, history, { axis, marks, chosen }))),
    marks.length > 0 && h("div.line.marks", marks.slice(0, LISTED_MARKS).reverse().map(markButton)),
  ];
}

export function plotsView(page, { members, listeners }) {
  const { value: history, hasFailed } = page.feed.history;
  if (listeners.length === 0) return null;
  const missing = history?.missing.filter((name) => members.find((member) => member.name === name)?.role !== "witness") ?? [];
  const [aside, ...content] = history?.points.length > 0 ? plots(page, history) : [null, h("p", "The first values are being collected.")];
  return card("traffic", "Traffic of the last hour", aside, content,
    missing.length > 0 && note(`The plots lack the present traffic of ${shortList(missing)}: unreachable, or running release 0.3.0.`),
    hasFailed && h("p", mark("warn", "The plots cannot be updated. This page keeps trying.")));
}
