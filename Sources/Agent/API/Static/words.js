// Numbers and times as text. Times of day are UTC, as in `afloat events`.

export const NOTHING = "–";

// The API's values that people know by another word.
const STATE_WORDS = { silent: "unreachable", heard: "reachable", fit: "healthy", unfit: "unhealthy" };

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });

export const count = (number) => whole.format(number);
export const plural = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;
export const spaced = (name) => name.replaceAll("_", " ");
export const stateWord = (state) => STATE_WORDS[state] ?? spaced(state);
export const timeOfDay = (moment) => new Date(moment).toISOString().slice(11, 19);

export function rate(number) {
  if (number == null) return NOTHING;
  return number > 0 && number < 10 ? number.toFixed(1) : count(number);
}

export function percent(share) {
  if (share == null) return NOTHING;
  return share > 0 && share < 0.001 ? "<0.1 %" : `${rate(share * 100)} %`;
}

export function milliseconds(time) {
  if (time == null) return NOTHING;
  return time >= 10_000 ? span(time) : `${time.toFixed(time < 1 ? 2 : time < 100 ? 1 : 0)} ms`;
}

/** `12 s`, `3 min`, `5 h` or `4 days`, of milliseconds. */
export function span(time) {
  const seconds = Math.max(0, Math.floor(time / 1000));
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86_400)} days`;
}

export function shortList(names, most = 5) {
  return names.slice(0, most).join(", ") + (names.length > most ? ` and ${count(names.length - most)} more` : "");
}
