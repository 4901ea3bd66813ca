// The overview: the services first, then the problems, the nodes and what runs on them.

import { actionButton } from "./actions.js";
import { session } from "./api.js";
import { clientStrip, machineControls, watchDemo } from "./demo.js";
import { div, h, span, update } from "./dom.js";
import { hasInstances, look, presences, summarize } from "./instances.js";
import { watch } from "./live.js";
import { matrix } from "./matrix.js";
import { problemGroups, problemList } from "./problems.js";
import { attachmentText, isFolded, remoteCard } from "./remote.js";
import { may, maySeeHistory } from "./rights.js";
import { allClear, serviceList } from "./services.js";
import {
  badge,
  button,
  card,
  count,
  empty,
  eventText,
  go,
  heading,
  icon,
  nodeBadge,
  nodeLink,
  nodeTone,
  path,
  resourceLink,
  sentence,
  table,
  time,
} from "./widgets.js";

/** @typedef {import("./dom.js").Child} Child */

/** Up to this many nodes, and resources on one node, have room in cards. */
const [CARDS, ITEMS] = [8, 14];

/** Top-level resources, each with its members. @param {ResourceRow[]} rows */
function families(rows) {
  /** @type {{ row: ResourceRow, members: ResourceRow[] }[]} */
  const all = [];
  for (const row of rows) {
    if (row.depth) all.at(-1)?.members.push(row);
    else all.push({ row, members: [] });
  }
  return all;
}

/** The node inside a bundle's container is shown as a replica on its host. @param {Overview} overview */
const hosts = ({ nodes }) => nodes.filter((node) => node.remote?.kind !== "bundle");

/** @param {ResourceRow} row @param {Overview} overview @param {string} [node] */
function resourceItem(row, overview, node) {
  const here = presences(row).filter((own) => own.node === node);
  const pending = overview.plan.steps.find(({ resource, state, node: on }) => {
    const id = resource?.replace(/:\d+$/, "") ?? "";
    return state === "running" && on === node && (overview.inside[id] ?? id) === row.name;
  });
  const { state, text } = pending
    ? { state: "pending", text: `${pending.operation}…` }
    : here.length
      ? summarize(here)
      : { state: "stopped", text: node && row.places.length ? "elsewhere" : "stopped" };
  const [tone, symbol] = state === "stopped" && row.trouble ? look("failed") : look(state);
  const notes = row.notes.filter(
    (note) => /^(disabled|unmanaged|maintenance)$/.test(note) || (note === "blocked" && tone === "bad"),
  );
  return h(
    "a",
    { class: `item ${tone}`, href: path("resources", row.name), title: row.kind },
    icon(symbol),
    h("b", {}, row.name),
    span("kind", (hasInstances(row) ? row.kind.split(" ") : row.kind.split(":")).at(-1)),
    span("state", [text, ...notes].join(", ")),
  );
}

/** @param {ReturnType<typeof families>} list @param {Overview} overview @param {string} [node] */
function resourceItems(list, overview, node) {
  let room = hosts(overview).length > CARDS ? 4 : ITEMS;
  const shown = list
    .toSorted((a, b) => Number(b.row.trouble) - Number(a.row.trouble))
    .filter(({ members }) => (room -= 1 + members.length) + members.length >= 0);
  const items = shown.map(({ row, members }) =>
    members.length
      ? div(
          "family",
          h("a", { href: path("resources", row.name) }, icon("group"), row.name),
          members.map((member) => resourceItem(member, overview, node)),
        )
      : resourceItem(row, overview, node),
  );
  const more = list.length - shown.length;
  return div(
    "items",
    items,
    more > 0 && h("a", { class: "more", href: node ? path("nodes", node) : path("resources") }, `${more} more`),
    !list.length && span("idle", "No resources"),
  );
}

