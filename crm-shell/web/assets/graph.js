// Draws a directed graph in columns, from left to right.

import { div, svg } from "./dom.js";
import { scroller } from "./widgets.js";

/** @typedef {{ from: number, to: number, kind?: string, label?: string }} Edge */

const [HEIGHT, GAP_Y] = [58, 16];

/** The width that a box needs for its longest line; beyond the limit, that wraps. @param {HTMLElement} box */
const widthOf = (box) =>
  Math.min(330, Math.max(130, ...Array.from(box.children, (line) => 26 + 8.6 * (line.textContent?.length ?? 0))));

/** The column of each vertex: the length of the longest path to it. Edges that close a cycle are ignored.
 * @param {number[][]} inputs
 */
function columns(inputs) {
  /** @type {number[]} */
  const depths = [];
  /** @param {number} vertex @returns {number} */
  const depth = (vertex) => {
    if (depths[vertex] === undefined) {
      depths[vertex] = -1;
      depths[vertex] = Math.max(-1, ...inputs[vertex].map(depth)) + 1;
    }
    return depths[vertex];
  };
  return inputs.map((_, vertex) => depth(vertex));
}

/** The edges of a dependency graph without those that a longer path implies. @param {number[][]} inputs @returns {Edge[]} */
export function essentialEdges(inputs) {
  return inputs.flatMap((own, to) => {
    const implied = new Set(own.flatMap((input) => inputs[input]));
    for (const vertex of implied) inputs[vertex].forEach((input) => implied.add(input));
    return own.filter((from) => !implied.has(from)).map((from) => ({ from, to }));
  });
}

/** @param {HTMLElement[]} boxes @param {Edge[]} edges @param {number} gap The distance between columns. */
export function graph(boxes, edges, gap = 26) {
  const inputs = boxes.map((_, to) => edges.filter((edge) => edge.to === to).map((edge) => edge.from));
  const column = columns(inputs);
  // A vertex without inputs stands next to the first one that it leads to.
  inputs.forEach((own, vertex) => {
    const next = edges.filter((edge) => edge.from === vertex).map((edge) => column[edge.to]);
    if (!own.length && next.length) column[vertex] = Math.max(0, Math.min(...next) - 1);
  });
  /** @type {number[]} */
  const row = [];
  const taken = new Set();
  // A vertex takes the first free row from that of its topmost input, which keeps chains straight.
  for (const vertex of [...boxes.keys()].sort(
    (a, b) => column[a] - column[b] || Math.sign(inputs[b].length) - Math.sign(inputs[a].length),
  )) {
    let at = inputs[vertex].length ? Math.min(...inputs[vertex].map((input) => row[input] ?? 0)) : 0;
    while (taken.has(`${column[vertex]} ${at}`)) at += 1;
    taken.add(`${column[vertex]} ${at}`);
    row[vertex] = at;
  }
  const widths = Array.from({ length: Math.max(...column) + 1 }, (_, at) =>
    Math.round(Math.max(0, ...boxes.filter((_box, vertex) => column[vertex] === at).map(widthOf))),
  );
  const w = (/** @type {number} */ vertex) => widths[column[vertex]];
  const x = (/** @type {number} */ vertex) => widths.slice(0, column[vertex]).reduce((sum, own) => sum + own + gap, 0);
  const y = (/** @type {number} */ vertex) => 14 + row[vertex] * (HEIGHT + GAP_Y);
  boxes.forEach(
    (box, at) => (box.style.cssText = `left:${x(at)}px;top:${y(at)}px;width:${w(at)}px;height:${HEIGHT}px`),
  );
  /** The places of the labels so far. @type {number[][]} */
  const labels = [];
  const lines = edges.map((edge) => {
    const isBack = column[edge.from] > column[edge.to];
    const [left, right] = isBack ? [edge.to, edge.from] : [edge.from, edge.to];
    const parallel = edges.filter(({ from, to }) => (from === left && to === right) || (from === right && to === left));
    const offset = HEIGHT / 2 + (parallel.indexOf(edge) - (parallel.length - 1) / 2) * 24;
    const [x1, y1, x2, y2] = [x(left) + w(left), y(left) + offset, x(right), y(right) + offset];
    // An edge that skips a column passes above the boxes of its row.
    const lift = y1 === y2 && x2 - x1 > gap ? HEIGHT * 0.85 : 0;
    const bend = lift ? 10 : (x2 - x1) / 2;
    const [tipX, tipY, back] = isBack ? [x1, y1, 7] : [x2, y2, -7];
    const [labelX, labelY] = [(x1 + x2) / 2, (y1 + y2) / 2 - 5 - lift * 0.7];
    // A label that would overprint another is left to the tooltip.
    const hasRoom =
      edge.label && labels.every(([atX, atY]) => Math.abs(atX - labelX) > 70 || Math.abs(atY - labelY) > 14);
    if (hasRoom) labels.push([labelX, labelY]);
    return svg(
      "g",
      { class: `edge ${edge.kind ?? ""}` },
      svg("path", { d: `M${x1} ${y1}C${x1 + bend} ${y1 - lift} ${x2 - bend - 4} ${y2 - lift} ${x2 - 2} ${y2}` }),
      svg("polygon", { points: `${tipX},${tipY} ${tipX + back},${tipY - 4} ${tipX + back},${tipY + 4}` }),
      edge.label && svg("title", {}, edge.label),
      hasRoom && svg("text", { x: labelX, y: labelY }, edge.label),
    );
  });
  const width = Math.max(...boxes.map((_, at) => x(at) + w(at)));
  const height = Math.max(...boxes.map((_, at) => y(at))) + HEIGHT + 14;
  const canvas = div("canvas", svg("svg", { width, height, "aria-hidden": "true" }, lines), boxes);
  return scroller("graph", canvas);
}
