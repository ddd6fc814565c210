// Rates and latencies of the whole cluster, from the differences between the counters of GET /v1/activity.

// Figures cover about this much time.
const WINDOW_MS = 10_000;
// Points of a pool's curve. Older ones are dropped.
const CURVE_LENGTH = 60;

const NO_COUNTS = { requests: 0, errors: 0, first_byte: { count: 0, sum_us: 0, buckets: [] } };

/** The traffic of one pool or server, added up over the nodes. */
class Figures {
  rate = 0;
  requests = 0;
  errors = 0;
  connections = 0;
  #timed = 0;
  #microseconds = 0;
  #buckets = [];

  add(now, before, seconds) {
    this.connections += now.connections;
    this.requests += now.requests - before.requests;
    this.rate += (now.requests - before.requests) / seconds;
    this.errors += now.errors - before.errors;
    this.#addTimes(now.first_byte, 1);
    this.#addTimes(before.first_byte, -1);
  }

  #addTimes({ count, sum_us, buckets }, sign) {
    this.#timed += sign * count;
    this.#microseconds += sign * sum_us;
    for (let at = 0; at < buckets.length; at += 2) {
      this.#buckets[buckets[at]] = (this.#buckets[buckets[at]] ?? 0) + sign * buckets[at + 1];
    }
  }

  get errorShare() {
    return this.requests > 0 ? Math.min(1, this.errors / this.requests) : null;
  }

  /** A server can pass its checks and still fail its clients. */
  get isFailing() {
    return this.errors >= 3 && this.errorShare >= 0.05;
  }

  get mean() {
    return this.#timed > 0 ? this.#microseconds / this.#timed / 1000 : null;
  }

  /** In milliseconds. The buckets are those of LatencyBuckets.swift. */
  quantile(share) {
    const start = (index) => (index < 8 ? index * 8 : (8 + (index % 8)) * 2 ** (Math.floor(index / 8) + 2)) / 1000;
    let rank = Math.ceil(share * this.#timed);
    for (const [index, count = 0] of this.#buckets.entries()) {
      if (count > 0 && count >= rank) return start(index) + (start(index + 1) - start(index)) * rank / count;
      rank -= count;
    }
    return null;
  }
}

export class Traffic {
  /** Members whose counters are missing, wholly or in part. */
  missing = [];
  #samples = new Map();
  #figures = null;
  #curves = new Map();

  /** The figures of `POOL` or `POOL/SERVER`; null until two samples have arrived. */
  of(name) {
    return this.#figures && (this.#figures.get(name) ?? new Figures());
  }

  curve(pool) {
    return this.#curves.get(pool) ?? [];
  }

  take({ nodes, missing }, pools) {
    this.missing = [...missing, ...nodes.filter((one) => !one.complete).map((one) => one.node)];
    this.#samples = new Map(nodes.filter((one) => one.taken_ms != null).map((one) => [one.node, this.#window(one)]));
    const windows = [...this.#samples.values()].filter((samples) => samples.length > 1);
    this.#figures = windows.length ? new Map() : null;
    for (const samples of windows) this.#add(samples[0], samples.at(-1));
    const extended = (pool) => [pool, [...this.curve(pool), this.of(pool).rate].slice(-CURVE_LENGTH)];
    this.#curves = new Map(this.#figures ? pools.map(extended) : []);
  }

  #window({ node, taken_ms: time, pools, servers }) {
    const counts = new Map([...pools, ...servers].map((one) => [one.name, one]));
    // Counters that went back belong to a new balancer, so earlier samples are useless.
    const precedes = (sample) => [...counts.values()].every((one) => one.requests >= (sample.counts.get(one.name)?.requests ?? 0));
    const isRecent = (sample) => sample.time < time && time - sample.time <= WINDOW_MS;
    return [...(this.#samples.get(node) ?? []).filter(isRecent).filter(precedes), { time, counts }];
  }

  #add(first, last) {
    for (const [name, counts] of last.counts) {
      if (!this.#figures.has(name)) this.#figures.set(name, new Figures());
      this.#figures.get(name).add(counts, first.counts.get(name) ?? NO_COUNTS, (last.time - first.time) / 1000);
    }
  }
}
