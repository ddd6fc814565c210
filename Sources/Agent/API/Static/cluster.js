// The cards of VIPs, services, members, maintenance and the zone. A card without content is left out.

import * as actions from "./actions.js";
import { h } from "./dom.js";
import { SERVERS_PER_PAGE } from "./feed.js";
import { actionButton, card, firstOf, mark, nameCell, note, stateMark, table, toneOf, worstFirst } from "./parts.js";
import { NOTHING, count, plural, shortList, span, stateWord } from "./words.js";

const FIRST_ROWS = 8;

const age = (page, time) => time && `for ${span(page.feed.now - Date.parse(time))}`;

/** Before an adoption, no member holds the VIP. */
export const isWithKeepalived = (vip) => !vip.holder && vip.keepalived?.length > 0;

function longTable(page, name, headings, rows) {
  const [shown, more] = firstOf(page, name, worstFirst(rows, (row) => row.tone), FIRST_ROWS);
  return [table(headings, shown), more];
}

function moveButton(page, name, holder) {
  const others = page.feed.status.members.filter((member) => member.role === "voter" && member.name !== holder);
  return holder && others.length > 0 && actionButton(page, actions.move(name, others));
}

function shareText({ node, ready, share }) {
  return `${node} ${Math.round(share * 100)}%${ready ? "" : " (not ready)"}`;
}

function successorsNote({ placement }) {
  const isExcluded = (name) => placement.excluded.some((one) => one.node === name);
  const names = (placement?.successors ?? []).map((name) => (isExcluded(name) ? `${name} (last resort)` : name));
  return note(`${shortList(names) || "no other node"} can take over`);
}

function vipRow(page, vip) {
  const name = nameCell(vip.name, shortList(vip.addresses, 2));
  if (isWithKeepalived(vip)) {
    return { key: vip.name, tone: "idle", cells: [name, mark("idle", "keepalived"), vip.cause, null] };
  }
  const tone = vip.holders.length !== 1 || vip.claimed_by ? "bad" : vip.holder_told_by || vip.reach?.confirmed === false ? "warn" : "good";
  const gain = page.feed.events.find((event) => event.kind === "vip_gained" && event.subject === vip.name);
  const why = [
    // Only the holder knows the cause of its gain.
    gain?.node === vip.holder && !vip.holder_told_by ? `took over: ${gain.cause}` : vip.cause,
    vip.claimed_by && h("div.fault", `also claimed by ${vip.claimed_by}`),
    vip.reach && (vip.reach.confirmed ? note(vip.reach.summary) : h("div.fault", vip.reach.summary)),
    vip.shares && note(`shares: ${vip.shares.map(shareText).join(", ")}`),
    vip.follows ? note(`follows service ${vip.follows}`) : successorsNote(vip),
    ...(vip.follows ? [] : vip.placement?.excluded ?? []).map(({ node, cause }) => note(`${node} is not eligible: ${cause}`)),
  ];
  const holder = [mark(tone, vip.holders.join(" and ") || "nobody"), note(age(page, vip.since))];
  const move = !vip.follows && moveButton(page, vip.name, vip.holder);
  return { key: vip.name, tone, cells: [name, holder, why, move] };
}

/** Members against checks, for the VIPs at which some check fails. */
export function checksView(page, { vips }) {
  const members = vips.filter((vip) => vip.checks?.some(({ bad }) => bad.length > 0))
    .flatMap((vip) => vip.checks.map((member) => ({ ...member, vip: vip.name })));
  const names = [...new Set(members.flatMap(({ bad }) => bad))].sort();
  const rows = members.map(({ vip, node, good, bad }) => {
    const grade = (name) => (bad.includes(name) ? mark("bad", "bad") : good.includes(name) ? mark("good", "good") : mark("idle", "unknown"));
    return { key: `${vip}/${node}`, tone: bad.length > 0 ? "warn" : "good", cells: [nameCell(node, `VIP ${vip}`), ...names.map(grade)] };
  });
  return rows.length > 0 && card("checks", "Failing checks", null, longTable(page, "checks", ["Member", ...names], rows));
}

export function vipsView(page, { vips }) {
  return vips.length > 0 && card("vips", "Virtual IPs", null,
    longTable(page, "vips", ["VIP", "Holder", "Why", "Actions"], vips.map((vip) => vipRow(page, vip))));
}

function serviceRow(page, service) {
  const tone = service.leader ? toneOf(service.state) : "bad";
  const copy = (member) => h("div", `${member.name}: ${member.role}`,
    member.behind_bytes > 0 && `, ${plural(member.behind_bytes, "byte")} behind`, h("span.note", member.reason && ` · ${member.reason}`));
  const cells = [
    nameCell(service.name, [service.kind, service.term != null && `, term ${service.term}`]),
    [mark(tone, service.leader ?? "nobody"), note(service.paused ? "paused" : [service.state, " ", age(page, service.since)])],
    [...service.members.filter((member) => member.name !== service.leader).map(copy), service.leader && successorsNote(service)],
    [actionButton(page, actions.pauseOrResume(service)), moveButton(page, service.name, service.leader)],
  ];
  return { key: service.name, tone, cells };
}

export function servicesView(page, { services }) {
  return services.length > 0 && card("services", "Services", null,
    longTable(page, "services", ["Service", "Leader", "Others", "Actions"], services.map((one) => serviceRow(page, one))));
}

