// The top of the page: one word for the cluster, and everything that is wrong, causes before their consequences.

import { isWithKeepalived } from "./cluster.js";
import { h } from "./dom.js";
import { firstOf } from "./parts.js";
import { isWay } from "./sites.js";
import { count, percent, plural, shortList, span, timeOfDay } from "./words.js";

const FIRST_FAULTS = 6;
// A shortened list keeps this many critical conditions, however many causes precede them.
const KEPT_CRITICAL = 3;
// Each of these codes can cause the later ones. All other conditions follow in the agent's order, which is worst first.
const CAUSES = [
  "member_refused", "member_dead", "link_broken", "host_problem", "process_down", "member_starting", "member_drained",
  "core_unreachable", "servers_unreachable", "site_unreachable",
  "voters_not_agreed", "no_majority", "no_elector", "split_brain",
  "certificate_unusable", "service_member_problem", "service_no_leader", "servers_down", "server_down", "server_failing",
  "pool_outage", "no_writer",
];

// The margin is a consequence of the other reasons, so it belongs to the summary.
const isMargin = (condition) => condition.code === "failure_margin";
const isWarning = (condition) => condition.severity === "warning";
// This warning changes no verdict, but it must stand out from remarks about the host's setup.
const standsOut = (condition) => condition.code === "multicast_blocked";
const inWords = ({ message, remedy }) => (remedy ? `${message} (${remedy})` : message);
const rank = ({ code }) => (CAUSES.includes(code) ? CAUSES.indexOf(code) : CAUSES.length);

/** The tone and the words of the heading, and the faults and warnings below it. */
export function judge({ phase, status, traffic }) {
  if (phase === "lost") return { tone: "lost", title: "No connection" };
  if (phase !== "live") return { tone: "idle", title: phase === "locked" ? "Sign in" : "Connecting" };
  const matching = (test) => status.conditions.filter(test);
  const faults = [
    ...matching((one) => !isWarning(one) && !isMargin(one)).sort((one, other) => rank(one) - rank(other)),
    ...matching(standsOut),
  ];
  // One client can cause these errors, so they only warn.
  const errors = status.pools.filter((pool) => !hasErrorCondition(pool, status)).flatMap((pool) => failingServers(pool, traffic));
  const findings = { faults, warnings: [...errors, ...matching((one) => isWarning(one) && !standsOut(one)).map(inWords)] };
  if (status.verdict === "OK" && faults.length) return { tone: "warn", title: "Needs attention", ...findings };
  return { tone: { OK: "good", DEGRADED: "warn" }[status.verdict] ?? "bad", title: status.verdict, ...findings };
}

const hasErrorCondition = ({ name }, { conditions }) => conditions.some(({ code, subject }) => code === "server_outlier"
  ? subject.startsWith(`server/${name}/`) : ["side_outlier", "pool_errors"].includes(code) && subject === `pool/${name}`);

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
    share(dns?.sites.filter((site) => !site.is_witness) ?? [], "sites reachable",
      (site) => !["silent", "unknown"].includes(site.state)),
    share(vips, "VIPs held", (vip) => vip.holder || isWithKeepalived(vip)),
    share(services, "services with a leader", (service) => service.leader),
    share(members, "members in service", (member) => ["alive", "suspect"].includes(member.state)),
    share(servers, "servers up", (server) => ["up", "backup"].includes(server.state)),
    conditions.find(isMargin)?.message,
  ].filter(Boolean).join(" · ");
}

function loss({ status, heardAt, now, refusal }) {
  const others = status?.members.filter((member) => !member.self).map((member) => `${member.name} (${member.address})`) ?? [];
  return [
    h("p", status
      ? `${status.node} has been unreachable for ${span(Date.now() - heardAt)}. Everything below is from ${timeOfDay(now)} UTC.`
      : "No status has arrived from the agent."),
    refusal && h("p", `Refused: ${refusal}`),
    h("p.note", "This page keeps trying.", others.length > 0 && ` Try another member: ${shortList(others)}.`),
  ];
}

// The agent words a fault as "fact: cause or remedy".
function faultView(fault) {
  const [fact, ...rest] = inWords(fault).split(/(?=: )/);
  return h("li", h("strong", fact), rest.join(""));
}

export function verdictView(page, { tone, title, faults = [], warnings = [] }) {
  const critical = faults.filter((fault) => fault.severity === "critical").slice(0, KEPT_CRITICAL);
  const [chosen, more] = firstOf(page, "faults", [...new Set([...critical, ...faults])], FIRST_FAULTS);
  const shown = faults.filter((fault) => chosen.includes(fault));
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
