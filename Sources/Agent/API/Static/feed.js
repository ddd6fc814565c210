// Keeps the page's picture of the cluster up to date, and knows when it is not.

import { Refusal, follow, get } from "./client.js";
import { Traffic } from "./traffic.js";

// The time-line keeps this many events, and drops them in the order of arrival, because a clock may have been set back.
const MOST_EVENTS = 1000;
const RETRY_MS = 2000;
const ACTIVITY_MS = 2000;
// The plots and lists are read with the first poll of activity after this time.
const LISTS_MS = 3000;
export const SERVERS_PER_PAGE = 10;

const sleep = (time) => new Promise((resolve) => setTimeout(resolve, time));

/** The latest response of a route that is read again and again. */
class Polled {
  value = null;
  hasFailed = false;
  #path;
  #changed;
  #dueAt = 0;

  constructor(path, changed) {
    this.#path = path;
    this.#changed = changed;
  }

  /** Does nothing before `LISTS_MS` has passed, or while a request is under way. */
  async refresh() {
    const now = performance.now();
    if (now < this.#dueAt) return;
    this.#dueAt = Infinity;
    const value = await get(this.#path).catch(() => null);
    this.#dueAt = now + LISTS_MS;
    this.hasFailed = !value;
    this.value = value ?? this.value;
    this.#changed();
  }
}

/** The page of GET /v1/zone that the reader has chosen. */
class ServerPages {
  /** The last page that has arrived: its `servers` and `next`, and the `cursors` of all pages up to it. */
  shown = null;
  hasFailed = false;
  /** Only names that start with this are listed. */
  prefix = "";
  #cursors = [""];
  #request = null;
  #changed;

  constructor(changed) {
    this.#changed = changed;
  }

  search(prefix) {
    this.prefix = prefix;
    this.open([""]);
  }

  refresh() {
    if (!this.#request) this.open(this.#cursors);
  }

  async open(cursors) {
    this.#cursors = cursors;
    const query = new URLSearchParams({ limit: SERVERS_PER_PAGE, name: this.prefix.trim(), after: cursors.at(-1) });
    const request = get(`v1/zone?${query}`).catch(() => null);
    this.#request = request;
    const page = await request;
    // A later choice has replaced this one.
    if (this.#request !== request) return;
    this.#request = null;
    this.hasFailed = !page;
    if (page) this.shown = { ...page, cursors };
    this.#changed();
  }
}

export class Feed {
  /** connecting, live, lost or locked. */
  phase = "connecting";
  /** The agent's words, if it has refused the stream. */
  refusal = null;
  status = null;
  /** The arrival of that status, by the browser's clock. */
  heardAt = 0;
  traffic = new Traffic();
  servers = new ServerPages(() => this.#changed());
  history = new Polled("v1/traffic", () => this.#changed());
  errors = new Polled("v1/errors?limit=50", () => this.#changed());
  clients = new Polled("v1/clients?limit=20", () => this.#changed());
  blocks = new Polled("v1/blocks?limit=200", () => this.#changed());
  #events = new Map();
  #clockAhead = 0;
  #isPolling = false;
  #changed;

  constructor(changed) {
    this.#changed = changed;
    setInterval(() => this.#poll(), ACTIVITY_MS);
  }

  /** The moment of the status by the node's clock, which may differ from the browser's. */
  get now() {
    return this.heardAt + this.#clockAhead;
  }

  /** Newest first. */
  get events() {
    return [...this.#events.values()].reverse().sort((one, other) => other.moment - one.moment);
  }

  /** Follows the agent until it asks for a token. */
  async run() {
    this.#enter("connecting");
    for (;;) {
      try {
        if (!(await get("v1/access")).view) break;
        await follow("v1/events?follow&status&limit=500", (kind, data) => this.#receive(kind, data));
        this.refusal = null;
      } catch (error) {
        this.refusal = error instanceof Refusal ? error.message : null;
      }
      this.#enter("lost");
      await sleep(RETRY_MS);
    }
    this.status = null;
    this.#enter("locked");
  }

  #enter(phase) {
    this.phase = phase;
    this.#changed();
  }

  #receive(kind, data) {
    if (kind === "message") this.#note(JSON.parse(data));
    if (kind !== "status") return;
    const isBack = this.phase !== "live";
    this.status = JSON.parse(data);
    this.heardAt = Date.now();
    if (isBack) this.traffic = new Traffic();
    this.#enter("live");
    if (isBack) this.#poll();
  }

  // An event arrives again after a reconnection, and in several answers about activity.
  #note(event) {
    const key = [event.time, event.node, event.kind, event.subject, event.cause].join(" ");
    this.#events.set(key, { ...event, key, moment: Date.parse(event.time) });
    if (this.#events.size > MOST_EVENTS) this.#events.delete(this.#events.keys().next().value);
  }

  async #poll() {
    if (document.hidden) this.traffic = new Traffic();
    if (this.phase !== "live" || this.#isPolling || document.hidden) return;
    this.#isPolling = true;
    if (this.status.zone) this.servers.refresh();
    if (this.status.listeners.length > 0) for (const one of [this.history, this.errors, this.clients, this.blocks]) one.refresh();
    try {
      const activity = await get("v1/activity");
      this.#clockAhead = Date.parse(activity.time) - Date.now();
      for (const event of activity.nodes.flatMap((node) => node.events)) this.#note(event);
      this.traffic.take(activity, this.status.pools.map((pool) => pool.name));
    } catch {
      // Old rates must not pass for present ones.
      this.traffic = new Traffic();
    }
    this.#isPolling = false;
    this.#changed();
  }
}
