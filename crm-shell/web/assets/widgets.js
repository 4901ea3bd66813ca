// The building blocks of all pages. Every state has an icon and a word as well as a color.

import { ApiError } from "./api.js";
import { div, h, show, span, svg } from "./dom.js";

/** @typedef {import("./dom.js").Child} Child */
/** @typedef {import("./dom.js").Props} Props */
/** @typedef {"ok" | "warn" | "bad" | "info" | "off" | "busy"} Tone */

const CIRCLE = "M21 12a9 9 0 1 1-18 0a9 9 0 1 1 18 0";
const ICONS = {
  ok: `${CIRCLE}M8 12.5l3 3 5-6`,
  warn: "M12 3.5 22 20H2zM12 10v4M12 17v.1",
  bad: "M8 3h8l5 5v8l-5 5H8l-5-5V8zM9 9l6 6M15 9l-6 6",
  info: `${CIRCLE}M12 11v5M12 8v.1`,
  off: `${CIRCLE}M8 12h8`,
  busy: "M21 12a9 9 0 1 1-9-9",
  clock: `${CIRCLE}M12 7v5l3 2`,
  overview: "M4 4h7v9H4zM15 4h5v5h-5zM15 13h5v7h-5zM4 17h7v3H4z",
  resource: "M12 3l8 4.5v9L12 21l-8-4.5v-9zM4 7.5l8 4.5 8-4.5M12 12v9",
  node: "M3 4h18v7H3zM3 13h18v7H3zM7 7.5v.1M7 16.5v.1",
  group: "M12 3l9 5-9 5-9-5zM3 12l9 5 9-5M3 16l9 5 9-5",
  clone: "M9 9h11v11H9zM5 15H4V4h11v1",
  settings: "M4 6h16M4 12h16M4 18h16M9 4v4M16 10v4M8 16v4",
  flask: "M9 3h6M10 3v6L4 20h16L14 9V3M7 15h10",
  shield: "M12 3l8 3v6c0 5-4 8-8 9c-4-1-8-4-8-9V6zM8.5 12l2.5 2.5 4.5-5",
  timeline: "M3 6h8M8 12h10M13 18h8",
  balance: "M12 3v7M5 20v-5h14v5M12 10v10",
  disk: "M4 6c0-4 16-4 16 0s-16 4-16 0v12c0 4 16 4 16 0V6M4 12c0 4 16 4 16 0",
  globe: `${CIRCLE}M3 12h18M12 3c-5 5-5 13 0 18c5-5 5-13 0-18`,
  key: "M12 15a4 4 0 1 1-8 0a4 4 0 1 1 8 0M11 12l9-8M17 7l3 3",
  star: "M12 3l2.7 6 6.3.6-4.8 4.3 1.4 6.4L12 17l-5.6 3.3 1.4-6.4L3 9.6 9.3 9z",
  theme: "M20 14A8.5 8.5 0 1 1 10 4a7 7 0 0 0 10 10",
  exit: "M10 4H4v16h6M15 8l4 4-4 4M9 12h10",
  menu: "M4 6h16M4 12h16M4 18h16",
  plus: "M12 5v14M5 12h14",
  close: "M6 6l12 12M18 6 6 18",
  play: "M7 4l13 8-13 8z",
  stop: "M6 6h12v12H6z",
  swap: "M4 8h15M15 4l4 4-4 4M20 16H5M9 12l-4 4 4 4",
  down: "M12 4v16M6 14l6 6 6-6",
  restart: "M20 12a8 8 0 1 1-3-6.200M20 3v5h-5",
  arrow: "M4 12h16M14 6l6 6-6 6",
  bolt: "M13 2 4 14h7l-1 8 9-12h-7z",
  power: "M12 3v8M7 6a8 8 0 1 0 10 0",
  plug: "M9 3v5M15 3v5M6 8h12v3a6 6 0 0 1-12 0zM12 17v4",
  download: "M12 4v11M7 10l5 5 5-5M4 20h16",
  edit: "M4 20l1-5L16 4l4 4L9 19zM14 6l4 4",
};
/** @typedef {keyof typeof ICONS} Icon */

/** @param {Icon} name */
export const icon = (name) =>
  svg("svg", { class: `icon i-${name}`, viewBox: "0 0 24 24", "aria-hidden": "true" }, svg("path", { d: ICONS[name] }));

/** @param {Tone} tone @param {string} text @param {Icon} symbol */
export const badge = (tone, text, symbol = tone) => span(`badge ${tone}`, icon(symbol), text);

/** @param {Child} label @param {(event: MouseEvent) => unknown} onclick @param {Props} props */
export const button = (label, onclick, props = {}) => h("button", { type: "button", onclick, ...props }, label);

/** The address of a page. @param {string[]} parts */
export const path = (...parts) => `#/${parts.map(encodeURIComponent).join("/")}`;
/** A link that looks like a button. @param {Child} label @param {string[]} parts */
export const go = (label, ...parts) => h("a", { class: "button", href: path(...parts) }, label);
/** @param {string} name */
export const nodeLink = (name) => h("a", { class: "host", href: path("nodes", name) }, name);
/** @param {string} name */
export const resourceLink = (name) => h("a", { href: path("resources", name.replace(/:\d+$/, "")) }, name);

