// The constraints as a graph.

import { watchConfiguration } from "./configuration.js";
import { div, h, span, update } from "./dom.js";
import { graph } from "./graph.js";
import { count, empty, icon, path, searchable } from "./widgets.js";

/** `from` comes first, or is what `to` depends on. @typedef {{ from: string, to: string, kind: string, label: string, id: string }} Relation */

/** @param {ConfigObject} object @returns {Relation[]} */
function relations({ kind, id, element }) {
  const a = element.attributes;
  const score = (a.score ?? "").replace("INFINITY", "∞");
  const sets = element.children.filter((child) => child.tag === "resource_set");
  /** @param {Xml[]} all */
  const stages = (all) =>
    all.flatMap((set) => {
      const ids = set.children.map((reference) => reference.attributes.id);
      return set.attributes.sequential === "false" ? [ids] : ids.map((own) => [own]);
    });
  /** @param {string[][]} chain @param {string} label */
  const link = (chain, label) =>
    chain
      .slice(1)
      .flatMap((stage, at) => stage.flatMap((to) => chain[at].map((from) => ({ from, to, kind, label, id }))));
  const resources = sets.length ? stages(sets).flat() : [a.rsc ?? `/${a["rsc-pattern"]}/`];
  switch (kind) {
    case "order":
      return link(
        sets.length ? stages(sets) : [[a.first], [a.then]],
        a["first-action"] && a["first-action"] !== "start" ? `${a["first-action"]}, then` : "then",
      );
    case "colocation":
      return link(sets.length ? stages(sets.toReversed()) : [[a["with-rsc"]], [a.rsc]], `with ${score}`);
    case "location":
      return link([[a.node ? `node ${a.node}` : `rule ${id}`], resources], score || "rule");
    case "rsc_ticket":
      return link([[`ticket ${a.ticket}`], resources], "needs");
    case "group":
    case "clone":
      return link(
        [
          [id],
          ...element.children
            .filter(({ tag }) => tag === "primitive" || tag === "group")
            .map((member) => [member.attributes.id]),
        ],
        "",
      );
    default:
      return [];
  }
}

/** @param {Relation[]} shown @param {ConfigObject[]} objects */
function drawing(shown, objects) {
  if (!shown.length) return empty("settings", "Nothing to draw", "Constraints, groups and clones appear here.");
  const names = [...new Set(shown.flatMap(({ from, to }) => [from, to]))];
  const boxes = names.map((name) => {
    const [prefix, rest] = name.split(" ");
    const object = objects.find((own) => own.id === (rest ?? name) && (own.kind === "node") === (prefix === "node"));
    const href = object && path("configuration", "edit", object.kind, object.id);
    return h(
      "a",
      { class: `vertex ${rest ? "off" : "info"}`, href, title: name },
      h("b", {}, rest ?? name),
      span(
        "",
        icon(prefix === "node" ? "node" : "resource"),
        rest ? prefix : (object?.element.attributes.type ?? object?.kind),
      ),
    );
  });
  const edges = shown.map(({ from, to, kind, label }) => ({
    from: names.indexOf(from),
    to: names.indexOf(to),
    kind,
    label,
  }));
  const legend = [
    ["order", "order"],
    ["colocation", "colocation"],
    ["location", "location or ticket"],
    ["group", "member of a group or clone"],
  ];
  return div(
    "pad",
    graph(boxes, edges, 84),
    div(
      "legend",
      legend.map(([kind, text]) => span("", span(`sample ${kind}`), text)),
      span("", count(shown.length, "relation")),
    ),
  );
}

/** @type {import("./main.js").Page} */
export function constraintsTab(root, signal) {
  const view = { filter: "", limit: 80 };
  watchConfiguration(root, signal, function draw(configuration) {
    const { objects } = configuration;
    update(
      root,
      searchable(
        view,
        () => draw(configuration),
        objects.flatMap(relations),
        (r) => `${r.from} ${r.to} ${r.id}`,
        (shown) => drawing(shown, objects),
      ),
    );
  });
}
