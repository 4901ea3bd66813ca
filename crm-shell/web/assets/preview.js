// What a change would cause, as a list and as a graph; and the same graph while the cluster carries it out.

import { ApiError, get, isLive } from "./api.js";
import { div, h, show, span, update } from "./dom.js";
import { essentialEdges, graph } from "./graph.js";
import { isReachable, live, refresh, watch } from "./live.js";
import { badge, count, icon, notice, sentence, table } from "./widgets.js";

/** @typedef {import("./widgets.js").Tone} Tone */
/** @typedef {"planned" | "waiting" | "running" | "done" | "failed" | "blocked" | "not run"} Progress */

/** @type {Record<Progress, [Tone, import("./widgets.js").Icon]>} */
const LOOKS = {
  planned: ["info", "clock"],
  waiting: ["off", "clock"],
  running: ["busy", "busy"],
  done: ["ok", "ok"],
  failed: ["bad", "bad"],
  blocked: ["warn", "warn"],
  "not run": ["off", "off"],
};

/** After a preview has changed by itself, a click that was meant for the old one must not confirm it. */
const REREAD_MS = 2000;

/** Why the cluster would refuse a previewed change. @param {{ denied: string | null, changes: Change[] }} shown */
export function obstacle({ denied, changes }) {
  if (denied) return notice("bad", "Your access control lists do not allow this", denied);
  const readOnly = live.overview?.troubles.find((problem) => problem.code === "configuration-read-only");
  return readOnly && changes.length ? notice("bad", "The cluster would refuse this change", readOnly.text) : null;
}

/**
 * Keeps a preview current until `signal` ends. The server checks the forecast again when the change is applied.
 * @template {ActionPreview | DraftPreview} T
 * @param {AbortSignal} signal
 * @param {T} shown
 * @param {() => Promise<T>} load
 * @param {(outdated: Error) => unknown} replace
 */
export function watchPreview(signal, shown, load, replace) {
  const essence = (/** @type {T} */ preview) => [preview.revision, preview.forecast, Boolean(obstacle(preview))].join();
  const before = essence(shown);
  watch(signal, async () => {
    const current = isReachable() ? await load().catch(() => null) : null;
    if (signal.aborted || (current && essence(current) === before)) return;
    replace(new ApiError(409, { error: "the earlier preview no longer holds; review this one", messages: [] }));
  });
}

/** Holds a dialog's confirmation back while its changed preview is read. @param {HTMLElement} confirmation */
export function holdBack(confirmation) {
  confirmation.hidden = true;
  setTimeout(() => (confirmation.hidden = false), REREAD_MS);
}

/** @param {Effect[]} effects */
export function effectTable(effects) {
  const rows = effects
    .slice(0, 100)
    .map((effect) => [
      badge(
        effect.blocked ? "bad" : effect.disturbs ? "warn" : "ok",
        sentence(effect.action) +
          (effect.deferred ? " (after maintenance)" : effect.blocked ? " (blocked)" : effect.likely ? " (likely)" : ""),
      ),
      h("b", {}, effect.subject),
      span("nowrap", effect.place.replace("->", "→")),
      span("muted", effect.because.map((reason) => reason.text).join(", because ")),
    ]);
  return div(
    "boxed effects",
    table(["Action", "Subject", "Where", "Because"], rows),
    effects.length > 100 && div("pad muted", `And ${effects.length - 100} more.`),
  );
}

/** @param {Outlook} outlook @param {Progress[]} [progress] */
export function transitionGraph({ steps, more, probes }, progress) {
  if (!steps.length) return null;
  const boxes = steps.map((step, at) => {
    const state = progress?.[at] ?? (step.blocked ? "blocked" : "planned");
    const [tone, symbol] = LOOKS[state];
    const title = step.resource ? `${step.operation} ${step.resource}` : `${step.operation} ${step.node}`;
    const detail = [step.resource && `on ${step.node}`, state !== "planned" && state].filter(Boolean).join(" · ");
    return h(
      "div",
      { class: `vertex ${tone}`, title: step.text, "data-state": state },
      h("b", {}, title),
      span("", icon(symbol), detail || "planned"),
    );
  });
  const omitted = [more && count(more, "more step"), probes && count(probes, "probe")].filter(Boolean).join(" and ");
  return div(
    "",
    h("h3", {}, "Transition graph"),
    graph(boxes, essentialEdges(steps.map((step) => step.after))),
    omitted && h("p", { class: "muted" }, `Not drawn: ${omitted}.`),
  );
}

/** @param {Outlook} outlook */
export function outlookView(outlook) {
  const { effects, pending, notes, reliable } = outlook;
  return [
    effects.length
      ? effectTable(effects)
      : reliable && notice("info", "No resource starts, stops or moves because of this."),
    notes.map((note) => notice("warn", note)),
    pending.length > 0 &&
      h("details", {}, h("summary", {}, `${count(pending.length, "action")} due anyway`), effectTable(pending)),
    transitionGraph(outlook),
  ];
}

/** The ID of a resource without the number of its clone instance. @param {string | null | undefined} id */
const base = (id) => id?.replace(/:\d+$/, "") ?? "";

/** The first event that reports the result of a step. @param {Step} step @param {ClusterEvent[]} events */
export function resultOf(step, events) {
  const isResult = (/** @type {ClusterEvent} */ event) =>
    event.node === step.node &&
    (step.resource
      ? event.kind === "operation" && event.action === step.operation && base(event.resource) === base(step.resource)
      : event.kind === "fencing" && (event.failed || Boolean(event.action)));
  return events.findLast(isResult);
}

