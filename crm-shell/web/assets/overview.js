// The overview: problems first, then the nodes and what runs on them.

import { actionButton } from "./actions.js";
import { session } from "./api.js";
import { clientStrip, machineControls, watchDemo } from "./demo.js";
import { div, h, span, update } from "./dom.js";
import { live, watch } from "./live.js";
import { attachmentText, isFolded, remoteCard } from "./remote.js";
import {
  badge,
  card,
  count,
  empty,
  eventText,
  heading,
  icon,
  nodeBadge,
  nodeLink,
  nodeTone,
  notice,
  path,
  problemTone,
  resourceLink,
  resourceTone,
  sentence,
  table,
  time,
} from "./widgets.js";

/** @typedef {import("./dom.js").Child} Child */

/** @param {string} label @param {string[]} parts */
const go = (label, ...parts) => h("a", { class: "button", href: path(...parts) }, label);

/** The next step for a problem. @param {Problem} problem @returns {Child} */
function nextStep({ code, scope, subject }) {
  const name = subject ?? "";
  const isOpen = location.hash === path(`${scope}s`, name);
  const details = isOpen
    ? null
    : scope === "cluster"
      ? go("Open timeline", "timeline")
      : go("Explain", `${scope}s`, name);
  const { nodes = [], troubles = [] } = live.overview ?? {};
  switch (code) {
    case "resource-stopped": {
      const resting = !nodes.some((node) => node.available) && nodes.find((node) => node.state.includes("standby"));
      return [details, resting && actionButton("online", resting.name)];
    }
    case "configuration-read-only": {
      const unfenced = troubles.find((other) => /^fencing-(failed|unconfirmed)$/.test(other.code))?.subject;
      return unfenced ? actionButton("confirm-fencing", unfenced) : details;
    }
    case "operation-failed":
    case "resource-blocked":
    case "fence-device-stopped":
      return [details, actionButton("cleanup", name)];
    case "fencing-failed":
    case "fencing-unconfirmed":
      return [details, actionButton("confirm-fencing", name)];
    case "no-fence-device":
    case "node-not-fenceable":
    case "fencing-disabled":
      return go("Add a fence device", "configuration", "new", "stonith");
    case "maintenance":
      return actionButton("maintenance-off");
    case "all-resources-stopped":
    case "watchdog":
      return go("Edit properties", "configuration", "new", "property");
    case "commit-unconfirmed":
      return actionButton("confirm");
    case "no-quorum":
      return go("Show nodes", "nodes");
    default:
      return details;
  }
}

/** Advice that only leads from the shell to what the console shows already. */
const SHELL_ADVICE = /^'crm (why \S+|status --watch)' (has the details|shows the progress)$/;

/** @param {Problem[]} problems */
export function problemList(problems) {
  // Problems of nodes and of the cluster cause those of resources, so they must not be folded away behind them.
  const isCause = (/** @type {Problem} */ p) => p.scope !== "resource" && p.severity !== "notice";
  const causes = problems.filter(isCause).slice(0, 2);
  const others = problems.filter((problem) => !causes.includes(problem));
  const first = [...causes, ...others.slice(0, 4 - causes.length)];
  const all = [...problems.filter((p) => first.includes(p)), ...others.slice(4 - causes.length)]
    .slice(0, 200)
    .map((p) =>
      notice(problemTone(p), [span("severity", p.severity), p.text], !SHELL_ADVICE.test(p.help) && p.help, nextStep(p)),
    );
  const rest =
    problems.length > 4 &&
    h(
      "details",
      {},
      h("summary", {}, `${count(problems.length - 4, "more problem")}`),
      div("stack tight", all.slice(4)),
    );
  return h("section", { class: "stack tight", "aria-label": "Problems" }, all.slice(0, 4), rest);
}

