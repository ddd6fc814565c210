// The cards of failed requests, busy clients and blocks. They cover all members.

import * as actions from "./actions.js";
import { h } from "./dom.js";
import { actionButton, card, firstOf, mark, matching, nameCell, note, searchField, table } from "./parts.js";
import { count, milliseconds, rate, shortList, span } from "./words.js";

const FIRST_ROWS = 5;
const SEARCH = "Find a request";

/** Says why a list may be incomplete or old. */
function gaps({ value, hasFailed }) {
  const missing = value?.missing?.map(({ node, reason }) => `${node} (${reason})`) ?? [];
  return [
    missing.length > 0 && note(`This list lacks ${shortList(missing, 3)}.`),
    hasFailed && h("p", mark("warn", "This list cannot be updated. This page keeps trying.")),
  ];
}

function errorRow({ id, time, node, kind, client, listener, route, pool, servers, method, path, status, cause, end, times_ms }) {
  const target = [listener, route && `route ${route}`, pool && [pool, servers.at(-1)?.server].filter(Boolean).join("/")];
  const cells = [
    nameCell(`${time.slice(11, 19)} on ${node}`, id),
    [kind === "slow" ? mark("warn", "slow") : mark("bad", status ?? "failed"), note(milliseconds(times_ms.total))],
    [path && `${method ?? ""} ${path}`, note(`${client} → ${target.filter(Boolean).join(" → ")}`), cause !== "complete" && note(end)],
  ];
  return { key: `${node} ${id} ${time}`, cells };
}

export function errorsView(page) {
  const { errors } = page.feed;
  if (!errors.value && !errors.hasFailed) return null;
  const all = errors.value?.errors ?? [];
  const text = (one) => [one.id, one.client, one.path, one.status, one.listener, one.route, one.pool, one.node, one.end].join(" ");
  const [shown, more] = firstOf(page, "errors", matching(page, SEARCH, all, text), FIRST_ROWS);
  const empty = all.length > 0 ? "No listed request matches." : "No failed or slow request is recorded.";
  return card("errors", "Recent errors", all.length > 0 && searchField(page, SEARCH),
    table(["Time and ID", "Result", "Request"], shown.map(errorRow)) || errors.value && h("p", empty),
    more, gaps(errors));
}

export function clientsView(page) {
  const { clients, blocks } = page.feed;
  if (!clients.value && !clients.hasFailed) return null;
  const isBlocked = (client) => blocks.value?.blocks.some((block) => block.network === client);
  const row = ({ client, requests_per_second, nodes }) => ({
    key: client,
    cells: [
      nameCell(client, `on ${shortList(nodes, 3)}`), `${rate(requests_per_second)}/s`,
      isBlocked(client) ? mark("idle", "blocked") : actionButton(page, actions.block(client)),
    ],
  });
  const [shown, more] = firstOf(page, "clients", clients.value?.clients ?? [], FIRST_ROWS);
  return card("clients", "Busiest clients", actionButton(page, actions.block()),
    table(["Client", "Requests", "Actions"], shown.map(row)) || clients.value && h("p", "No client has sent a request lately."),
    more, gaps(clients));
}

export function blocksView(page) {
  const { blocks } = page.feed;
  const row = ({ network, until, by }) => ({
    key: network,
    cells: [nameCell(network, `by ${by}`), `in ${span(Date.parse(until) - page.feed.now)}`, actionButton(page, actions.unblock(network))],
  });
  const { blocks: newest = [], total } = blocks.value ?? {};
  const [shown, more] = firstOf(page, "blocks", newest, FIRST_ROWS);
  const rest = total > newest.length && note(`the newest of ${count(total)}; `, h("code", "afloat blocks"), " lists all");
  return (shown.length > 0 || blocks.hasFailed) && card("blocks", "Blocks", rest,
    table(["Client", "Expires", "Actions"], shown.map(row)), more, gaps(blocks));
}
