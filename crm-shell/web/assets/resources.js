// The list of resources, and the page of one.

import { actionButton, switchOverButton } from "./actions.js";
import { get } from "./api.js";
import { div, h, span, update } from "./dom.js";
import { fenceTestButton } from "./fence.js";
import { incidentButton } from "./incidents.js";
import { hasInstances, instancesCard, placesView, presences } from "./instances.js";
import { watch } from "./live.js";
import { canReadOutput, outputButton } from "./output.js";
import { problemList, problemsOf } from "./problems.js";
import { may, mayChange, maySeeIncidents } from "./rights.js";
import {
  badge,
  card,
  code,
  count,
  empty,
  failure,
  go,
  heading,
  icon,
  nodeLink,
  notice,
  operationTable,
  path,
  resourceBadge,
  resourceLink,
  searchable,
  table,
  time,
} from "./widgets.js";

/** @param {ResourceRow[]} rows */
export function resourceTable(rows) {
  const cells = rows.map((row) => [
    div(
      row.depth ? "name member" : "name",
      icon(row.kind === "group" ? "group" : hasInstances(row) ? "clone" : "resource"),
      div("", resourceLink(row.name), h("small", {}, row.kind)),
    ),
    span(
      "list states",
      resourceBadge(row),
      row.notes.map((note) => span("tag", note)),
    ),
    placesView(row),
    time(row.places[0]?.since ?? null),
    div("actions", actionButton(row.notes.includes("disabled") || !row.places.length ? "start" : "stop", row.name)),
  ]);
  return div("resource-table", table(["Name", "State", "Runs on", "Since", ""], cells, "No resources."));
}

/** @type {import("./main.js").Page} */
export function resourcesPage(root, signal, [name]) {
  if (name) return resourcePage(root, signal, name);
  const view = { filter: "", limit: 100 };
  const add = () =>
    may("add") &&
    h("a", { class: "button primary", href: path("configuration", "new", "primitive") }, icon("plus"), "Add resource");
  /** @type {() => void} */
  const redraw = watch(signal, ({ resources }) => {
    const text = (/** @type {ResourceRow} */ row) =>
      [row.name, row.kind, row.state, ...row.places.map((p) => p.node)].join(" ");
    update(
      root,
      heading("Resources", "The services, addresses and devices that the cluster manages.", add()),
      resources.length
        ? searchable(view, () => redraw(), resources, text, resourceTable)
        : div(
            "card",
            empty(
              "resource",
              "No resources yet",
              "Add one, or start from a wizard.",
              may("add") && go("Choose a wizard", "configuration", "wizards"),
            ),
          ),
    );
  });
}

/** @type {Record<string, string>} */
const VERDICTS = {
  bestscore: "No other available node has a higher score.",
  amongequals:
    "Several nodes have the highest score; the tie goes to the node where it runs, then to the least loaded one.",
  notmanaged: "It stays where it is, because it is not managed.",
  nextrolestopped: "It is configured to be stopped.",
  stopall: "The property stop-all-resources is set.",
  nousablenode: "Every node is banned or unavailable.",
};

/** @param {ResourceReport} report @returns {ResourceReport[]} */
const leaves = (report) => (report.parts.length ? report.parts.flatMap(leaves) : [report]);
/** @param {string} score */
const infinite = (score) => score.replace("INFINITY", "∞");

/** @param {ResourceReport} report */
function scoreTable(report) {
  const value = (/** @type {Score} */ s) => Number(s.score.replace("INFINITY", "1000000"));
  const rows = report.scores
    .toSorted((a, b) => value(b) - value(a))
    .map((score) => [
      nodeLink(score.node),
      h("b", { class: "mono" }, infinite(score.score)),
      score.node === report.assigned
        ? badge("ok", "Chosen")
        : score.unavailable
          ? badge("off", score.unavailable)
          : value(score) < 0
            ? badge("off", "Excluded")
            : span("muted", "Eligible"),
      score.contributions.some((part) => part.score !== "0")
        ? score.contributions
            .filter((part, at) => at > 0 || part.score !== "0")
            // A ban that the scheduler applies repeatedly counts once.
            .filter(
              (part, at, all) =>
                !part.score.includes("INFINITY") ||
                at === all.findIndex((other) => other.score === part.score && other.source.text === part.source.text),
            )
            .map((part) =>
              div(
                "",
                span(
                  "mono",
                  `${part.replaces ? "=" : part.score.startsWith("-") ? "" : "+"}${infinite(part.score.replace("+", ""))} `,
                ),
                span("muted", part.source.text),
              ),
            )
        : span("muted", "no preference"),
    ]);
  const reasons = [...report.because, ...report.held].map((reason) => reason.text).join(", because ");
  const verdict = VERDICTS[report.verdict.toLowerCase().replace(/[^a-z]/g, "")];
  return div(
    "",
    div(
      "pad",
      h("p", {}, verdict),
      reasons && h("p", { class: "muted" }, `Because ${reasons}.`),
      report.promotion && h("p", { class: "muted" }, `Promotion score: ${infinite(report.promotion.score)}`),
      report.remedy && h("p", {}, report.remedy),
    ),
    table(["Node", "Score", "Result", "Made up of"], rows, "No scores were computed."),
  );
}

/** @param {ResourceDetails} details */
function placement({ why, explanation }) {
  const [first, ...others] = leaves(why);
  const title = (/** @type {ResourceReport} */ r) =>
    `${r.resource}: ${r.assigned ? `placed on ${r.assigned}` : "not placed"}`;
  return card(why.active.length || first.assigned ? "Why it runs there" : "Why it does not run", [
    others.length > 0 && h("h3", { class: "pad" }, title(first)),
    scoreTable(first),
    others
      .slice(0, 32)
      .map((report) => h("details", { class: "row" }, h("summary", {}, title(report)), scoreTable(report))),
    h("details", { class: "row" }, h("summary", {}, "Full explanation"), div("pad", code(explanation))),
  ]);
}

