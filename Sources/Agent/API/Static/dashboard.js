// The dashboard's entry point. It draws the whole page from the feed and from the reader's choices, after each change of either.

import { remembered, token } from "./client.js";
import { checksView, maintenanceView, membersView, servicesView, vipsView, zoneView } from "./cluster.js";
import { OrderDialog } from "./dialog.js";
import { h, render } from "./dom.js";
import { Feed } from "./feed.js";
import { linksView } from "./links.js";
import { mark, note, tokenForm } from "./parts.js";
import { plotsView } from "./plots.js";
import { listenersView, poolsView } from "./pools.js";
import { blocksView, clientsView, errorsView } from "./requests.js";
import { namesView, sitesView } from "./sites.js";
import { timelineView } from "./timeline.js";
import { judge, verdictView } from "./verdict.js";
import { timeOfDay } from "./words.js";

const THEMES = ["auto", "dark", "light"];
const COLUMNS = [
  [sitesView, namesView, vipsView, checksView, servicesView, maintenanceView, membersView, zoneView, errorsView, poolsView],
  [clientsView, blocksView, linksView, timelineView, listenersView],
];

const theme = remembered("localStorage", "afloat-theme");
const choices = new Map();
const feed = new Feed(draw);

/** The views' access to the feed, to choices such as searches, and to orders. */
const page = {
  feed,
  choice: (name) => choices.get(name),
  choose(name, value) {
    choices.set(name, value);
    draw();
  },
  begin: (action) => new OrderDialog(page, action).open(),
};

function nextTheme() {
  theme.set(THEMES[(THEMES.indexOf(theme.get() ?? "auto") + 1) % THEMES.length]);
  draw();
}

function signOut() {
  token.set(null);
  location.reload();
}

function headerView({ status, phase, now }) {
  return [
    h("div.line",
      h("img", { src: "icon.svg", alt: "", width: 28, height: 28 }),
      h("strong", status?.cluster ?? "Afloat"),
      status && note(`seen from ${status.node} · Afloat ${status.version}`)),
    h("div.line",
      phase === "live" && mark("good", `Live ${timeOfDay(now)} UTC`),
      h("button", { onclick: nextTheme }, `Theme: ${theme.get() ?? "auto"}`),
      token.get() && h("button", { onclick: signOut }, "Sign out")),
  ];
}

function pageView(verdict) {
  if (feed.phase === "locked") return h("section.card", { id: "entry" }, h("h1", "Sign in"), tokenForm(page, () => feed.run()));
  const column = (views) => h("div.column", views.map((view) => view(page, feed.status)));
  return [verdictView(page, verdict), feed.status && [plotsView(page, feed.status), h("div.columns", COLUMNS.map(column))]];
}

function draw() {
  const verdict = judge(feed);
  const root = document.documentElement;
  const asksAnew = feed.phase === "locked" && root.dataset.phase !== "locked";
  Object.assign(root.dataset, { theme: theme.get() ?? "auto", phase: feed.phase });
  document.title = [verdict.title, feed.status?.cluster ?? feed.status?.node, "Afloat"].filter(Boolean).join(" · ");
  render(document.getElementById("top"), headerView(feed));
  render(document.getElementById("page"), pageView(verdict));
  OrderDialog.draw();
  if (asksAnew) {
    document.getElementById("dialog").close();
    document.querySelector("#entry input").focus();
  }
}

// The age of a lost connection grows without any news.
setInterval(() => feed.phase === "lost" && draw(), 1000);
feed.run();