/** The starts, stops and role changes that no step has predicted. @param {Step[]} steps @param {ClusterEvent[]} events */
function unpredicted(steps, events) {
  const predicted = (/** @type {ClusterEvent} */ event) => steps.some((step) => resultOf(step, [event]));
  const changes = ["start", "stop", "promote", "demote", "migrate_to"];
  return events
    .filter((event) => event.kind === "operation" && changes.includes(event.action ?? "") && !predicted(event))
    .map((event) => `${event.action} ${event.resource} on ${event.node}`);
}

/** Whether the status shows the result of a step; for users who may not read events. @param {Step} step @param {Overview} overview */
function isVisible(step, overview) {
  const id = base(step.resource);
  const place = overview.resources
    .find((row) => row.name === (overview.inside[id] ?? id))
    ?.places.find((p) => p.node === step.node);
  if (step.operation === "promote" || step.operation === "demote")
    return (place?.role === "Promoted") === (step.operation === "promote");
  return Boolean(place) === (step.operation === "start");
}

/** The events since a time on the server's clock; null if the user may not read them. @param {number} since @returns {Promise<Events | null>} */
const eventsSince = (since) =>
  get(`events?since_ms=${since}`).catch((error) => {
    if (error instanceof ApiError && error.status === 403) return null;
    throw error;
  });

/**
 * Applies a change, and fills its graph in until `signal` ends. Rejects if the change is refused.
 * @param {HTMLElement} target
 * @param {AbortSignal} signal
 * @param {Outlook | null} outlook
 * @param {() => Promise<Done>} apply
 */
export async function follow(target, signal, outlook, apply) {
  let [isApplied, isUnanswered] = [false, false];
  const [outage, report] = [div(""), div("stack")];
  // Requests to a node that has crashed hang, so this must not wait for any.
  const drawOutage = () => {
    report.hidden = isUnanswered || !isReachable();
    const title = isApplied ? "Applied, but the progress is unknown" : "It is unknown whether the change was applied";
    const advice = "The serving node does not answer. Check the state on another node's console before you repeat it.";
    update(outage, report.hidden && h("div", { role: "alert" }, notice("warn", title, advice)));
  };
  show(target, outage, report);
  show(report, notice("busy", "Applying…"));
  watch(signal, drawOutage);
  const start = isLive() ? await eventsSince(Number.MAX_SAFE_INTEGER) : null;
  const isOutstanding = (/** @type {Overview["plan"]["steps"][0]} */ { state }) => state !== "blocked";
  const draw = async (/** @type {Overview} */ overview) => {
    const wasApplied = isApplied;
    const events = start && (await eventsSince(start.now_ms).catch(() => null))?.events;
    const isOver =
      wasApplied && overview === live.overview && !overview.busy && !overview.plan.steps.some(isOutstanding);
    /** @type {Progress[]} */
    const progress = (outlook?.steps ?? []).map((step) => {
      const result = events && resultOf(step, events);
      if (result) return result.failed ? "failed" : "done";
      if (overview.plan.steps.some((own) => own.text === step.text && own.state === "running")) return "running";
      if (!start && wasApplied && isVisible(step, overview)) return "done";
      return step.blocked ? "blocked" : isOver ? "not run" : "waiting";
    });
    const failed = events?.find((event) => event.failed && event.kind !== "transition");
    const done = progress.filter((state) => state === "done").length;
    const critical = overview.troubles.filter((problem) => problem.severity === "critical");
    const extra = outlook && !outlook.more ? unpredicted(outlook.steps, events ?? []) : [];
    let summary = notice(
      "busy",
      wasApplied ? "The cluster is working…" : "Applying…",
      progress.length > 0 && `${done} of ${count(progress.length, "step")} done`,
    );
    if (wasApplied && !isLive())
      summary = notice("ok", "Saved", "No cluster runs this file, so the steps are not carried out.");
    else if (isOver && failed) summary = notice("bad", "Applied, but an operation failed", failed.text);
    else if (isOver && done < progress.length)
      summary = notice(
        "warn",
        "Applied, but not as predicted",
        `${done} of ${count(progress.length, "predicted step")} ran.`,
      );
    else if (isOver && extra.length)
      summary = notice(
        "warn",
        "Applied, but not as predicted",
        `These steps ran too: ${extra.slice(0, 30).join(", ")}.`,
      );
    else if (isOver)
      summary = notice(critical.length ? "warn" : "ok", critical.length ? "Applied, and problems remain" : "Finished");
    if (!isRefused)
      update(
        report,
        h(
          "div",
          { class: "stack tight", role: "status" },
          summary,
          isOver && isLive() && critical.slice(0, 4).map((problem) => notice("bad", problem.text)),
        ),
        outlook && transitionGraph(outlook, progress),
      );
  };
  let isRefused = false;
  const redraw = watch(signal, draw);
  try {
    await apply();
  } catch (error) {
    isRefused = true;
    isUnanswered = error instanceof ApiError && error.status === 0;
    if (isUnanswered) return drawOutage();
    throw error;
  }
  live.overview = await get("overview").catch(() => live.overview);
  isApplied = true;
  await Promise.all([redraw(), refresh()]);
}