/** @param {NodeRow} node @param {Overview} overview */
export function linkStates(node, overview) {
  if (node.name === overview.node) return span("", "Serves this page");
  if (node.remote) return span("", attachmentText(node.remote));
  const links = overview.links.filter((link) => link.node === node.name);
  const state = (/** @type {Link} */ l) =>
    !l.up ? "down" : l.round_trip_ms === null ? "up" : `${l.round_trip_ms.toFixed(1)} ms`;
  return links.map((link) =>
    span(`link ${link.up ? "ok" : "bad"}`, icon(link.up ? "ok" : "bad"), `link ${link.link}: ${state(link)}`),
  );
}

/** @param {NodeRow} node @param {Overview} overview @param {ReturnType<typeof families>} all */
function nodeCard(node, overview, all) {
  const starting = overview.plan.steps
    .filter((s) => s.state === "running" && s.operation === "start" && s.node === node.name)
    .map((s) => s.resource);
  const isHere = (/** @type {ResourceRow} */ row) =>
    presences(row).some((own) => own.node === node.name) || starting.includes(row.name);
  const own = all.filter(({ row, members }) => isHere(row) || members.some(isHere));
  return h(
    "section",
    { class: `card node ${nodeTone(node)}`, "aria-label": node.name },
    div(
      "node-head",
      icon("node"),
      h("h3", {}, nodeLink(node.name)),
      node.coordinator && h("abbr", { class: "tag", title: "Coordinator" }, "DC"),
      nodeBadge(node),
    ),
    div("node-facts", linkStates(node, overview), node.why && span("", node.why)),
    resourceItems(own, overview, node.name),
    machineControls(node.name),
  );
}

/** @param {string} label @param {Child} value @param {Child} detail @param {import("./widgets.js").Tone} tone */
const tile = (label, value, detail, tone) =>
  div(`card tile ${tone}`, span("muted", label), h("strong", {}, icon(tone), value), span("muted", detail));

/** @param {Overview} overview */
function tiles(overview) {
  const { nodes, resources, resources_running, quorate, coordinator, device, busy, plan, revision } = overview;
  const available = nodes.filter((node) => node.available).length;
  const leaves = resources.filter((row) => row.kind !== "group");
  const troubled = leaves.filter((row) => row.trouble).length;
  const steps = plan.steps.length + plan.more;
  return div(
    "tiles",
    tile(
      "Quorum",
      quorate === null ? "Unknown" : quorate ? "Quorate" : "Lost",
      device ? String(device[0]) : coordinator ? `${coordinator} is the coordinator` : "no coordinator",
      quorate === null ? "off" : quorate ? "ok" : "bad",
    ),
    tile("Nodes", `${available} of ${nodes.length}`, "can run resources", available === nodes.length ? "ok" : "warn"),
    tile(
      "Resources",
      `${resources_running} of ${leaves.length}`,
      troubled ? `healthy; ${troubled} with problems` : "running",
      troubled ? "bad" : leaves.some((row) => row.state === "starting") ? "busy" : leaves.length ? "ok" : "off",
    ),
    session.source === "report"
      ? tile("Activity", "Snapshot", `at revision ${revision}`, "off")
      : tile(
          "Activity",
          steps ? count(steps, "step") : busy ? "Working" : "Idle",
          `at revision ${revision}`,
          busy ? "busy" : steps ? "warn" : "ok",
        ),
  );
}

