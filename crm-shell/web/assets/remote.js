// Remote, guest and bundle nodes, grouped so that hundreds stay readable.

import { div, h, span } from "./dom.js";
import { card, count, nodeBadge, nodeLink, path, table } from "./widgets.js";

/** Up to this many remote nodes get a card each. */
const FEW = 8;

/** @param {Overview} overview */
export const isFolded = ({ nodes }) => nodes.filter(({ remote }) => remote && remote.kind !== "bundle").length > FEW;

/** @param {Attachment} remote */
export function attachmentText({ kind, holder, container, host, failure }) {
  const name = { remote: "Remote node", guest: "Guest node", bundle: "Bundle node" }[kind];
  const place = container ? ` in ${container}${host ? ` on ${host}` : ""}` : "";
  return `${name}${place}, ${failure ?? (holder ? `connected to ${holder}` : "not connected")}`;
}

/** One row for the nodes that share kind, state and route; those that need attention come first. @param {Overview} overview */
export function remoteCard({ nodes }) {
  /** @type {Map<string, { first: NodeRow, kind: string, via: string, all: NodeRow[] }>} */
  const groups = new Map();
  for (const node of nodes.toSorted((a, b) => Number(a.available) - Number(b.available))) {
    if (!node.remote) continue;
    const { kind, host, holder } = node.remote;
    const via = host ?? holder ?? "–";
    const key = JSON.stringify([kind, node.state, via]);
    const group = groups.get(key) ?? { first: node, kind, via, all: [] };
    group.all.push(node);
    groups.set(key, group);
  }
  const rows = [...groups.values()].map(({ first, kind, via, all }) => [
    count(all.length, `${kind} node`),
    nodeBadge(first),
    via,
    all.reduce((sum, node) => sum + node.runs.length, 0),
    div(
      "list",
      all.slice(0, FEW).map((node) => nodeLink(node.name)),
      all.length > FEW && span("muted", `and ${all.length - FEW} more`),
    ),
  ]);
  return card(
    "Remote nodes",
    table(["Nodes", "State", "Via", "Resources", "Names"], rows),
    h("a", { href: path("nodes") }, "All nodes"),
  );
}
