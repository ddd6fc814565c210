// Pools, their servers and the listeners. Servers in trouble come first, so a thousand read as easily as three.

import { changeServer } from "./actions.js";
import { h } from "./dom.js";
import {
  actionButton, card, firstOf, mark, matching, nameCell, note, searchField, stateMark, table, toneOf, worstFirst,
} from "./parts.js";
import { isWay } from "./sites.js";
import { NOTHING, count, milliseconds, percent, plural, rate, shortList } from "./words.js";

const FIRST_POOLS = 6;
const FIRST_ROWS = 8;
const SEARCH = "Find a server";
const HEADINGS = ["Server", "State", "#Req/s", "#5xx", "#Mean", "#In use", "Actions"];

function assess(page, pool) {
  const isAsExpected = pool.servers.filter((server) => server.state !== "down").length >= (pool.expect_up ?? Infinity);
  const all = pool.servers.map((server) => {
    const figures = page.feed.traffic.of(`${pool.name}/${server.name}`);
    const isFailing = figures?.isFailing || server.exclusion === "ejected";
    const state = toneOf(server.state) === "good" && isFailing ? "failing" : server.state;
    if (state === "down" && server.exclusion === "replica") return { ...server, figures, state: "replica", tone: "good" };
    return { ...server, figures, state, tone: state === "down" && isAsExpected ? "good" : toneOf(state) };
  });
  const servers = worstFirst(all, (server) => server.tone);
  const found = matching(page, SEARCH, servers, (one) => `${pool.name}/${one.name} ${one.address} ${one.state} ${one.last_check}`);
  return { name: pool.name, writer: pool.writer, servers, found, tone: servers[0]?.tone ?? "warn" };
}

function stateCells(pool, { state, tone, weight, figures, last_check, exclusion }) {
  const isWeighted = weight === 0 || pool.servers.some((other) => other.weight !== weight);
  return [
    [tone === toneOf(state) ? stateMark(state) : mark("idle", state),
      (exclusion || ["down", "starting"].includes(state)) && note(last_check), isWeighted && note(`weight ${weight}`)],
    rate(figures?.rate), percent(figures?.errorShare), milliseconds(figures?.mean), figures ? count(figures.connections) : NOTHING,
  ];
}

function serverRow(page, pool, server) {
  const { name, address, state, tone } = server;
  const change = actionButton(page, changeServer(pool.name, name, state));
  return { key: name, tone, cells: [nameCell(name, address), ...stateCells(pool, server), change] };
}

/** The agent makes these pools from the sites' addresses, so their servers take no orders. */
function waysView(page, ways) {
  const row = (way, server) => ({
    key: `${way.name}/${server.name}`, tone: server.tone, cells: [nameCell(way.name, server.address), ...stateCells(way, server)],
  });
  const rows = ways.flatMap((way) => way.found.map((server) => row(way, server)));
  const [shown, more] = firstOf(page, "ways", worstFirst(rows, (one) => one.tone), FIRST_ROWS);
  return rows.length > 0 && h("div.pool", { id: "ways" },
    h("div.line", h("h3", "Forwarding to other sites"), note("for clients of a DNS name that another site serves")),
    table(["Pool", ...HEADINGS.slice(1, -1)], shown), more);
}

function curve(rates) {
  const peak = Math.max(0, ...rates);
  const points = rates.map((value, at) => `${at},${(28 - 24 * value / (peak || 1)).toFixed(1)}`).join(" ");
  const frame = { viewBox: `0 0 ${rates.length - 1} 30`, preserveAspectRatio: "none", "aria-hidden": "true" };
  return h("div.curve", rates.length > 1 && [note(`Recent peak ${rate(peak)}/s`), h("svg", frame, h("polyline", { points }))]);
}

function writerLine({ server, cause, confirmed }) {
  if (!server) return h("div.line", mark("warn", "no writer is chosen yet"));
  return h("div.line", mark(confirmed ? "good" : "warn", `writer ${server}${confirmed ? "" : ", not confirmed"}`), note(`because ${cause}`));
}

function poolView(page, pool) {
  const figures = page.feed.traffic.of(pool.name);
  const states = [...new Set(pool.servers.map((server) => server.state))];
  const tally = (state) => mark(toneOf(state), `${count(pool.servers.filter((one) => one.state === state).length)} ${state}`);
  const figure = (label, value) => h("div", h("dt.note", label), h("dd", value));
  const [shown, more] = firstOf(page, `pool ${pool.name}`, pool.found, FIRST_ROWS);
  return h("div.pool", { key: pool.name },
    h("div.line", h("h3", pool.name), states.length ? states.map(tally) : mark("warn", "no server")),
    pool.writer && writerLine(pool.writer),
    h("div.line",
      h("dl",
        figure("Requests/s", rate(figures?.rate)), figure("5xx", percent(figures?.errorShare)),
        figure("Median", milliseconds(figures?.quantile(0.5))), figure("99th percentile", milliseconds(figures?.quantile(0.99)))),
      curve(page.feed.traffic.curve(pool.name))),
    table(HEADINGS, shown.map((server) => serverRow(page, pool, server))),
    more);
}

/** The sides of a canary next to each other. */
function splitView(page, { route, shares, switched }) {
  function row({ pool, percent: share }) {
    const figures = page.feed.traffic.of(pool);
    const times = [0.5, 0.99].map((part) => milliseconds(figures?.quantile(part)));
    return { key: pool, cells: [pool, `${share} %`, rate(figures?.rate), percent(figures?.errorShare), ...times] };
  }
  return h("div.pool.split", { key: `split ${route}` },
    h("div.line", h("h3", `Route ${route}`), switched ? mark("warn", "split by an operator") : note("split as configured")),
    table(["Pool", "#Share", "#Req/s", "#5xx", "#Median", "#99th"], shares.map(row)));
}

export function poolsView(page, { pools, node, listeners }) {
  if (!pools.length) return null;
  const found = pools.map((pool) => assess(page, pool)).filter((pool) => pool.found.length || !page.choice(SEARCH));
  const own = found.filter((pool) => !isWay(pool));
  const [shown, more] = firstOf(page, "pools", worstFirst(own, (pool) => pool.tone), FIRST_POOLS);
  const { missing } = page.feed.traffic;
  return card("pools", "Pools", searchField(page, SEARCH),
    listeners.flatMap((listener) => listener.splits ?? []).map((split) => splitView(page, split)),
    found.length ? shown.map((pool) => poolView(page, pool)) : h("p", "No server matches."),
    more,
    waysView(page, found.filter(isWay)),
    missing.length > 0 && h("p", mark("warn", `Traffic statistics from ${shortList(missing)} are missing or incomplete.`)),
    h("p.note", `Server states are as seen from ${node}. Traffic covers all members over 10 s. Latency is time to first byte.`));
}

export function listenersView(page, { listeners, certificates }) {
  function row({ name, bind, mode, pool, switched }) {
    const served = certificates.find((one) => one.listener === name);
    const cells = [
      nameCell(name, shortList(bind, 3)),
      [mode, served && note(`${plural(served.count, "certificate")}, valid until ${served.not_after?.slice(0, 10)}`)],
      [pool || NOTHING, Object.entries(switched).map(([route, to]) => h("div", mark("warn", `${route} is switched to ${to}`)))],
    ];
    return { key: name, cells };
  }
  const [shown, more] = firstOf(page, "listeners", listeners, FIRST_ROWS);
  return shown.length > 0 && card("listeners", "Listeners", null, table(["Listener", "Mode", "Pool"], shown.map(row)), more);
}