/** @param {Child} title @param {Child} about @param {Child[]} actions */
export const heading = (title, about, ...actions) =>
  div("heading", div("", h("h1", {}, title), h("p", {}, about)), div("actions", ...actions));

/** @param {Child} title @param {Child} body @param {Child[]} actions */
export const card = (title, body, ...actions) =>
  h("section", { class: "card" }, div("card-head", h("h2", {}, title), div("actions", ...actions)), body);

/** @param {Icon} name @param {string} title @param {Child} text @param {Child[]} actions */
export const empty = (name, title, text, ...actions) =>
  div("empty", icon(name), h("strong", {}, title), h("p", {}, text), div("actions", ...actions));

/** @param {Tone} tone @param {Child} title @param {Child} [detail] @param {Child[]} actions */
export const notice = (tone, title, detail, ...actions) =>
  div(
    `notice ${tone}`,
    icon(tone),
    div("notice-text", h("strong", {}, title), detail && div("", detail)),
    div("actions", ...actions),
  );

/** @param {string} text */
export const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1);
/** @param {number} n @param {string} noun */
export const count = (n, noun) => `${n.toLocaleString("en")} ${noun}${n === 1 ? "" : "s"}`;
/** @param {string} text */
export const code = (text) => h("pre", { tabindex: 0 }, text);
export const loading = () => h("div", { class: "empty", role: "status" }, icon("busy"), "Loading…");

/** A region that scrolls, also by keyboard. @param {string} name @param {Child[]} children */
export const scroller = (name, ...children) => h("div", { class: `scroll ${name}`, tabindex: 0 }, ...children);

/** @param {string[]} columns @param {Child[][]} rows @param {string} none */
export function table(columns, rows, none = "None.") {
  if (!rows.length) return h("p", { class: "pad muted" }, none);
  const head = h(
    "tr",
    {},
    columns.map((name) => h("th", { scope: "col" }, name || span("hidden-label", "Actions"))),
  );
  const body = rows.map((cells) =>
    h(
      "tr",
      {},
      cells.map((cell) => h("td", {}, cell)),
    ),
  );
  return scroller("", h("table", {}, h("thead", {}, head), h("tbody", {}, body)));
}

/** @param {Message[]} list */
export const messages = (list) =>
  list.map((m) => {
    const tone = /** @type {const} */ ({ error: "bad", warning: "warn", info: "info" })[m.severity];
    return notice(tone, `${m.line ? `Line ${m.line}, column ${m.column}: ` : ""}${m.message}`, m.help);
  });

/** @param {unknown} error */
export function failure(error) {
  const text = error instanceof Error ? error.message : String(error);
  const known = error instanceof ApiError ? error : null;
  const title = { 403: "Not permitted", 404: "Not found", 409: "The cluster has changed" }[known?.status ?? 0];
  const others = known?.messages.filter((m) => m.message !== text) ?? [];
  const help = known?.messages.find((m) => m.message === text)?.help;
  return h(
    "div",
    { class: "stack", role: "alert" },
    messages(others),
    title ? notice("bad", title, text) : notice("bad", text, help),
  );
}

/** @param {number} ms */
export function duration(ms) {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (ms < 10_000) return `${Number((ms / 1000).toFixed(1))} s`;
  if (ms < 120_000) return `${Math.round(ms / 1000)} s`;
  if (ms < 7_200_000) return `${Math.round(ms / 60_000)} min`;
  return ms < 172_800_000 ? `${Math.round(ms / 3_600_000)} h` : `${Math.round(ms / 86_400_000)} days`;
}

/** The local time, with the date unless it is today. @param {number | null} seconds */
export function time(seconds) {
  if (!seconds) return "–";
  const date = new Date(seconds * 1000);
  const day = date.toDateString() === new Date().toDateString() ? "" : `${date.toLocaleDateString("sv")} `;
  return h("time", { datetime: date.toISOString() }, day + date.toLocaleTimeString("sv"));
}

/** Opens a modal dialog. @param {string} title */
export function dialog(title) {
  const [body, footer] = [div("dialog-body stack", loading()), div("dialog-foot")];
  const element = h("dialog", { "aria-label": title });
  const closed = new AbortController();
  const close = () => element.close();
  show(
    element,
    div("card-head", h("h2", {}, title), button(icon("close"), close, { class: "quiet", "aria-label": "Dismiss" })),
    body,
    footer,
  );
  element.addEventListener("close", () => {
    closed.abort();
    element.remove();
  });
  addEventListener("hashchange", close, { signal: closed.signal });
  document.body.append(element);
  element.showModal();
  return { body, footer, close, signal: closed.signal };
}

/** A table with a search field and pages. Its state lives in `view`.
 * @template T
 * @param {{ filter: string, limit: number }} view
 * @param {() => void} redraw
 * @param {T[]} items
 * @param {(item: T) => string} text
 * @param {(items: T[]) => Child} draw
 */
