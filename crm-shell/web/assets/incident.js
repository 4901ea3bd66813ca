// The page of one incident. The server analyzes and words it.

import { get } from "./api.js";
import { div, h, show, span, update } from "./dom.js";
import { showTransition } from "./events.js";
import { classBadge, incidentPath } from "./incidents.js";
import { paced, watch } from "./live.js";
import { outageList } from "./outages.js";
import { outputButton } from "./output.js";
import { reportButton } from "./report.js";
import {
  button,
  card,
  code,
  dialog,
  duration,
  empty,
  failure,
  go,
  heading,
  icon,
  nodeLink,
  resourceLink,
  time,
} from "./widgets.js";

/** How much of the history before and after an incident its report has. */
const REPORT_MARGIN_MS = 600_000;

/** @param {string[]} texts */
const facts = (texts) =>
  h(
    "ul",
    { class: "facts" },
    texts.map((text) => h("li", {}, text)),
  );

/** A card with a list, unless that is empty. @param {string} title @param {string[]} texts */
const factCard = (title, texts) => texts.length > 0 && card(title, facts(texts));

/** @param {Incident} incident */
function causeCard({ cause, title, evidence }) {
  const isOperation = cause.kind === "operation-failed";
  return card(
    "First cause",
    div(
      "pad stack tight",
      h("strong", { class: "wrap" }, title),
      evidence.length > 0 && facts(evidence),
      isOperation && cause.output.length > 0 && code(cause.output.join("\n")),
    ),
    isOperation && outputButton(cause.resource, cause.node),
  );
}

/** @param {Incident} incident */
function stepCard({ cause, steps, began_ms }) {
  const shown = new Set(["", cause.kind === "operation-failed" ? cause.output.join("\n") : ""]);
  /** The same output appears once. @param {string} text */
  const outputView = (text) => !shown.has(text) && shown.add(text) && code(text);
  const items = steps.map(({ time_ms, text, failed, output }) =>
    h(
      "li",
      { class: failed && "bad" },
      h("time", { datetime: new Date(time_ms).toISOString() }, `+${duration(Math.max(0, time_ms - began_ms))}`),
      div("", failed && span("hidden-label", "Failed: "), text, outputView(output.join("\n"))),
    ),
  );
  return steps.length > 0 && card("What the cluster did", h("ol", { class: "events steps" }, items));
}

/** @param {Incident} incident */
function placementCard({ placements }) {
  const items = placements.map(({ service, node, promoted, why, transition }) =>
    div(
      "actions",
      div(
        "grow wrap",
        resourceLink(service),
        promoted ? " promoted on " : " on ",
        nodeLink(node),
        why && div("muted", why),
      ),
      button(`Transition ${transition}`, () => showTransition(transition)),
    ),
  );
  return placements.length > 0 && card("Why there", div("pad stack tight", items));
}

/** Browsers offer the clipboard only with TLS. @param {MouseEvent} event */
async function copyLink({ currentTarget }) {
  try {
    await navigator.clipboard.writeText(location.href);
    if (currentTarget instanceof Element) show(currentTarget, icon("ok"), "Copied");
  } catch {
    show(dialog("Link to this incident").body, code(location.href));
  }
}

/** @param {Incident} incident */
function incidentView(incident) {
  const { id, began_ms, ended_ms, impact, outages } = incident;
  const first = outages.reduce((ms, outage) => Math.min(ms, outage.began.earliest_ms), began_ms);
  const last = ended_ms ?? Math.max(Date.now(), began_ms);
  const margin = Math.ceil(Math.max(1000, last - first) / 10);
  return [
    heading(
      [`Incident ${id}`, classBadge(incident), ended_ms === null && span("tag", "ongoing")],
      [time(began_ms / 1000), ended_ms !== null && [" to ", time(ended_ms / 1000)], `: ${impact}`],
      go(
        [icon("timeline"), "Timeline"],
        "timeline",
        "period",
        String(Math.max(0, first - margin)),
        String(last + margin),
      ),
      button("Copy link", copyLink, { "aria-live": "polite" }),
      h(
        "a",
        { class: "button", href: `/api/v1/incidents/${id}/markdown`, download: `incident-${id}.md` },
        icon("download"),
        "Markdown",
      ),
      reportButton({
        since_ms: Math.max(0, first - REPORT_MARGIN_MS),
        ...(ended_ms !== null && { until_ms: ended_ms + REPORT_MARGIN_MS }),
      }),
    ),
    div(
      "split",
      div(
        "stack",
        causeCard(incident),
        outages.length > 0 && card("Services", outageList(outages)),
        stepCard(incident),
      ),
      div(
        "stack",
        factCard("Still to do", incident.to_do),
        placementCard(incident),
        factCard("What would have helped", incident.advice),
        factCard("Not known", incident.unknown),
      ),
    ),
  ];
}

/** The ID of the latest incident of a node or resource. A minor one counts only if there is no other.
 * @param {string} scope @param {string} name
 */
async function latestOf(scope, name) {
  /** @type {Incidents} */
  const { incidents } = await get(`incidents?${new URLSearchParams({ [scope]: name })}`);
  return (incidents.findLast((incident) => incident.class !== "minor") ?? incidents.at(-1))?.id;
}

/** The address has an ID, `last`, or `node` or `resource` with a name. @type {import("./main.js").Page} */
export function incidentPage(root, signal, [first = "last", name]) {
  let id = name ? undefined : first;
  let isShown = false;
  const head = () => heading("Incident", name, go([icon("timeline"), "Timeline"], "timeline"));
  const draw = async () => {
    try {
      id ??= await latestOf(first, name);
      if (!id)
        return update(
          root,
          head(),
          div(
            "card",
            empty(
              "timeline",
              `The history has no incident of ${name}`,
              "The timeline has its events.",
              first === "resource" && outputButton(name),
            ),
          ),
        );
      /** @type {Incident} */
      const incident = await get(`incidents/${encodeURIComponent(id)}`);
      if (signal.aborted) return;
      // From now on the address names this incident, whatever happens later.
      if (location.hash !== incidentPath(incident)) history.replaceState(null, "", incidentPath(incident));
      [id, isShown] = [incident.id, true];
      update(root, ...incidentView(incident));
    } catch (error) {
      if (!isShown) update(root, head(), failure(error));
    }
  };
  watch(signal, paced(signal, draw));
}
