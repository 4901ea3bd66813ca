// Past events in lanes: transitions, each node, each resource.

import { get, isLive, session } from "./api.js";
import { div, h, show, span, update } from "./dom.js";
import { coalesced, watch } from "./live.js";
import { effectTable, resultOf, transitionGraph } from "./preview.js";
import {
  badge,
  button,
  card,
  code,
  count,
  dialog,
  duration,
  empty,
  eventText,
  failure,
  heading,
  icon,
  notice,
  table,
  time,
} from "./widgets.js";

const MAX_LANES = 60;
/** Events within one such part of the width share a marker. */
const SLOTS = 48;

/** @param {number} number */
async function showTransition(number) {
  const { body, footer, close } = dialog(`Transition ${number}`);
  show(footer, button("Close", close));
  try {
    /** @type {Transition} */
    const t = await get(`transitions/${number}`);
    /** @type {Events} */
    const { events } = await get(`events?since_ms=${t.begun_ms}${t.ended_ms ? `&until_ms=${t.ended_ms}` : ""}`);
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
        : notice("info", "The reasons are not available here", t.note),
      t.actions.length > 0 &&
        h("details", { open: !t.outlook?.steps.length }, h("summary", {}, "All actions"), code(t.actions.join("\n"))),
    );
  } catch (error) {
    show(body, failure(error));
  }
}

/** @param {ClusterEvent[]} events */
function eventTable(events) {
  const rows = events
    .slice(-100)
    .reverse()
    .map((e) => [
      time(e.time_ms / 1000),
      e.failed ? badge("bad", e.kind) : span("tag", e.kind),
      eventText(e),
      div("actions", e.transition > 0 && button(`Transition ${e.transition}`, () => showTransition(e.transition))),
    ]);
  return table(["Time", "Kind", "Event", ""], rows, "No events in this period.");
}

/** @param {ClusterEvent[]} events */
function openEvents(events) {
  const numbers = new Set(events.map((event) => event.transition));
  if (numbers.size === 1 && !numbers.has(0)) return showTransition(events[0].transition);
  show(dialog(count(events.length, "event")).body, div("boxed", eventTable(events)));
}

/** The periods in which a resource was active on a node. @param {ClusterEvent[]} own @param {ClusterEvent[]} all @param {ResourceRow | undefined} row */
function activity(own, all, row) {
  /** @type {{ node: string, from: number, to: number }[]} */
  const periods = [];
  const fenced = all.filter((event) => event.kind === "fencing" && !event.failed && event.action);
  const sorted = [...own, ...fenced].sort((a, b) => a.time_ms - b.time_ms);
  for (const { node = "", time_ms, action = "", exit_code, kind, failed } of sorted) {
    // OCF: 0 is success, 7 is "not running", and 8 is "promoted".
    const ends = kind === "fencing" || exit_code === 7 || (action === "stop" && !failed);
    const runs = ["start", "monitor", "migrate_from"].includes(action) && (exit_code === 0 || exit_code === 8);
    const open = periods.find((period) => period.node === node && period.to === Infinity);
    if (open && ends) open.to = time_ms;
    else if (!open && !failed && runs) periods.push({ node, from: time_ms, to: Infinity });
  }
  const earlier = row?.places.filter((place) => !periods.some((period) => period.node === place.node)) ?? [];
  return [...periods, ...earlier.map((place) => ({ node: place.node, from: (place.since ?? 0) * 1000, to: Infinity }))];
}

