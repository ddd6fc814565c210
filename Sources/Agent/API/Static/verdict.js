// The top of the page: one word for the cluster, and everything that is wrong, worst first.

import { isWithKeepalived } from "./cluster.js";
import { h } from "./dom.js";
import { firstOf } from "./parts.js";
import { isWay } from "./sites.js";
import { count, percent, plural, shortList, span, timeOfDay } from "./words.js";

const FIRST_FAULTS = 6;

// The margin is a consequence of the other reasons, so it belongs to the summary.
const isMargin = (condition) => condition.code === "failure_margin";
const isWarning = (condition) => condition.severity === "warning";
// This warning changes no verdict, but it must stand out from remarks about the host's setup.
const standsOut = (condition) => condition.code === "multicast_blocked";
const inWords = ({ message, remedy }) => (remedy ? `${message} (${remedy})` : message);

/** The tone and the words of the heading, and the faults and warnings below it. */
export function judge({ phase, status, traffic }) {
  if (phase === "lost") return { tone: "lost", title: "No connection" };
  if (phase !== "live") return { tone: "idle", title: phase === "locked" ? "Sign in" : "Connecting" };
  const matching = (test) => status.conditions.filter(test).map(inWords);
  const faults = [
    ...matching((one) => !isWarning(one) && !isMargin(one)),
    ...status.pools.flatMap((pool) => failingServers(pool, traffic)),
    ...matching(standsOut),
  ];
  const findings = { faults, warnings: matching((one) => isWarning(one) && !standsOut(one)) };
  if (status.verdict === "OK" && faults.length) return { tone: "warn", title: "Needs attention", ...findings };
  return { tone: { OK: "good", DEGRADED: "warn" }[status.verdict] ?? "bad", title: status.verdict, ...findings };
}

function failingServers(pool, traffic) {
  const names = pool.servers.filter((server) => server.state !== "down").map((server) => `${pool.name}/${server.name}`);
  const failing = names.filter((name) => traffic.of(name)?.isFailing);
  if (failing.length > 3) return [`${count(failing.length)} servers answer with 5xx: ${shortList(failing)}`];
  return failing.map((name) => `server ${name} answers ${percent(traffic.of(name).errorShare)} of its requests with 5xx`);
}

function summary({ members, vips, services, pools, conditions, dns }) {
  const share = (items, words, test) => items.length && `${count(items.filter(test).length)} of ${count(items.length)} ${words}`;
  const servers = pools.filter((pool) => !isWay(pool)).flatMap((pool) => pool.servers);
  return [
    share(dns?.names ?? [], "names served", (name) => name.state === "served"),
    share(dns?.sites.filter((site) => !site.is_witness) ?? [], "sites heard", (site) => !["silent", "unknown"].includes(site.state)),
    share(vips, "VIPs held", (vip) => vip.holder || isWithKeepalived(vip)),
    share(services, "services led", (service) => service.leader),
    share(members, "members at work", (member) => ["alive", "suspect"].includes(member.state)),
    share(servers, "servers up", (server) => ["up", "backup"].includes(server.state)),
    conditions.find(isMargin)?.message,
  ].filter(Boolean).join(" · ");
}

function loss({ status, heardAt, now, refusal }) {
  const others = status?.members.filter((member) => !member.self).map((member) => `${member.name} (${member.address})`) ?? [];
  return [
    h("p", status
      ? `${status.node} has not been heard for ${span(Date.now() - heardAt)}. Everything below is from ${timeOfDay(now)} UTC.`
      : "The agent sends no status."),
    refusal && h("p", `Refused: ${refusal}`),
    h("p.note", "This page keeps trying.", others.length > 0 && ` Other members may answer: ${shortList(others)}.`),
  ];
}

// The agent words a fault as "fact: cause or remedy".
function faultView(text) {
  const [fact, ...rest] = text.split(/(?=: )/);
  return h("li", h("strong", fact), rest.join(""));
}

export function verdictView(page, { tone, title, faults = [], warnings = [] }) {
  const [shown, more] = firstOf(page, "faults", faults, FIRST_FAULTS);
  return h(`section.${tone}`, { id: "verdict", "aria-label": "Verdict" },
    h("div.heading",
      h("h1.mark", { "aria-live": "polite" }, title),
      page.feed.phase === "live" && h("div.note", summary(page.feed.status))),
    tone === "lost" && loss(page.feed),
    shown.length > 0 && h("ul", shown.map(faultView)),
    more,
    warnings.length > 0 && h("details.note", { open: !faults.length && warnings.length <= FIRST_FAULTS },
      h("summary", plural(warnings.length, "warning")), h("ul", warnings.map((text) => h("li", text)))));
}
