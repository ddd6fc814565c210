// The orders that the page can give, as values: the fields to fill, the request, and the words for its answer.
// The fields' values are added to `body`.

import { milliseconds } from "./words.js";

export function move(name, members) {
  const aliveFirst = [...members].sort((one, other) => (other.state === "alive") - (one.state === "alive"));
  return {
    verb: "Move",
    title: `Move ${name}`,
    fields: [{ name: "to", label: "To", options: aliveFirst.map((one) => [one.name, `${one.name} (${one.state})`]) }],
    path: "v1/move",
    body: { vip: name },
    outcome: ({ to, gap_ms }) => `${name} has moved to ${to}${gap_ms == null ? "" : `, with a gap of ${milliseconds(gap_ms)}`}.`,
  };
}

/** Without `node`, the operator types the name. */
export function drain(node) {
  const reason = { name: "reason", label: "Reason (optional)", isRemark: true };
  return {
    verb: "Drain",
    title: `Drain ${node ?? "a server"}`,
    fields: node ? [reason] : [{ name: "node", label: "Name", required: true }, reason],
    path: "v1/drain",
    body: { node },
    outcome: (answer) => `The drain of ${answer.node} has begun. The Maintenance section shows its progress.`,
  };
}

export function undrain(node) {
  return {
    verb: "Undrain",
    title: `Undrain ${node}`,
    fields: [],
    path: "v1/undrain",
    body: { node },
    outcome: () => `${node} is no longer drained.`,
  };
}

export function changeServer(pool, server, present) {
  const out = [["drain", "drain: no new clients"], ["maint", "maint: out of service"]];
  const ready = ["ready", "ready: in service"];
  return {
    verb: "Change",
    title: `Change ${pool}/${server}`,
    fields: [{ name: "state", label: "State", options: ["drain", "maint"].includes(present) ? [ready, ...out] : [...out, ready] }],
    path: "v1/server",
    body: { pool, server },
    outcome: ({ state }) => `${pool}/${server} is set to ${state}.`,
  };
}

export function pauseOrResume({ name, paused }) {
  const verb = paused ? "Resume" : "Pause";
  return {
    verb,
    title: `${verb} ${name}`,
    fields: [],
    path: `v1/${verb.toLowerCase()}`,
    body: { service: name },
    outcome: () => `${name} is ${paused ? "resumed" : "paused"}.`,
  };
}

/** Without `network`, the operator types it. The route has no preflight, so `steps` describes the command. */
export function block(network) {
  const options = [[3600, "1 hour"], [600, "10 minutes"], [86_400, "1 day"], [604_800, "7 days"]];
  const duration = { name: "seconds", label: "For", options, isNumber: true };
  return {
    verb: "Block",
    title: `Block ${network ?? "a client"}`,
    fields: network ? [duration] : [{ name: "network", label: "Address or network", required: true }, duration],
    steps: ["all members refuse this client, and end its connections"],
    path: "v1/block",
    body: { network },
    outcome: (answer) => `${answer.network} is blocked until ${answer.until.slice(0, 19).replace("T", " ")} UTC.`,
  };
}

export function unblock(network) {
  return {
    verb: "Unblock",
    title: `Unblock ${network}`,
    fields: [],
    steps: ["all members lift this block"],
    path: "v1/unblock",
    body: { network },
    outcome: ({ changed }) => (changed ? `The block of ${network} is lifted.` : `${network} has no block of its own.`),
  };
}
