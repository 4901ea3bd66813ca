// The list of nodes, and the page of one.

import { actionButton } from "./actions.js";
import { get, isLive } from "./api.js";
import { div, h, span, update } from "./dom.js";
import { fenceTestButton } from "./fence.js";
import { watch } from "./live.js";
import { linkStates } from "./overview.js";
import { problemList, problemsOf } from "./problems.js";
import { resourceTable } from "./resources.js";
import { mayChange } from "./rights.js";
import {
  card,
  code,
  failure,
  heading,
  icon,
  nodeBadge,
  nodeLink,
  operationTable,
  path,
  table,
  time,
} from "./widgets.js";

/** @type {import("./main.js").Page} */
export function nodesPage(root, signal, [name]) {
  if (name) return nodePage(root, signal, name);
  watch(signal, (overview) => {
    // Members first, then the remote nodes that need attention.
    const rank = (/** @type {NodeRow} */ node) => (node.remote ? 1 + Number(node.available) : 0);
    const nodes = overview.nodes.toSorted((a, b) => rank(a) - rank(b));
    const rows = nodes.map((node) => [
      span("name", icon("node"), nodeLink(node.name), node.coordinator && span("tag", "DC")),
      [nodeBadge(node), node.why && div("muted", node.why)],
      node.runs.length,
      span("list muted", linkStates(node, overview)),
      node.version ?? "–",
      time(node.since),
      div("actions", actionButton(node.state.includes("standby") ? "online" : "standby", node.name)),
    ]);
    update(
      root,
      heading("Nodes", "The machines of the cluster.", fenceTestButton()),
      div(
        "card compact-table",
        table(["Name", "State", "Resources", "Links", "Version", "Since", ""], rows, "No nodes."),
      ),
    );
  });
}

/** @param {HTMLElement} root @param {AbortSignal} signal @param {string} name */
function nodePage(root, signal, name) {
  let isShown = false;
  watch(signal, async (overview) => {
    const node = overview.nodes.find((own) => own.name === name);
    /** @type {NodeDetails | null} */
    const details = await get(`nodes/${encodeURIComponent(name)}`).catch((error) => {
      if (!isShown || !node) update(root, heading(name, ""), failure(error));
      return null;
    });
    if (!details || !node) return;
    isShown = true;
    const isSet = (/** @type {string} */ wanted) =>
      details.attributes.some((a) => a.name === wanted && /^(on|true|yes|1)$/i.test(a.value));
    update(
      root,
      heading(
        [name, nodeBadge(node), node.coordinator && span("tag", "DC")],
        span("list", linkStates(node, overview), node.version && span("", `crm ${node.version}`)),
        !node.remote &&
          mayChange("edit", "node", name) &&
          h("a", { class: "button", href: path("configuration", "edit", "node", name) }, icon("edit"), "Edit"),
      ),
      div(
        "actions toolbar",
        actionButton(isSet("standby") ? "online" : "standby", name),
        actionButton(isSet("maintenance") ? "node-ready" : "node-maintenance", name),
        h("a", { class: "button", href: path("what-if", name) }, icon("flask"), "What if it fails?"),
        isLive() && [
          actionButton("fence", name),
          /offline|unclean/i.test(node.state) && actionButton("confirm-fencing", name),
        ],
      ),
      problemList(problemsOf("node", [name])),
      card(
        "Resources",
        resourceTable(overview.resources.filter((row) => row.places.some((place) => place.node === name))),
      ),
      div(
        "split",
        card("Operation history", operationTable(details.operations, "node")),
        div(
          "stack",
          card("State", [
            div("pad", nodeBadge(node), node.why && div("muted", node.why)),
            h("details", { class: "row" }, h("summary", {}, "Full explanation"), div("pad", code(details.explanation))),
          ]),
          card(
            "Attributes",
            table(
              ["Name", "Value", "Scope"],
              details.attributes.map((a) => [a.name, span("mono", a.value), span("muted", a.scope)]),
            ),
          ),
        ),
      ),
    );
  });
}