/** @param {ConfigObject} object @param {string} tag */
function pairs(object, tag) {
  const all = object.element.children
    .filter((set) => set.tag === tag)
    .flatMap((set) => set.children.filter((pair) => pair.tag === "nvpair"));
  return table(
    ["Name", "Value"],
    all.map(({ attributes }) => [attributes.name, span("mono", attributes.value)]),
  );
}

/** @param {string} name @param {ResourceRow | undefined} row @param {Overview} overview @param {boolean} isPrimitive */
function actions(name, row, overview, isPrimitive) {
  const has = (/** @type {string} */ note) => row?.notes.includes(note);
  const isRunning = Boolean(row?.places.length);
  const active = row ? presences(row) : [];
  const isPromoted = active.some(({ state }) => state === "promoted");
  // An instance of a clone can move only to a node that has none.
  const canMove =
    !row ||
    !hasInstances(row) ||
    overview.nodes.some(
      (node) => node.available && node.remote?.kind !== "bundle" && !active.some((own) => own.node === node.name),
    );
  return div(
    "actions toolbar",
    (has("disabled") || !isRunning) && actionButton("start", name),
    !has("disabled") && actionButton("stop", name),
    isRunning && actionButton("restart", name),
    row && switchOverButton(row),
    canMove && actionButton("move", name),
    actionButton("ban", name),
    overview.leftovers.some((left) => left.resource === name) && actionButton("clear", name),
    row?.promotable && actionButton(isPromoted ? "demote" : "promote", row.name),
    actionButton("cleanup", name),
    actionButton("refresh", name),
    actionButton(has("maintenance") ? "maintenance-off" : "maintenance-on", name),
    actionButton(has("unmanaged") ? "manage" : "unmanage", name),
    row?.kind.startsWith("stonith:") && fenceTestButton(),
    isPrimitive && outputButton(name),
  );
}

/** @param {HTMLElement} root @param {AbortSignal} signal @param {string} name */
function resourcePage(root, signal, name) {
  let isShown = false;
  watch(signal, async (overview) => {
    /** @type {ResourceDetails} */
    let details;
    try {
      details = await get(`resources/${encodeURIComponent(name)}`);
    } catch (error) {
      // While the cluster cannot be read, the last data stays, marked as stale.
      if (!isShown || Reflect.get(Object(error), "status") === 404) update(root, heading(name, ""), failure(error));
      return;
    }
    isShown = true;
    const { object, operations, fail_counts, constraints } = details;
    const row = overview.resources.find((own) => own.name === (overview.inside[name] ?? name));
    const members =
      object?.element.children
        .filter(({ tag }) => tag === "primitive" || tag === "group")
        .map((m) => m.attributes.id) ?? [];
    const parts = row?.instances?.flatMap((own) => own.members?.map((member) => member.name) ?? []) ?? [];
    const failures = operations
      .filter((op) => op.failed)
      .map((op) => {
        const times = fail_counts.find(
          (c) => c.node === op.node && c.name.startsWith(`fail-count-${op.resource}#${op.operation}`),
        )?.value;
        return notice(
          "bad",
          [`${op.operation} of ${op.resource} on ${op.node} failed at `, time(op.time), `: ${op.result}`],
          [
            op.reason && `The agent reports: ${op.reason}\n`,
            times && `Fail count: ${times}\n`,
            !canReadOutput() &&
              !maySeeIncidents() &&
              `For the agent's log, run 'crm history agents ${op.resource}' on ${op.node}.`,
          ],
          incidentButton("resource", op.resource),
          outputButton(op.resource, op.node),
        );
      });
    const about = span(
      "list",
      row && span("", row.name === name ? row.kind : "cloned"),
      object?.parent && span("", "in ", resourceLink(object.parent)),
      row && row.places.length > 0 && !hasInstances(row) && span("", "on ", placesView(row)),
      object?.element.attributes.description && span("", object.element.attributes.description),
    );
    update(
      root,
      heading(
        [name, row && resourceBadge(row), row?.notes.map((note) => span("tag", note))],
        about,
        object &&
          mayChange("edit", object.kind, name) &&
          go([icon("edit"), "Edit"], "configuration", "edit", object.kind, name),
      ),
      actions(name, row, overview, object?.kind === "primitive"),
      problemList(
        problemsOf("resource", [name, ...members, ...parts]).filter((problem) => problem.code !== "operation-failed"),
      ),
      div("stack tight", failures.slice(0, 10)),
      div(
        "split",
        div(
          "stack",
          row && hasInstances(row) && instancesCard(row),
          placement(details),
          card("Operation history", operationTable(operations, "resource")),
        ),
        div(
          "stack",
          members.length > 0 &&
            card(
              count(members.length, "member"),
              h(
                "ol",
                { class: "events" },
                members.map((member) => h("li", {}, resourceLink(member))),
              ),
            ),
          object && card("Parameters", pairs(object, "instance_attributes")),
          object && card("Meta attributes", pairs(object, "meta_attributes")),
          card(
            "Constraints",
            table(
              ["Name", "Definition"],
              constraints.map((c) => [
                h("a", { href: path("configuration", "edit", c.kind, c.id) }, c.id),
                span("mono", c.text.replace(/ \\\n\s*/g, " ")),
              ]),
            ),
          ),
        ),
      ),
    );
  });
}
