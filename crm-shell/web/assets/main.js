// The frame around all pages, and navigation.

import { isLive, request, session } from "./api.js";
import { assessmentPage } from "./assessment.js";
import { clustersPage } from "./clusters.js";
import { configurationPage } from "./configuration.js";
import { div, h, show, span, update } from "./dom.js";
import { draftBar, loadDraft } from "./draft.js";
import { unsaved } from "./editor.js";
import { connect, isReachable, live, onChange, refresh, staleness } from "./live.js";
import { logIn } from "./login.js";
import { nodesPage } from "./nodes.js";
import { overviewPage } from "./overview.js";
import { perform } from "./actions.js";
import { problemGroups } from "./problems.js";
import { resourcesPage } from "./resources.js";
import { mayPerform, maySeeHistory } from "./rights.js";
import { drbdPage, lvsPage } from "./stacks.js";
import { timelinePage } from "./timeline.js";
import { tokensPage } from "./tokens.js";
import { whatIfPage } from "./what-if.js";
import { badge, button, count, empty, failure, icon, loading, notice, problemTone, time } from "./widgets.js";

/** A page draws into `root` until `signal` ends. @typedef {(root: HTMLElement, signal: AbortSignal, path: string[]) => void | Promise<void>} Page */

/** @type {[path: string, title: string, icon: import("./widgets.js").Icon, page: Page, section?: string][]} */
const PAGES = [
  ["", "Overview", "overview", overviewPage, "Cluster"],
  ["resources", "Resources", "resource", resourcesPage],
  ["nodes", "Nodes", "node", nodesPage],
  ["configuration", "Configuration", "settings", configurationPage],
  ["what-if", "What if", "flask", whatIfPage, "Analyze"],
  ["assessment", "Assessment", "shield", assessmentPage],
  ["timeline", "Timeline", "timeline", timelinePage],
  ["lvs", "Load balancer", "balance", lvsPage, "Stacks"],
  ["drbd", "DRBD", "disk", drbdPage],
  ["clusters", "Clusters", "globe", clustersPage, "Console"],
  ["tokens", "API tokens", "key", tokensPage],
];

const nav = h("nav", { id: "navigation", "aria-label": "Pages" });
const status = div("status");
const banners = h("div", { class: "banners stack", role: "status" });
const outlet = div("outlet");
const main = h("main", { tabindex: -1 }, banners, outlet, draftBar);
const menu = button(icon("menu"), () => openMenu(menu.ariaExpanded !== "true"), {
  class: "quiet menu",
  "aria-label": "Menu",
  "aria-controls": "navigation",
});
let visit = new AbortController();

/** @param {boolean} open */
function openMenu(open) {
  menu.ariaExpanded = String(open);
  nav.classList.toggle("open", open);
}

function toggleTheme() {
  const isDark =
    (localStorage.getItem("theme") ?? (matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "")) === "dark";
  localStorage.setItem("theme", (document.documentElement.dataset.theme = isDark ? "light" : "dark"));
}

async function logOut() {
  await request("DELETE", "session");
  sessionStorage.clear();
  location.reload();
}

/** Where the other nodes' consoles are, if they use this port. */
function otherConsoles() {
  if (session.source !== "daemon") return [];
  const others =
    live.overview?.nodes.filter(({ name }) => name !== live.overview?.node && /^[\w.-]+$/.test(name)) ?? [];
  return others
    .slice(0, 3)
    .map(({ name }) =>
      h("a", { class: "button", href: `${location.protocol}//${name}:${location.port}/` }, `Try ${name}`),
    );
}

function drawStatus() {
  const { overview } = live;
  const stale = staleness();
  const worst = overview?.troubles[0];
  document.body.classList.toggle("stale", Boolean(stale));
  update(
    status,
    h("strong", {}, overview?.cluster || "Cluster"),
    overview &&
      (!isReachable()
        ? badge("off", "Unknown")
        : worst
          ? badge(problemTone(worst), count(problemGroups(overview.troubles).length, "problem"))
          : badge("ok", "Healthy")),
    stale
      ? badge("bad", "Stale")
      : isLive()
        ? span("muted wide-only", `Live from ${overview?.node ?? "…"}`)
        : badge("info", session.source === "file" ? "CIB file" : "Report"),
  );
  update(
    banners,
    stale &&
      notice(
        "bad",
        overview ? ["This data is stale; it was read at ", time(overview.time)] : "No data",
        stale,
        otherConsoles(),
      ),
    overview?.unconfirmed.map((commit) =>
      notice(
        "warn",
        `Revision ${commit.revision} by ${commit.author} awaits confirmation`,
        ["It is rolled back at ", time(overview.time + commit.left_ms / 1000), "."],
        mayPerform("confirm") && button("Keep it", () => perform({ action: "confirm" }), { class: "primary" }),
        mayPerform("undo") && button("Roll back now", () => perform({ action: "undo", target: commit.revision })),
      ),
    ),
  );
}

async function navigate() {
  visit.abort();
  visit = new AbortController();
  const root = div("stack", loading());
  show(outlet, root);
  openMenu(false);
  try {
    const [name = "", ...rest] = location.hash.replace(/^#\/?/, "").split("/").map(decodeURIComponent);
    const page = PAGES.find(([path]) => path === name);
    const links = PAGES.filter(([path]) => path !== "timeline" || maySeeHistory()).map(
      ([path, title, symbol, , section]) => [
        section && div("section", section),
        h("a", { href: `#/${path}`, "aria-current": path === name && "page" }, icon(symbol), title),
      ],
    );
    update(
      nav,
      div("brand", h("img", { src: "/assets/icon.svg", alt: "" }), "crm", h("small", {}, session.version)),
      links,
    );
    document.title = `${page?.[1] ?? "Not found"} · ${live.overview?.cluster || "crm"}`;
    if (page) await page[3](root, visit.signal, rest);
    else show(root, empty("info", "There is no such page", "Choose one from the menu."));
  } catch (error) {
    show(root, failure(error));
  }
}

addEventListener("hashchange", () => location.hash.startsWith("#login=") && location.reload());
document.documentElement.dataset.theme = localStorage.getItem("theme") ?? "";
Object.assign(session, await logIn());
const header = h(
  "header",
  {},
  menu,
  status,
  span("muted wide-only", session.user),
  button(icon("theme"), toggleTheme, { class: "quiet", "aria-label": "Switch theme", title: "Switch theme" }),
  button(icon("exit"), logOut, { class: "quiet", "aria-label": "Log out", title: "Log out" }),
);
show(
  document.body,
  div(
    "frame",
    button("Skip to content", () => main.focus(), { class: "skip" }),
    nav,
    header,
    main,
  ),
);
onChange(drawStatus);
loadDraft();
await refresh();
connect();
addEventListener("beforeunload", (event) => unsaved.exists && event.preventDefault());
addEventListener("hashchange", ({ oldURL }) => {
  if (unsaved.exists && !confirm("Leave this page, and lose what is not in the draft yet?"))
    return history.replaceState(null, "", oldURL);
  unsaved.exists = false;
  void navigate();
  scrollTo(0, 0);
  main.focus({ preventScroll: true });
});
await navigate();
