// The way of one order: token, preflight, confirmation, outcome. Only the choice that passed its preflight can be confirmed.
// An order whose route has no preflight shows its own `steps` instead.

import { post, token } from "./client.js";
import { h, render } from "./dom.js";
import { mark, tokenForm } from "./parts.js";
import { shortList } from "./words.js";

const TYPING_PAUSE_MS = 250;

const PHASES = {
  incomplete: ["idle", "Fill in the fields"],
  checking: ["idle", "Checking…"],
  checked: ["good", "Preflight passed. Nothing has changed yet."],
  described: ["idle", "Nothing has changed yet."],
  sending: ["idle", "Waiting for the response…"],
  done: ["good", "Done"],
  partial: ["bad", "Not in effect on all members"],
  refused: ["bad", "Refused"],
  unanswered: ["bad", "The agent is not responding. Nothing has changed."],
  unknown: ["warn", "No confirmation arrived. The command may have been applied: see the timeline."],
};

const element = document.getElementById("dialog");

function cautions({ warning, warnings = [], down = [], unwritten = [], failed = [], pending = [] }) {
  const unconfirmed = pending.length && `not confirmed by ${shortList(pending)}`;
  return [warning, ...warnings, ...down, ...unwritten, ...failed, unconfirmed].filter(Boolean);
}

export class OrderDialog {
  static #current;
  #page;
  #action;
  #values;
  #state;

  constructor(page, action) {
    this.#page = page;
    this.#action = action;
    this.#values = Object.fromEntries(action.fields.map((field) => [field.name, field.options?.[0][0] ?? ""]));
  }

  static draw() {
    if (element.open) OrderDialog.#current.#draw();
  }

  open() {
    OrderDialog.#current = this;
    render(element);
    element.showModal();
    this.#begin();
  }

  #begin() {
    this.#check(0);
    // The focus never starts on the confirmation, so a repeated Enter gives no order.
    element.querySelector("input, select, .close").focus();
  }

  #enter(phase, lines = [], warnings = []) {
    this.#state = { phase, lines, warnings };
    OrderDialog.draw();
    return this.#state;
  }

  #post({ check }) {
    return post(this.#action.path, { ...this.#action.body, ...this.#values, ...!this.#action.steps && { check } });
  }

  async #check(delay) {
    if (!token.get()) return this.#enter("token");
    if (this.#action.fields.some((field) => field.required && !this.#values[field.name])) return this.#enter("incomplete");
    if (this.#action.steps) return this.#enter("described", this.#action.steps);
    // A later choice replaces the state, and makes this preflight worthless.
    const state = this.#enter("checking");
    await new Promise((resolve) => setTimeout(resolve, delay));
    if (this.#state !== state) return;
    try {
      const answer = await this.#post({ check: true });
      if (this.#state === state) this.#enter("checked", answer.steps, cautions(answer));
    } catch (error) {
      if (this.#state === state) this.#fail(error, error.isFromAgent ? "refused" : "unanswered");
    }
  }

  async #send() {
    this.#enter("sending");
    element.querySelector(".close").focus();
    try {
      const answer = await this.#post({ check: false });
      if (answer.failed?.length > 0) this.#enter("partial", [], cautions(answer));
      else this.#enter("done", [this.#action.outcome(answer), ...answer.steps ?? []], cautions(answer));
    } catch (error) {
      this.#fail(error, error.status < 500 ? "refused" : "unknown");
    }
  }

  #fail(error, phase) {
    if (error.status === 401) return this.#begin();
    const override = error.override && `Only the command line can override this, with ${error.override}.`;
    this.#enter(phase, [error.status && error.message, override].filter(Boolean));
  }

  #field({ name, label, options, required, isRemark, isNumber }, disabled) {
    const oninput = (event) => {
      this.#values[name] = isNumber ? Number(event.target.value) : event.target.value.trim();
      if (!isRemark || this.#state.phase === "refused") this.#check(TYPING_PAUSE_MS);
    };
    const chosen = this.#values[name];
    const option = ([value, text]) => h("option", { value, selected: value === chosen }, text);
    return h("label", label, options
      ? h("select", { name, disabled, oninput }, options.map(option))
      : h("input", { name, disabled, required, oninput, value: chosen, autocomplete: "off" }));
  }

  #form(close, isSent) {
    const { phase, lines, warnings } = this.#state;
    const isLive = this.#page.feed.phase === "live";
    const confirm = { disabled: !["checked", "described"].includes(phase) || !isLive, onclick: () => this.#send() };
    return h("div.form",
      this.#action.fields.map((field) => this.#field(field, isSent)),
      h("div.outcome", { role: "status" },
        mark(...PHASES[phase]),
        lines.length > 0 && h("ul", lines.map((line) => h("li", line))),
        [...warnings, ...isLive ? [] : ["The connection is lost."]].map((text) => h("p", mark("warn", text)))),
      h("div.buttons", !isSent && h("button.primary", confirm, this.#action.verb), close));
  }

  #draw() {
    const isSent = ["sending", "done", "partial", "unknown"].includes(this.#state.phase);
    const close = h("button.close", { key: "close", type: "button", onclick: () => element.close() }, isSent ? "Close" : "Cancel");
    render(element,
      h("h2", { id: "dialog-title" }, this.#action.title),
      this.#state.phase === "token" ? tokenForm(this.#page, () => this.#begin(), close) : this.#form(close, isSent));
  }
}