export function searchable(view, redraw, items, text, draw) {
  const found = items.filter((item) => text(item).toLowerCase().includes(view.filter.toLowerCase()));
  const oninput = (/** @type {{ target: HTMLInputElement }} */ event) => {
    view.filter = event.target.value;
    redraw();
  };
  const more = () => {
    view.limit *= 4;
    redraw();
  };
  return div(
    "card",
    div(
      "card-head",
      h("input", { type: "search", placeholder: "Filter…", "aria-label": "Filter", oninput }),
      span("muted", `${found.length} of ${items.length}`),
    ),
    draw(found.slice(0, view.limit)),
    found.length > view.limit && div("pad", button(`Show more (${found.length - view.limit} left)`, more)),
  );
}

/** The lines of two texts in order, by their longest common subsequence. @param {string[]} before @param {string[]} after */
function diffLines(before, after) {
  const [a, b] = [before, after].map((lines) => lines.map((line) => line.replace(/ \\$/, "")));
  const common = Array.from({ length: a.length + 1 }, () => new Uint32Array(b.length + 1));
  for (let i = a.length - 1; i >= 0; i--)
    for (let j = b.length - 1; j >= 0; j--)
      common[i][j] = a[i] === b[j] ? common[i + 1][j + 1] + 1 : Math.max(common[i + 1][j], common[i][j + 1]);
  const lines = [];
  for (let [i, j] = [0, 0]; i < a.length || j < b.length;) {
    if (a[i] === b[j]) {
      lines.push(div("", `  ${after[j++]}`));
      i++;
    } else if (j === b.length || (i < a.length && common[i + 1][j] >= common[i][j + 1]))
      lines.push(div("removed", `- ${before[i++]}`));
    else lines.push(div("added", `+ ${after[j++]}`));
  }
  return lines;
}

/** @param {Change[]} changes */
export function diff(changes) {
  return changes.map((change) => {
    const lines = diffLines(change.before?.split("\n") ?? [], change.after?.split("\n") ?? []);
    return div(
      "diff",
      div("diff-head", `${sentence(change.change)}: ${change.kind} `, h("b", {}, change.title)),
      change.secrets.length > 0 && div("diff-head", `The masked value of ${change.secrets.join(", ")} changes.`),
      scroller("mono", lines),
    );
  });
}

/** @param {NodeRow} node @returns {Tone} */
export function nodeTone(node) {
  if (/unclean/i.test(node.state)) return "bad";
  if (/offline/i.test(node.state)) return "off";
  return node.available && node.state === "online" ? "ok" : "warn";
}
/** @param {NodeRow} node */
export const nodeBadge = (node) => badge(nodeTone(node), sentence(node.state.toLowerCase()));

/** @param {ResourceRow} row @returns {Tone} */
export function resourceTone(row) {
  if (row.state.endsWith("ing")) return "busy";
  if (row.trouble || row.state === "UNCLEAN") return "bad";
  if (row.state === "Stopped") return "off";
  return row.state.includes(" of ") && !isSpread(row) ? "warn" : "ok";
}

/** A clone need not run on every node; if an instance is missing, that is reported as a problem. @param {ResourceRow} row */
const isSpread = ({ kind, instances }) =>
  kind.endsWith("clone") && instances?.every(({ state }) => /^(started|(un)?promoted)$/.test(state));

/** @param {ResourceRow} row */
export function resourceBadge(row) {
  const isPartial = row.state.includes(" of ") && isSpread(row);
  const state = isPartial ? count(row.instances?.length ?? 0, "instance") : sentence(row.state.toLowerCase());
  return badge(resourceTone(row), row.trouble && row.state === "Started" ? "Degraded" : state);
}

/** The daemon calls a transition complete even if some of its actions could not run.
 * @param {{ failed?: boolean, text: string }} event
 */
export const eventText = ({ failed, text }) =>
  failed ? text.replace(/^(transition \d+) is complete$/, "$1 ended, but not all its actions ran") : text;

/** @param {Problem} problem @returns {Tone} */
export const problemTone = (problem) =>
  /** @type {const} */ ({ critical: "bad", warning: "warn", notice: "info" })[problem.severity];

/** @param {Operation[]} operations @param {"node" | "resource"} known The column that all rows share. */
export function operationTable(operations, known) {
  const rows = operations
    .slice(0, 200)
    .map((op) => [
      time(op.time),
      resourceLink(op.resource),
      ...(known === "node" ? [] : [nodeLink(op.node)]),
      op.interval_ms
        ? `${op.operation} every ${duration(op.interval_ms)}`
        : op.operation === "monitor"
          ? "probe"
          : op.operation,
      [
        badge(op.failed ? "bad" : op.status === -1 ? "busy" : op.exit_code === 7 ? "off" : "ok", op.result),
        op.reason && div("muted", op.reason),
      ],
      op.run_ms === null ? "–" : duration(op.run_ms),
    ]);
  const columns = ["Time", "Resource", ...(known === "node" ? [] : ["Node"]), "Operation", "Result", "Took"];
  return div(
    "",
    table(columns, rows, "No operation is recorded."),
    operations.length > 200 && div("pad muted", `The newest 200 of ${operations.length}.`),
  );
}
