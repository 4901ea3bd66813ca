// Services in rows and nodes in columns, for clusters that are too large for a card per node.

import { div, h, span } from "./dom.js";
import { look, presences, summarize } from "./instances.js";
import { icon, nodeTone, path, resourceBadge, resourceLink, scroller, searchable } from "./widgets.js";

/** @typedef {{ row: ResourceRow, members: ResourceRow[] }} Family */

/** The most columns, and how many have room for words. */
const [COLUMNS, WIDE] = [64, 6];

/** Members first; if there are too many remote nodes, those that are unavailable. @param {NodeRow[]} hosts */
function columnsOf(hosts) {
  const rank = (/** @type {NodeRow} */ node) =>
    node.remote ? 1 + Number(hosts.length > COLUMNS && node.available) : 0;
  return hosts.toSorted((a, b) => rank(a) - rank(b)).slice(0, COLUMNS);
}

/** @param {NodeRow} node @param {number} load */
const columnHead = (node, load) =>
  h(
    "th",
    { scope: "col", class: nodeTone(node), title: `${node.name}: ${node.state}` },
    h("a", { href: path("nodes", node.name) }, node.name, node.coordinator && " (DC)"),
    span("link", icon(nodeTone(node)), span("word", node.state.toLowerCase())),
    h("small", {}, load),
  );

/** Runs of empty cells are merged, which keeps a table of thousands of cells fast.
 * @param {ResourceRow} row @param {Map<string, number>} positions
 */
function matrixRow(row, positions) {
  const all = row.kind === "group" ? [] : presences(row);
  const used = [...new Set(all.map((own) => own.node))].filter((node) => positions.has(node));
  /** @type {HTMLElement[]} */
  const cells = [];
  let next = 0;
  const skipTo = (/** @type {number} */ at) => {
    const width = positions.size <= WIDE ? 1 : at - next;
    for (; next < at; next += width) cells.push(h("td", { colspan: width, style: `--span:${width}` }));
  };
  for (const node of used.sort((a, b) => Number(positions.get(a)) - Number(positions.get(b)))) {
    const at = Number(positions.get(node));
    const { state, text } = summarize(all.filter((own) => own.node === node));
    const [tone, symbol] = look(state);
    skipTo(at);
    cells.push(
      h("td", { class: `cell ${tone}`, title: `${row.name} on ${node}: ${text}` }, icon(symbol), span("word", text)),
    );
    next = at + 1;
  }
  skipTo(positions.size);
  const elsewhere = all.filter((own) => !positions.has(own.node)).map((own) => own.node);
  return h(
    "tr",
    {},
    h(
      "th",
      { scope: "row", class: row.depth ? "member" : null },
      div(
        "",
        resourceLink(row.name),
        (row.trouble || !row.places.length) && resourceBadge(row),
        elsewhere.length > 0 &&
          span("muted", `on ${elsewhere[0]}`, elsewhere.length > 1 && ` and ${elsewhere.length - 1} more`),
      ),
    ),
    cells,
  );
}

/**
 * @param {{ filter: string, limit: number }} view
 * @param {() => void} redraw
 * @param {NodeRow[]} hosts
 * @param {Family[]} families
 */
export function matrix(view, redraw, hosts, families) {
  const columns = columnsOf(hosts);
  const positions = new Map(columns.map((node, at) => [node.name, at]));
  /** @type {Map<string, number>} */
  const loads = new Map();
  for (const { row, members } of families)
    for (const { node } of (members.length ? members : [row]).flatMap(presences))
      loads.set(node, (loads.get(node) ?? 0) + 1);
  const text = (/** @type {Family} */ { row, members }) =>
    [row, ...members]
      .flatMap((own) => [own.name, own.state, ...presences(own).flatMap((p) => [p.node, p.state])])
      .join(" ");
  const isWide = columns.length <= WIDE;
  const draw = (/** @type {Family[]} */ shown) => [
    scroller(
      `matrix ${isWide ? "wide" : "narrow"}`,
      h(
        "table",
        { "aria-label": "Services and nodes", style: `--columns:${columns.length}` },
        h(
          "thead",
          {},
          h(
            "tr",
            {},
            h("th", { scope: "col" }, "Service"),
            columns.map((node) => columnHead(node, loads.get(node.name) ?? 0)),
          ),
        ),
        h(
          "tbody",
          {},
          shown.flatMap(({ row, members }) => [row, ...members].map((own) => matrixRow(own, positions))),
        ),
      ),
    ),
    div(
      "legend pad",
      ["started", "promoted", "partial", "failed", "unclean"].map((state) =>
        span(`link ${look(state)[0]}`, icon(look(state)[1]), state === "started" ? "started or unpromoted" : state),
      ),
      span("", "The number under a node counts its resources."),
      hosts.length > columns.length && span("", `${hosts.length - columns.length} remote nodes have no column.`),
    ),
  ];
  const troubledFirst = families.toSorted((a, b) => Number(b.row.trouble) - Number(a.row.trouble));
  return searchable(view, redraw, troubledFirst, text, draw);
}
