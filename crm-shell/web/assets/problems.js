// Problems, each with its consequences and its next step.

import { actionButton } from "./actions.js";
import { div, h, span } from "./dom.js";
import { incidentButton } from "./incidents.js";
import { live } from "./live.js";
import { canReadOutput, outputButton } from "./output.js";
import { canReportLogs, reportButton } from "./report.js";
import { may, maySeeHistory, maySeeIncidents } from "./rights.js";
import { count, go, notice, path, problemTone } from "./widgets.js";

/** @typedef {import("./dom.js").Child} Child */
/** `worst` is the most severe of them all. @typedef {{ root: Problem, consequences: Problem[], worst: Problem }} ProblemGroup */

const SEVERITIES = ["critical", "warning", "notice"];
/** Groups that are shown before the list is expanded, and the most problems in any list. */
const [SHOWN, MOST] = [4, 200];

/** @param {{ code: string, subject: string | null }} problem */
const key = ({ code, subject }) => `${code} ${subject}`;

/** The problems that have no cause in this list, each with its consequences; the worst first. @param {Problem[]} problems */
export function problemGroups(problems) {
  const known = new Set(problems.map(key));
  const isConsequence = (/** @type {Problem} */ { cause }) => cause && known.has(key(cause));
  /** @type {ProblemGroup[]} */
  const all = problems.filter((p) => !isConsequence(p)).map((root) => ({ root, consequences: [], worst: root }));
  const byKey = new Map(all.toReversed().map((group) => [key(group.root), group]));
  const rank = (/** @type {Problem} */ p) => SEVERITIES.indexOf(p.severity);
  for (const problem of problems) {
    const group = problem.cause && byKey.get(key(problem.cause));
    if (!group) continue;
    group.consequences.push(problem);
    if (rank(problem) < rank(group.worst)) group.worst = problem;
  }
  const isOfResource = (/** @type {ProblemGroup} */ { root }) => Number(root.scope === "resource");
  return all.sort((a, b) => rank(a.worst) - rank(b.worst) || isOfResource(a) - isOfResource(b));
}

/** The problems of the cluster that are about one of these nodes or resources, or follow from such a problem.
 * @param {Problem["scope"]} scope @param {string[]} names
 */
export function problemsOf(scope, names) {
  const all = live.overview?.troubles ?? [];
  const own = all.filter((p) => p.scope === scope && names.includes(p.subject ?? ""));
  const keys = new Set(own.map(key));
  return all.filter((p) => own.includes(p) || (p.cause && keys.has(key(p.cause))));
}

/** The codes of the problems that are the result of an incident. */
const AFTERMATH = new Set([
  "disk-failed",
  "fencing-failed",
  "fencing-unconfirmed",
  "node-unclean",
  "node-unresponsive",
  "operation-failed",
  "resource-blocked",
  "resource-multiple-active",
  "resource-unclean",
]);

/** Whether a step runs one of these commands, with any arguments. @param {ProblemStep} step @param {string[]} names */
const runs = ({ command }, ...names) => names.some((name) => command === name || command?.startsWith(`${name} `));

/** @param {ProblemStep} step */
const readsHistory = (step) => runs(step, "crm history", "crm incident");
/** @param {ProblemStep} step */
const readsLog = (step) => runs(step, "crm corosync log");

/** What leads to the past of a problem. @param {Problem} problem @returns {Child} */
const evidence = ({ code, scope, subject, steps }) => [
  subject && (AFTERMATH.has(code) || steps.some(readsHistory)) && incidentButton(scope, subject),
  steps.some(readsLog) && canReportLogs() && reportButton({}),
];

