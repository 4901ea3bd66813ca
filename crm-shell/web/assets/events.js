// Past events: their table, the transition that each belongs to, and the dialog of a transition.

import { get, session } from "./api.js";
import { div, h, show, span } from "./dom.js";
import { effectTable, resultOf, transitionGraph } from "./preview.js";
import { badge, button, code, count, dialog, duration, eventText, failure, notice, table, time } from "./widgets.js";

/** How long after the end of an aborted transition the results of its operations are looked for. */
const LATE_RESULTS_MS = 600_000;

/** The kinds of events that can belong to a transition, each with the kind of cause through which it does. */
const THROUGH = new Map([
  ["operation", "transition"],
  ["output", "operation"],
  ["fencing", "fencing"],
]);

/** Sets `transition` in the events that a transition has led to. @param {ClusterEvent[]} events Oldest first. */
export function assignTransitions(events) {
  const byId = new Map(events.map((event) => [event.id, event]));
  let running = 0;
  for (const event of events) {
    if (event.kind === "transition" && event.transition) running = event.input ? event.transition : 0;
    if (!THROUGH.has(event.kind)) continue;
    const causes = event.causes?.flatMap((id) => byId.get(id) ?? []);
    // Releases 0.1 and 0.2 record no causes, and their transitions have no ID to refer to. Only the order is left then.
    if (!event.id || causes?.length === 0) event.transition ||= running;
    else
      event.transition ||=
        causes?.find((cause) => cause.code === "transition-begun" || cause.kind === THROUGH.get(event.kind))
          ?.transition ?? 0;
  }
  return events;
}

/** @param {number} number */
export async function showTransition(number) {
  const { body, footer, close } = dialog(`Transition ${number}`);
  show(footer, button("Close", close));
  try {
    /** @type {Transition} */
    const t = await get(`transitions/${number}`);
    /** @param {number} late @returns {Promise<Events>} */
    const read = (late) => get(`events?since_ms=${t.begun_ms}${t.ended_ms ? `&until_ms=${t.ended_ms + late}` : ""}`);
    const { events: all } = await read(LATE_RESULTS_MS).then((answer) => (answer.truncated ? read(0) : answer));
    // A fencing that was already under way also completes the step of this transition.
    const events = assignTransitions(all).filter(
      (e) => e.transition === number || (e.kind === "fencing" && e.time_ms <= (t.ended_ms ?? Infinity)),
    );
    const progress = t.outlook?.steps
      .map((step) => resultOf(step, events))
      .map((result) => (!result ? "not run" : result.failed ? "failed" : "done"));
    show(
      body,
      notice(t.failed ? "bad" : t.end ? "ok" : "busy", t.end || "Still running", [
        "Planned by ",
        t.node,
        " at ",
        time(t.begun_ms / 1000),
        t.ended_ms ? `; took ${duration(t.ended_ms - t.begun_ms)}.` : ".",
      ]),
      t.outlook
        ? [t.outlook.effects.length > 0 && effectTable(t.outlook.effects), transitionGraph(t.outlook, progress)]
        : notice(
            "info",
            "The reasons are not available here",
            t.note,
            session.source === "daemon" &&
              /^[\w.-]+$/.test(t.node) &&
              h(
                "a",
                { class: "button", href: `${location.protocol}//${t.node}:${location.port}/#/timeline/${number}` },
                `Open on ${t.node}`,
              ),
          ),
      t.actions.length > 0 &&
        h("details", { open: !t.outlook?.steps.length }, h("summary", {}, "All actions"), code(t.actions.join("\n"))),
    );
  } catch (error) {
    show(body, failure(error));
  }
}

/** @param {ClusterEvent[]} events */
export function eventTable(events) {
  const rows = events
    .slice(-100)
    .reverse()
    .map((e) => [
      time(e.time_ms / 1000),
      e.failed ? badge("bad", e.kind) : span("tag", e.kind),
      e.code === "output" && e.detail?.includes("\n")
        ? h("details", {}, h("summary", {}, e.text), code(e.detail))
        : eventText(e),
      div("actions", e.transition > 0 && button(`Transition ${e.transition}`, () => showTransition(e.transition))),
    ]);
  return table(["Time", "Kind", "Event", ""], rows, "No events in this period.");
}

/** @param {ClusterEvent[]} events */
export function openEvents(events) {
  const numbers = new Set(events.map((event) => event.transition));
  const hasOutput = events.some((event) => event.code === "output");
  if (numbers.size === 1 && !numbers.has(0) && !hasOutput) return showTransition(events[0].transition);
  show(dialog(count(events.length, "event")).body, div("boxed", eventTable(events)));
}