/** @param {Overview} overview */
function sideCards({ plan, leftovers, tickets, recent }) {
  const steps = plan.steps
    .slice(0, 12)
    .map((step) => [
      badge(step.state === "running" ? "busy" : step.state === "blocked" ? "warn" : "off", step.state),
      step.text,
    ]);
  const more = plan.steps.length + plan.more - steps.length;
  const ticketRows = tickets.map(({ name, state }) => [
    name,
    badge(state === "granted" ? "ok" : "off", state),
    div(
      "actions",
      actionButton(state === "revoked" ? "ticket-grant" : "ticket-revoke", name),
      actionButton(state === "standby" ? "ticket-activate" : "ticket-standby", name),
    ),
  ]);
  const leftRows = leftovers.map((left) => [
    resourceLink(left.resource),
    `${left.forbids ? "banned from" : "moved to"} ${left.node || "nodes by rule"}${left.author ? ` by ${left.author}` : ""}`,
    div("actions", actionButton("clear", left.resource)),
  ]);
  const events = recent.map((event) =>
    h(
      "li",
      { class: event.failed && "bad" },
      time(event.time),
      event.failed && icon("bad"),
      span("", eventText(event)),
    ),
  );
  return div(
    "panels",
    steps.length > 0 &&
      card(session.source === "report" ? "Operations computed from the report" : "Pending operations", [
        session.source === "report" &&
          div("pad muted", "A report masks passwords, so a resource that has one seems changed and due for a restart."),
        table(["State", "Operation"], steps),
        more > 0 && div("pad muted", `And ${more} more.`),
      ]),
    card(
      "Recent events",
      events.length ? h("ul", { class: "events" }, events) : div("pad muted", "Nothing has happened yet."),
      maySeeHistory() && h("a", { href: path("timeline") }, "Timeline"),
    ),
    leftRows.length > 0 && card("Moves and bans in force", table(["Resource", "Constraint", ""], leftRows)),
    ticketRows.length > 0 && card("Tickets", table(["Ticket", "State", ""], ticketRows)),
  );
}

/** @type {import("./main.js").Page} */
export function overviewPage(root, signal) {
  const view = { filter: "", limit: 100 };
  /** @param {"cards" | "matrix"} layout @param {boolean} isChosen */
  const layoutButton = (layout, isChosen) =>
    button(
      sentence(layout),
      () => {
        sessionStorage.setItem("layout", layout);
        redraw();
      },
      { "aria-pressed": String(isChosen) },
    );
  /** @type {() => void} */
  const redraw = watch(signal, (overview) => {
    const all = families(overview.resources);
    const folded = isFolded(overview);
    const shown = hosts(overview).filter((node) => !(folded && node.remote));
    const stopped = all.filter(({ row }) => !row.places.length);
    const inMaintenance = overview.troubles.some((problem) => problem.code === "maintenance");
    const causes = problemGroups(overview.troubles).length;
    const consequences = overview.troubles.length - causes;
    const load = (/** @type {NodeRow} */ { name }) =>
      overview.resources.filter((row) => row.places.some((place) => place.node === name)).length;
    const isLarge =
      hosts(overview).length > CARDS || stopped.length > ITEMS || shown.some((node) => load(node) > ITEMS);
    const isMatrix = all.length > 0 && (sessionStorage.getItem("layout") ?? (isLarge && "matrix")) === "matrix";
    update(
      root,
      heading(
        "Overview",
        causes
          ? `${count(causes, "problem")} to look at${consequences ? `, with ${count(consequences, "consequence")}` : ""}.`
          : allClear(overview.services),
        all.length > 0 &&
          h(
            "div",
            { class: "switch", role: "group", "aria-label": "Layout" },
            layoutButton("cards", !isMatrix),
            layoutButton("matrix", isMatrix),
          ),
        !inMaintenance && actionButton("maintenance-on"),
        may("add") && go("Add resource", "configuration", "new", "primitive"),
      ),
      div("", serviceList(overview.services)),
      problemList(overview.troubles),
      tiles(overview),
      div("", clientStrip()),
      h("h2", { class: "hidden-label" }, "Nodes"),
      div("", isMatrix && matrix(view, () => redraw(), hosts(overview), all)),
      div(
        "nodes",
        !isMatrix && shown.map((node) => nodeCard(node, overview, all)),
        !isMatrix &&
          stopped.length > 0 &&
          h(
            "section",
            { class: "card node parked" },
            div("node-head", icon("off"), h("h3", {}, "Not running")),
            resourceItems(stopped, overview),
          ),
      ),
      div("", folded && remoteCard(overview)),
      div(
        "",
        !all.length &&
          div(
            "card",
            empty(
              "resource",
              "No resources yet",
              "A wizard sets up a common stack from a few values.",
              may("add") && go("Choose a wizard", "configuration", "wizards"),
            ),
          ),
      ),
      sideCards(overview),
    );
  });
  if (session.source === "demo") watchDemo(signal, redraw);
}