/** @type {import("./main.js").Page} */
export function timelinePage(root, signal) {
  const head = (/** @type {import("./dom.js").Child} */ actions) =>
    heading("Timeline", "What happened, and why. Click a marker to open it; drag across the lanes to zoom.", actions);
  if (session.source === "file")
    return show(
      root,
      head(null),
      div("card", empty("timeline", "A CIB file has no history", "Open a report instead: crm web --report FILE")),
    );
  /** @type {Events} */
  let data = { now_ms: 0, truncated: false, events: [] };
  /** @type {Overview} */
  let overview;
  /** The period shown; null fits all events. @type {[number, number] | null} */
  let zoom = null;
  let filter = "";

  /** @returns {[number, number]} */
  function period() {
    const first = data.events[0]?.time_ms ?? data.now_ms - 60_000;
    const last = isLive() ? data.now_ms : (data.events.at(-1)?.time_ms ?? data.now_ms);
    const margin = Math.max(last - first, 1000) * 0.03;
    return zoom ?? [first - margin, last + margin];
  }

  const load = coalesced(async () => {
    try {
      // Only a history that is too long for one answer is fetched by period.
      const isPartial = zoom && data.truncated;
      data = await get(isPartial ? `events?until_ms=${Math.max(1, Math.ceil(period()[1]))}` : "events");
      data.truncated ||= Boolean(isPartial);
      // An event belongs to the transition that was running at its time.
      let running = 0;
      for (const event of data.events) {
        if (event.kind === "transition") running = event.input ? event.transition : 0;
        else if (event.kind === "operation" || event.kind === "fencing") event.transition ||= running;
      }
      draw();
    } catch (error) {
      if (!data.now_ms) show(root, head(null), failure(error));
    }
  });

  /** Shows a part of the current width; 0 is its left edge and 1 its right. @param {number} left @param {number} right */
  function view(left, right) {
    const [from, to] = period();
    if ((to - from) * (right - left) >= 20) zoom = [from + (to - from) * left, from + (to - from) * right];
    draw();
    if (data.truncated) void load();
  }

  function draw() {
    const [from, to] = period();
    const percent = (/** @type {number} */ ms) => Math.min(100, Math.max(0, (100 * (ms - from)) / (to - from)));
    const visible = data.events.filter((event) => event.time_ms >= from && event.time_ms <= to);
    /** @param {string} name @param {import("./widgets.js").Icon} symbol @param {ClusterEvent[]} events @param {ReturnType<typeof activity>} periods */
    const lane = (name, symbol, events, periods = []) => {
      /** @type {Map<number, ClusterEvent[]>} */
      const slots = new Map();
      for (const event of events.filter((own) => own.time_ms >= from && own.time_ms <= to)) {
        const slot = Math.round((percent(event.time_ms) * SLOTS) / 100);
        slots.set(slot, [...(slots.get(slot) ?? []), event]);
      }
      const markers = [...slots].map(([slot, own]) => {
        const has = (/** @type {string} */ kind) => own.some((event) => event.kind === kind);
        /** @type {[string, import("./widgets.js").Icon]} */
        const [tone, mark] = has("fencing")
          ? ["bad", "bolt"]
          : own.some((e) => e.failed)
            ? ["bad", "close"]
            : has("membership") || has("quorum")
              ? ["warn", "node"]
              : has("transition")
                ? ["info", "arrow"]
                : has("commit")
                  ? ["off", "edit"]
                  : ["ok", "ok"];
        const label = own
          .slice(0, 6)
          .map((event) => event.text)
          .join("\n");
        return button(icon(mark), () => openEvents(own), {
          class: `marker ${tone}`,
          style: `left:${(100 * slot) / SLOTS}%`,
          title: label,
          "aria-label": label,
        });
      });
      const hosts = [...new Set(periods.map((own) => own.node))].sort();
      const overlaps = periods.some((a) => periods.some((b) => a !== b && a.from < b.to && b.from < a.to));
      const bars = periods
        .filter((own) => own.to > from && own.from < to)
        .map((own) => {
          const [left, right] = [percent(own.from), percent(Math.min(own.to, data.now_ms))];
          const share = overlaps
            ? `top:${7 + (24 * hosts.indexOf(own.node)) / hosts.length}px;height:${24 / hosts.length - 0.5}px;font-size:9px;line-height:11px`
            : "";
          return h(
            "span",
            {
              class: `bar n${overview.nodes.findIndex((n) => n.name === own.node) % 6}`,
              style: `left:${left}%;width:${right - left}%;${share}`,
              title: `on ${own.node}`,
            },
            (!overlaps || hosts.length === 2) && own.node,
          );
        });
      return div("lane", span("name", icon(symbol), name), div("track", bars, markers));
    };
    const matches = (/** @type {string} */ name) => name.toLowerCase().includes(filter);
    const idOf = (/** @type {ClusterEvent} */ event) => event.resource?.replace(/:\d+$/, "") ?? "";
    const resources = [
      ...new Set([
        ...overview.resources.filter((row) => row.kind.includes(":")).map((row) => row.name),
        ...data.events.map(idOf),
      ]),
    ].filter((name) => name && (matches(name) || matches(overview.inside[name] ?? name)));
    const ofCluster = (/** @type {ClusterEvent} */ event) => ["transition", "commit", "quorum"].includes(event.kind);
    const lanes = [
      lane(
        "Transitions",
        "arrow",
        visible.filter((event) => event.kind === "transition" && event.input),
      ),
      lane(
        "Commits, quorum",
        "edit",
        visible.filter((event) => ofCluster(event) && event.kind !== "transition"),
      ),
      ...overview.nodes
        .filter((node) => matches(node.name))
        .map(({ name }) =>
          lane(
            name,
            "node",
            visible.filter((event) => event.node === name && !event.resource && !ofCluster(event)),
          ),
        ),
      ...resources.slice(0, MAX_LANES).map((name) => {
        const own = data.events.filter((event) => idOf(event) === name);
        return lane(
          overview.inside[name] ? `${overview.inside[name]} (${name})` : name,
          "resource",
          own,
          activity(
            own,
            data.events,
            overview.resources.find((row) => row.name === name),
          ),
        );
      }),
    ];
    const ticks = [0, 1, 2, 3, 4]
      .map((at) => from + ((to - from) * at) / 4)
      .map((ms) => span("", time(ms / 1000), to - from < 8000 && `.${String(Math.floor(ms % 1000)).padStart(3, "0")}`));
    const fit = () => {
      zoom = null;
      void load();
    };
    const oninput = (/** @type {{ target: HTMLInputElement }} */ event) => {
      filter = event.target.value.toLowerCase();
      draw();
    };
    update(
      root,
      head([
        button("Earlier", () => view(-0.5, 0.5)),
        button("Later", () => view(0.5, 1.5)),
        button("Zoom in", () => view(0.25, 0.75)),
        button("Zoom out", () => view(-0.5, 1.5)),
        button("Fit all", fit),
      ]),
      div(
        "card",
        div(
          "card-head",
          h("input", { type: "search", placeholder: "Filter lanes…", "aria-label": "Filter lanes", oninput }),
          span(
            "muted",
            `${count(visible.length, "event")} in ${duration(to - from)}${data.truncated ? "; go earlier for older ones" : ""}`,
          ),
        ),
        div("scroll", div("lanes", div("lane axis", span(""), div("scale", ticks)), lanes)),
        resources.length > MAX_LANES &&
          div("pad muted", `${resources.length - MAX_LANES} more resources; filter to see them.`),
      ),
      card("Events in this period", eventTable(visible.filter((event) => event.failed || event.action !== "monitor"))),
    );
  }

  root.addEventListener("pointerdown", (down) => {
    const track = down.target instanceof Element && !down.target.closest("button") && down.target.closest(".track");
    if (!track || down.pointerType === "touch") return;
    const { left, width } = track.getBoundingClientRect();
    const range = (/** @type {PointerEvent} */ event) =>
      [down.clientX, event.clientX].map((x) => Math.min(1, Math.max(0, (x - left) / width))).sort((a, b) => a - b);
    const drag = new AbortController();
    const highlight = (/** @type {number[]} */ [a, b]) => (root.style.cssText = `--from:${100 * a}%;--to:${100 * b}%`);
    addEventListener("pointermove", (event) => highlight(range(event)), drag);
    addEventListener(
      "pointerup",
      (event) => {
        const [a, b] = range(event);
        drag.abort();
        highlight([0, 0]);
        if (b - a > 0.01) view(a, b);
      },
      drag,
    );
  });
  watch(signal, (current) => ((overview = current), load()));
}
