// Single points of failure, and what each failure does to each service.

import { post } from "./api.js";
import { div, h, show, span, update } from "./dom.js";
import {
  badge,
  button,
  card,
  count,
  duration,
  failure,
  heading,
  icon,
  loading,
  notice,
  resourceLink,
  searchable,
  sentence,
  table,
  time,
} from "./widgets.js";

/** @type {Record<Survival, [tone: import("./widgets.js").Tone, text: string]>} */
export const VERDICTS = {
  degraded: ["info", "Loses an instance"],
  restarted: ["ok", "Restarts"],
  moved: ["ok", "Moves"],
  "at-risk": ["warn", "May stay down"],
  lost: ["bad", "Stays down"],
  "may-run-twice": ["bad", "May run twice"],
  "runs-twice": ["bad", "Runs twice"],
};
/** Findings, and impacts of one failure, that are shown before the list is expanded. */
const SHOWN = 5;

/** @param {string[]} names */
const some = (names) =>
  names.slice(0, SHOWN).join(", ") + (names.length > SHOWN ? ` and ${names.length - SHOWN} more` : "");

/** @template T @param {T[]} items @param {(item: T) => HTMLElement} draw */
const expandable = (items, draw) =>
  div(
    "stack tight",
    items.slice(0, SHOWN).map(draw),
    items.length > SHOWN &&
      h(
        "details",
        {},
        h("summary", {}, `${items.length - SHOWN} more`),
        div("stack tight", items.slice(SHOWN).map(draw)),
      ),
  );

/** @param {WeakPoint} finding */
function findingView({ depth, failures, services, verdict, reasons, remedies }) {
  const [tone, text] = VERDICTS[verdict];
  return notice(depth > 1 ? "warn" : tone, `${text}: ${some(services)}`, [
    div(
      "",
      h("b", {}, "If: "),
      failures.slice(0, SHOWN).join(", or "),
      failures.length > SHOWN && `, or ${failures.length - SHOWN} more`,
    ),
    reasons.map((reason) => div("", h("b", {}, "Reason: "), reason)),
    remedies.map((remedy) => div("", h("b", {}, "Remedy: "), remedy)),
  ]);
}

/** @param {ServiceSummary} summary */
const serviceRow = ({ service, nodes, fatal, outage_ms, failure: cause }) => [
  resourceLink(service),
  some(nodes),
  fatal.length ? [badge("bad", "No"), span("muted", ` ${some(fatal)}`)] : badge("ok", "Yes"),
  cause ? [duration(outage_ms), span("muted", ` ${cause}`)] : "No outage",
];

/** @param {Impact} impact */
const impactView = ({ service, verdict, nodes, outage_ms, collateral, restarted }) =>
  div(
    "",
    badge(...VERDICTS[verdict]),
    " ",
    h("b", {}, service),
    verdict === "moved" && ` to ${some(nodes)}`,
    outage_ms ? `, down for ${duration(outage_ms)}` : null,
    outage_ms !== null &&
      (collateral
        ? span("muted", " (collateral)")
        : restarted.length > 0 && span("muted", ` (collateral: ${some(restarted)})`)),
  );

/** @param {FailureScenario} scenario */
const scenarioRow = ({ failure: name, impacts }) => [
  name,
  impacts.length ? expandable(impacts, impactView) : span("muted", "No effect"),
];

/** @type {import("./main.js").Page} */
export function assessmentPage(root, signal) {
  const views = { services: { filter: "", limit: 10 }, scenarios: { filter: "", limit: 25 } };
  let pairs = false;

  /** @param {boolean} isBusy @param {import("./dom.js").Child} about */
  const head = (isBusy, about = "Simulates every failure. The cluster is not touched.") =>
    heading(
      "Assessment",
      about,
      button("Pairs of failures", () => run(!pairs), { "aria-pressed": String(pairs), disabled: isBusy }),
      button([icon("restart"), "Assess again"], () => run(pairs), { disabled: isBusy }),
    );

  /** @param {Assessment} report @param {number} when */
  function draw(report, when) {
    const redraw = () => draw(report, when);
    const [singles = [], doubles = []] = [1, 2].map((depth) =>
      report.findings.filter((finding) => finding.depth === depth),
    );
    const isComplete = report.simulated === report.total;
    const hasOutage = !report.resilient && !report.findings.length;
    const notes = [...report.warnings, ...report.assumptions.map((text) => `Assumed: ${text}`)];
    update(
      root,
      head(false, [
        `${count(report.simulated, "failure")} simulated at `,
        time(when),
        ". The cluster was not touched.",
      ]),
      h(
        "div",
        { class: "stack tight", role: "status" },
        !isComplete &&
          notice(
            "warn",
            `Incomplete: ${report.simulated} of ${count(report.total, "failure")}`,
            "The time limit was reached. 'crm assess' has none.",
          ),
        isComplete &&
          !singles.length &&
          (report.services.length
            ? notice(
                hasOutage ? "warn" : "ok",
                hasOutage ? "Not everything is running: see the notes below" : "No single point of failure",
                report.resilient && pairs && "Every service also survives every pair of failures.",
              )
            : notice("info", "No service is running")),
      ),
      singles.length > 0 && card("Single points of failure", div("pad", expandable(singles, findingView))),
      doubles.length > 0 && card("Two failures at once", div("pad", expandable(doubles, findingView))),
      h("h2", {}, "Services"),
      searchable(
        views.services,
        redraw,
        report.services,
        ({ service }) => service,
        (shown) =>
          table(["Service", "Runs on", "Survives every single failure", "Longest recovery"], shown.map(serviceRow)),
      ),
      h("h2", {}, "Failures"),
      searchable(
        views.scenarios,
        redraw,
        report.scenarios,
        (scenario) => [scenario.failure, ...scenario.impacts.map(({ service }) => service)].join(" "),
        (shown) => table(["Failure", "Effect"], shown.map(scenarioRow)),
      ),
      notes.length > 0 &&
        card(
          "Warnings and assumptions",
          div(
            "pad stack tight",
            notes.map((text) => div("", sentence(text))),
          ),
        ),
    );
  }

  /** It runs only on request, because it keeps all cores of a cluster node busy. @param {boolean} withPairs */
  async function run(withPairs) {
    pairs = withPairs;
    show(root, head(true), loading());
    try {
      const report = await post("assessments", { pairs });
      if (!signal.aborted) draw(report, Date.now() / 1000);
    } catch (error) {
      show(root, head(false), failure(error));
    }
  }

  return run(false);
}
