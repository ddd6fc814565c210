// Requests to the agent. The token travels only in the Authorization header, so the event stream is read with fetch.

// The agent sends a status every second. A stream that is silent for this long counts as lost.
const SILENCE_MS = 5000;
const READ_TIMEOUT_MS = 8000;
// The handover of a database may take long.
const ORDER_TIMEOUT_MS = 120_000;

/** An answer that is not 2xx. */
export class Refusal extends Error {
  constructor(status, body) {
    super(body?.error ?? `the response has status ${status}`);
    this.status = status;
    this.override = body?.override;
    // A proxy's error says nothing about the fate of an order.
    this.isFromAgent = Boolean(body?.error);
  }
}

/** A value in one of the browser's stores, or in memory where the browser forbids those. */
export function remembered(store, name) {
  let value = null;
  try {
    value = window[store].getItem(name);
  } catch { /* The value starts empty. */ }
  return {
    get: () => value,
    set(changed) {
      value = changed;
      try {
        if (value === null) window[store].removeItem(name);
        else window[store].setItem(name, value);
      } catch { /* The value lasts until the page is left. */ }
    },
  };
}

// Several clusters may share an origin behind one proxy.
export const token = remembered("sessionStorage", `afloat-token ${location.pathname}`);

async function send(path, options, secret = token.get()) {
  const headers = { ...options.headers, ...(secret && { Authorization: `Bearer ${secret}` }) };
  const answer = await fetch(path, { ...options, headers, cache: "no-store", redirect: "error" });
  if (answer.ok) return answer;
  // Repeating a wrong token would lock this address out.
  if (answer.status === 401 && secret === token.get()) token.set(null);
  throw new Refusal(answer.status, await answer.json().catch(() => null));
}

export async function get(path, secret) {
  return (await send(path, { signal: AbortSignal.timeout(READ_TIMEOUT_MS) }, secret)).json();
}

export async function post(path, body) {
  const options = { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) };
  return (await send(path, { ...options, signal: AbortSignal.timeout(ORDER_TIMEOUT_MS) })).json();
}

/** Keeps the token for this tab if the agent accepts it, and throws otherwise. */
export async function signIn(secret) {
  if (!/^[ -~]+$/.test(secret) || !(await get("v1/access", secret)).operate) throw new Refusal(401);
  token.set(secret);
}

/** Calls `receive(kind, data)` for each server-sent event, until the stream ends or fails. */
export async function follow(path, receive) {
  const connection = new AbortController();
  const watch = () => setTimeout(() => connection.abort(), SILENCE_MS);
  let watchdog = watch();
  try {
    const reader = (await send(path, { signal: connection.signal })).body.pipeThrough(new TextDecoderStream()).getReader();
    let rest = "";
    for (let read = await reader.read(); !read.done; read = await reader.read()) {
      clearTimeout(watchdog);
      watchdog = watch();
      const messages = (rest + read.value).split("\n\n");
      rest = messages.pop();
      for (const lines of messages.map((message) => message.split("\n"))) {
        const field = (name) => lines.find((line) => line.startsWith(name))?.slice(name.length).trim();
        if (field("data:")) receive(field("event:") ?? "message", field("data:"));
      }
    }
  } finally {
    clearTimeout(watchdog);
    connection.abort();
  }
}