/** The next step for a problem. @param {Problem} problem @returns {Child} */
function nextStep({ code, scope, subject }) {
  const name = subject ?? "";
  const isOpen = location.hash === path(`${scope}s`, name);
  const details = isOpen
    ? null
    : scope === "cluster"
      ? maySeeHistory() && go("Open timeline", "timeline")
      : go("Explain", `${scope}s`, name);
  const { nodes = [], troubles = [] } = live.overview ?? {};
  switch (code) {
    case "all-nodes-standby":
    case "resource-stopped": {
      const resting = !nodes.some((node) => node.available) && nodes.find((node) => node.state.includes("standby"));
      return [details, resting && actionButton("online", resting.name)];
    }
    case "configuration-read-only": {
      const unfenced = troubles.find((other) => /^fencing-(failed|unconfirmed)$/.test(other.code))?.subject;
      return unfenced ? actionButton("confirm-fencing", unfenced) : details;
    }
    case "operation-failed":
      return [details, outputButton(name), actionButton("cleanup", name)];
    case "resource-blocked":
    case "fence-device-stopped":
      return [details, actionButton("cleanup", name)];
    case "fencing-failed":
    case "fencing-unconfirmed":
      return [details, actionButton("confirm-fencing", name)];
    case "no-fence-device":
    case "node-not-fenceable":
    case "fencing-disabled":
      return may("add") && go("Add a fence device", "configuration", "new", "stonith");
    case "maintenance":
      return actionButton("maintenance-off");
    case "all-resources-stopped":
    case "watchdog":
      return may("edit") && go("Edit properties", "configuration", "new", "property");
    case "commit-unconfirmed":
      return actionButton("confirm");
    case "no-quorum":
      return go("Show nodes", "nodes");
    default:
      return details;
  }
}

/** Whether a step only leads from the shell to what the console shows already. @param {ProblemStep} step */
const isShownAlready = (step) =>
  runs(step, "crm why", "crm status --watch") || (readsHistory(step) && maySeeIncidents());

/** @param {Problem} problem */
function advice(problem) {
  const cause = problem.cause && live.overview?.troubles.find((other) => key(other) === key(problem.cause ?? problem));
  if (cause) return `Cause: ${cause.text}`;
  // A step before the usual ones, such as the end of a move, must not be left out.
  const isPlainFailure = problem.code === "operation-failed" && problem.steps[0]?.kind === "inspect";
  if (isPlainFailure && (maySeeIncidents() || canReadOutput()))
    return "Read the agent's output, fix the cause, then clean up.";
  return problem.steps
    .filter((step) => !isShownAlready(step))
    .map((step) => (readsLog(step) && canReportLogs() ? "The report has the daemon's log." : step.text))
    .join("; ");
}

/** @param {Problem[]} all */
function consequencesView(all) {
  const subjects = [...new Set(all.map((p) => p.subject ?? "the cluster"))];
  const item = (/** @type {Problem} */ p) =>
    h(
      "li",
      { class: problemTone(p) },
      span("severity", p.severity),
      p.subject ? h("a", { href: path(`${p.scope}s`, p.subject) }, p.text) : p.text,
    );
  return h(
    "details",
    { class: "consequences" },
    h(
      "summary",
      {},
      `${count(all.length, "consequence")}: `,
      span("muted", subjects.slice(0, 3).join(", "), subjects.length > 3 && ", …"),
    ),
    h("ul", {}, all.slice(0, MOST).map(item), all.length > MOST && h("li", {}, `And ${all.length - MOST} more.`)),
  );
}

/** @param {ProblemGroup} group */
function groupView({ root, consequences, worst }) {
  // That a service is down matters more than the result of the operation that has caused it.
  const headline = root.code === "operation-failed" ? worst : root;
  const view = notice(
    problemTone(worst),
    [span("severity", worst.severity), headline.text],
    headline !== root && h("p", {}, root.text),
    advice(root),
    evidence(root),
    nextStep(root),
  );
  if (consequences.length) view.append(consequencesView(consequences));
  return view;
}

/** @param {Problem[]} problems */
export function problemList(problems) {
  const all = problemGroups(problems);
  const rest =
    all.length > SHOWN &&
    h(
      "details",
      {},
      h("summary", {}, count(all.length - SHOWN, "more problem")),
      div(
        "stack tight",
        all.slice(SHOWN, MOST).map(groupView),
        all.length > MOST && span("muted", `And ${all.length - MOST} more.`),
      ),
    );
  return h("section", { class: "stack tight", "aria-label": "Problems" }, all.slice(0, SHOWN).map(groupView), rest);
}