function memberRow(page, member, { members, vips, services, drains }) {
  const own = members.find((one) => one.self);
  const differs = (field) => member[field] && member[field] !== own?.[field];
  const work = [...vips.filter((vip) => vip.holders.includes(member.name)), ...services.filter((one) => one.leader === member.name)];
  const remarks = [
    member.fault ?? (member.state === "dead" && member.last_heard_ms != null && `last seen ${span(member.last_heard_ms)} ago`),
    member.role !== "voter" && member.role,
    differs("version") && `version ${member.version}`,
    differs("configuration") && "runs a different configuration",
  ];
  const action = drains.some((drain) => drain.node === member.name) ? actions.undrain : actions.drain;
  const cells = [
    nameCell(member.name, member.address),
    stateMark(member.state),
    [shortList([...new Set(work.map((one) => one.name))]) || NOTHING, note(remarks.filter(Boolean).join(" · "))],
    actionButton(page, action(member.name)),
  ];
  // Suspicions come and go, and must not shuffle the rows.
  return { key: member.name, tone: member.state === "dead" ? "bad" : "good", cells };
}

export function membersView(page, status) {
  return status.members.length > 0 && card("members", "Members", null,
    longTable(page, "members", ["Member", "State", "Holds", "Actions"], status.members.map((one) => memberRow(page, one, status))));
}

function drainRow(page, drain) {
  const blockers = drain.blocking.map(({ kind, name, node, detail }) =>
    `${kind === "listener" ? "" : `${kind} `}${name}${kind === "node" ? "" : ` on ${node}`} (${detail})`);
  const cells = [
    nameCell(drain.node, `by ${drain.by}`),
    [stateMark(drain.phase), note(age(page, drain.since))],
    [drain.reason || NOTHING, blockers.length > 0 && note(`waiting for ${shortList(blockers, 3)}`)],
    actionButton(page, actions.undrain(drain.node)),
  ];
  return { key: drain.node, tone: toneOf(drain.phase), cells };
}

export function maintenanceView(page, { drains, rolling }) {
  return (drains.length > 0 || rolling) && card("maintenance", "Maintenance", null,
    rolling && h("p.line", `Rolling ${rolling.action} by ${rolling.by}`, stateMark(rolling.state),
      h("progress", { max: rolling.total, value: rolling.done, "aria-label": "Nodes done" }),
      `${count(rolling.done)} of ${count(rolling.total)} done`),
    longTable(page, "drains", ["Node", "State", "Reason", "Actions"], drains.map((drain) => drainRow(page, drain))));
}

function serverRow({ name, state, heard, down, gone, address, labels, version }) {
  // The state of a server with a drain says nothing about its reports.
  const isMissing = !heard && ["draining", "drained"].includes(state);
  const cells = [
    h("th", { scope: "row" }, name),
    [stateMark(state), isMissing && note("unreachable"), gone ? note("gone") : down?.length > 0 && note(`down in ${shortList(down)}`)],
    address ?? NOTHING, shortList(labels) || NOTHING, version || NOTHING,
  ];
  return { key: name, tone: toneOf(state), cells };
}

function serverList({ servers: pages, phase }) {
  const failure = pages.hasFailed && h("p", mark("warn", "The list of servers cannot be updated. This page keeps trying."));
  if (!pages.shown) return failure;
  const { servers, next, cursors } = pages.shown;
  const label = "Name starts with";
  const oninput = (event) => pages.search(event.target.value);
  // A button with `disabled` would lose the keyboard's focus on the first and last page.
  const turn = (text, target) => (target && phase === "live"
    ? h("button", { onclick: () => pages.open(target) }, text)
    : h("button", { "aria-disabled": true }, text));
  return [
    h("input", { type: "search", "aria-label": label, placeholder: label, value: pages.prefix, oninput }),
    table(["Server", "State", "Address", "Labels", "Version"], servers.map(serverRow)) || h("p", "No server matches."),
    h("div.line", { key: "pages" },
      turn("Previous page", cursors.length > 1 && cursors.slice(0, -1)), turn("Next page", next && [...cursors, next]),
      h("div.note", { role: "status" }, `Page ${count(cursors.length)} · up to ${SERVERS_PER_PAGE} servers per page, by name`)),
    failure,
  ];
}

export function zoneView(page, { zone, membership }) {
  if (membership) {
    const row = ({ name, address, fault }) => ({
      key: name, tone: fault ? "bad" : "good", cells: [nameCell(name, address), fault ?? mark("good", "connected")],
    });
    return card("zone", `Server of cluster ${membership.cluster}`, note(shortList(membership.labels)),
      longTable(page, "core", ["Core member", "State"], membership.core.map(row)));
  }
  if (!zone) return null;
  const states = ["silent", "starting", "draining", "drained", "alive"].filter((state) => zone[state] > 0);
  const labels = Object.entries(zone.labels).map(([label, number]) => `${label} (${count(number)})`);
  const silent = zone.some_silent.map((server) => server.name);
  return card("zone", "Servers of the zone", actionButton(page, actions.drain()),
    h("p.line", states.map((state) => mark(toneOf(state), `${count(zone[state])} ${stateWord(state)}`))),
    silent.length > 0 && h("p.note", `Unreachable: ${silent.join(", ")}${zone.silent > silent.length ? ", …" : ""}`),
    labels.length > 0 && h("p.note", `Labels: ${shortList(labels, 12)}`),
    serverList(page.feed));
}