/** Top-level resources, each with its members. @param {ResourceRow[]} rows */
export function families(rows) {
  /** @type {{ row: ResourceRow, members: ResourceRow[] }[]} */
  const all = [];
  for (const row of rows) {
    if (row.depth) all.at(-1)?.members.push(row);
    else all.push({ row, members: [] });
  }
  return all;
}

/** @param {ResourceRow} row @param {Overview} overview @param {string} [node] */
function resourceItem(row, overview, node) {
  const place = row.places.find((p) => p.node === node);
  const pending = overview.plan.steps.find(({ text, state }) => {
    const [, id = "", , on] = text.split(" ");
    return state === "running" && on === node && (overview.inside[id.replace(/:\d+$/, "")] ?? id) === row.name;
  });
  const isClone = row.kind.includes("clone");
  let [tone, state] = [resourceTone(row), row.state.toLowerCase()];
  if (pending) [tone, state] = ["busy", `${pending.text.split(" ")[0]}…`];
  else if (place?.unclean) [tone, state] = ["bad", "unclean"];
  else if (node && !place) [tone, state] = [row.trouble ? "bad" : "off", row.places.length ? "elsewhere" : "stopped"];
  else if (place && isClone && row.state !== "FAILED" && tone !== "bad")
    [tone, state] = ["ok", place.role.toLowerCase()];
  return h(
    "a",
    { class: `item ${tone}`, href: path("resources", row.name), title: row.kind },
    icon(state === "promoted" ? "star" : tone),
    h("b", {}, row.name),
    span("kind", isClone ? "clone" : row.kind.split(":").at(-1)),
    span(
      "state",
      [state, ...row.notes.filter((note) => /^(disabled|unmanaged|maintenance|blocked)$/.test(note))].join(", "),
    ),
  );
}

/** @param {ReturnType<typeof families>} list @param {Overview} overview @param {string} [node] */
function resourceItems(list, overview, node) {
  let room = overview.nodes.length > 9 ? 4 : 14;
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
    row.places.some((p) => p.node === node.name) || starting.includes(row.name);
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
function tiles({ nodes, resources, quorate, coordinator, device, busy, plan, revision }) {
  const available = nodes.filter((node) => node.available).length;
  const leaves = resources.filter((row) => row.kind !== "group");
  const running = leaves.filter(
    (row) => row.places.some((place) => !place.unclean) && !["FAILED", "starting"].includes(row.state),
  ).length;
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
      `${running} of ${leaves.length}`,
      troubled ? `running; ${troubled} of ${leaves.length} with problems` : "running",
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
      h("a", { href: path("timeline") }, "Timeline"),
    ),
    leftRows.length > 0 && card("Moves and bans in force", table(["Resource", "Constraint", ""], leftRows)),
    ticketRows.length > 0 && card("Tickets", table(["Ticket", "State", ""], ticketRows)),
  );
}

/** @type {import("./main.js").Page} */
export function overviewPage(root, signal) {
  const redraw = watch(signal, (overview) => {
    const all = families(overview.resources);
    const folded = isFolded(overview);
    const shown = overview.nodes.filter((node) => !(folded && node.remote));
    const stopped = all.filter(({ row }) => !row.places.length);
    const inMaintenance = overview.troubles.some((problem) => problem.code === "maintenance");
    const worst = overview.troubles[0];
    update(
      root,
      heading(
        "Overview",
        worst
          ? sentence(`${count(overview.troubles.length, "problem")} to look at.`)
          : "All nodes are online, and everything that should run is running.",
        !inMaintenance && actionButton("maintenance-on"),
        session.source !== "report" && go("Add resource", "configuration", "new", "primitive"),
      ),
      problemList(overview.troubles),
      tiles(overview),
      div("", clientStrip()),
      h("h2", { class: "hidden-label" }, "Nodes"),
      div(
        "nodes",
        shown.map((node) => nodeCard(node, overview, all)),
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
              go("Choose a wizard", "configuration", "wizards"),
            ),
          ),
      ),
      sideCards(overview),
    );
  });
  if (session.source === "demo") watchDemo(signal, redraw);
}
