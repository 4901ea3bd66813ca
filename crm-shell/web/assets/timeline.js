// Past events in lanes: transitions, each node, each resource.

import { get, isLive, session } from "./api.js";
import { div, h, show, span, update } from "./dom.js";
import { coalesced, watch } from "./live.js";
import { activity, DAY, downtime, ticks } from "./periods.js";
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
/** @type {[label: string, ms: number][]} */
const PRESETS = [
  ["15 min", DAY / 96],
  ["1 hour", DAY / 24],
  ["1 day", DAY],
  ["1 week", 7 * DAY],
];

/** @type {Record<string, [import("./widgets.js").Tone, import("./widgets.js").Icon]>} */
const OPERATIONS = { start: ["ok", "play"], stop: ["off", "stop"], promote: ["ok", "star"], demote: ["off", "down"] };

/** Asks for a period. @param {[number, number]} current @param {(period: [number, number]) => void} chosen */
function askPeriod(current, chosen) {
  const { body, footer, close } = dialog("Period");
  const [from, to] = current.map((ms) =>
    h("input", { type: "datetime-local", step: 1, value: new Date(ms).toLocaleString("sv").replace(" ", "T") }),
  );
  const problem = div("");
  const submit = () => {
    const [start, end] = [from, to].map(({ value }) => new Date(value).getTime());
    if (!(start < end)) return show(problem, failure("Enter two times, the earlier one first."));
    close();
    chosen([start, end]);
  };
  show(
    body,
    div("columns two", h("label", { class: "field" }, "From", from), h("label", { class: "field" }, "To", to)),
    problem,
  );
  show(footer, button("Cancel", close), button("Show", submit, { class: "primary" }));
}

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

/** @type {import("./main.js").Page} */
export function timelinePage(root, signal, [transition]) {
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
  /** Without a zoom, the length of a period that ends now; 0 fits all events. */
  let recent = 0;
  /** @type {StandbyPeriod[]} */
  let standbys = [];
  let [filter, revision] = ["", ""];

  /** @returns {[number, number]} */
  function period() {
    const first = data.events[0]?.time_ms ?? data.now_ms - 60_000;
    const last = isLive() ? data.now_ms : (data.events.at(-1)?.time_ms ?? data.now_ms);
    const margin = (recent || Math.max(last - first, 1000)) * 0.03;
    return zoom ?? [recent ? last - recent : first - margin, last + margin];
  }

  const load = coalesced(async () => {
    try {
      // Only a history that is too long for one answer is fetched by period.
      const isPartial = zoom && data.truncated;
      data = await get(isPartial ? `events?until_ms=${Math.max(1, Math.ceil(period()[1]))}` : "events");
      data.truncated ||= Boolean(isPartial);
      if (isLive() && revision !== overview.revision)
        [revision, standbys] = [overview.revision, await get("standby-periods")];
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
    const isNarrow = innerWidth < 760;
    // Events within one such part of the width share a marker.
    const slotCount = isNarrow ? 15 : 48;
    const visible = data.events.filter((event) => event.time_ms >= from && event.time_ms <= to);
    /** @param {string} name @param {import("./widgets.js").Icon} symbol @param {ClusterEvent[]} events @param {ReturnType<typeof activity>} periods @param {ReturnType<typeof downtime>} absences */
    const lane = (name, symbol, events, periods = [], absences = []) => {
      /** @type {Map<number, ClusterEvent[]>} */
      const slots = new Map();
      for (const event of events.filter((own) => own.time_ms >= from && own.time_ms <= to)) {
        const slot = Math.round((percent(event.time_ms) * slotCount) / 100);
        slots.set(slot, [...(slots.get(slot) ?? []), event]);
      }
      const markers = [...slots].map(([slot, own]) => {
        const has = (/** @type {string} */ kind) => own.some((event) => event.kind === kind);
        const last = own.findLast(
          (event) => event.kind === "operation" && Object.hasOwn(OPERATIONS, event.action ?? ""),
        );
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
                  : (OPERATIONS[last?.action ?? ""] ?? ["ok", "ok"]);
        const label = own
          .slice(0, 6)
          .map((event) => event.text)
          .join("\n");
        return button(icon(mark), () => openEvents(own), {
          class: `marker ${tone}`,
          style: `left:${(100 * slot) / slotCount}%`,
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
      const gaps = absences
        .filter((own) => own.to > from && own.from < to)
        .map((own) => {
          const [left, right] = [percent(own.from), percent(Math.min(own.to, data.now_ms))];
          const style = `left:${left}%;width:${right - left}%`;
          return h("span", { class: `bar ${own.state}`, style, title: own.state }, own.state);
        });
      return div("lane", span("name", icon(symbol), name), div("track", bars, gaps, markers));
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
        .map((node) =>
          lane(
            node.name,
            "node",
            visible.filter((event) => event.node === node.name && !event.resource && !ofCluster(event)),
            [],
            downtime(node, data.events, standbys),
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
    const scale = ticks(from, to, isNarrow ? 4 : 9);
    const labels = scale.all.map(({ at, label }) => h("span", { style: `left:${percent(at)}%` }, label));
    const grid = `--step:${scale.step / (to - from)};--first:${(scale.first - from) / (to - from)}`;
    /** @param {[number, number] | null} exact @param {number} length */
    const choose = (exact, length = 0) => {
      [zoom, recent] = [exact, length];
      void load();
    };
    const presets = [...PRESETS, /** @type {const} */ (["All", 0])].map(([label, length]) =>
      button(label, () => choose(null, length), { "aria-pressed": String(!zoom && recent === length) }),
    );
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
      ]),
      div(
        "card",
        div(
          "card-head",
          h("input", { type: "search", placeholder: "Filter lanes…", "aria-label": "Filter lanes", oninput }),
          div(
            "actions",
            h("div", { class: "switch", role: "group", "aria-label": "Period" }, presets),
            button("Period…", () => askPeriod(period(), choose)),
          ),
          span(
            "muted",
            `${count(visible.length, "event")} in ${duration(to - from)}${data.truncated ? "; go earlier for older ones" : ""}`,
          ),
        ),
        h("div", { class: "lanes", style: grid }, div("lane axis", span(""), div("ticks", labels)), lanes),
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
  if (/^\d+$/.test(transition ?? "")) void showTransition(Number(transition));
}
