// The constraints as a graph.

import { watchConfiguration } from "./configuration.js";
import { div, h, span, update } from "./dom.js";
import { graph } from "./graph.js";
import { relations } from "./relations.js";
import { button, count, empty, icon, path, searchable } from "./widgets.js";

/** @typedef {import("./relations.js").Relation} Relation */

/** The kinds of relations, each with the kinds of objects that state it. */
const KINDS = {
  Order: ["order"],
  Colocation: ["colocation"],
  Location: ["location", "rsc_ticket"],
  Members: ["group", "clone"],
};
/** Beyond this many relations, a graph opens with only as many kinds as fit. */
const LEGIBLE = 30;

/** Splits relations into the parts that have nothing to do with each other, the largest first. @param {Relation[]} all */
function components(all) {
  /** @type {Relation[][]} */
  let parts = [];
  for (const relation of all) {
    const ends = [relation.from, relation.to];
    const touched = parts.filter((part) => part.some(({ from, to }) => ends.includes(from) || ends.includes(to)));
    parts = [...parts.filter((part) => !touched.includes(part)), [...touched.flat(), relation]];
  }
  return parts.sort((a, b) => b.length - a.length);
}

/** @param {Relation[]} shown @param {ConfigObject[]} objects */
function component(shown, objects) {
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
  return graph(boxes, edges, 84);
}

/** @param {Relation[]} shown @param {ConfigObject[]} objects */
function drawing(shown, objects) {
  if (!shown.length) return empty("settings", "Nothing to draw", "Constraints, groups and clones appear here.");
  const legend = [
    ["order", "order"],
    ["colocation", "colocation"],
    ["location", "location or ticket"],
    ["group", "member of a group or clone"],
  ];
  return div(
    "pad",
    div(
      "components",
      components(shown).map((part) => component(part, objects)),
    ),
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
  /** @type {Map<string, boolean>} */
  const chosen = new Map();
  watchConfiguration(root, signal, function draw(configuration) {
    const { objects } = configuration;
    const all = objects.flatMap(relations);
    let total = 0;
    const kinds = Object.entries(KINDS).map(([name, of]) => {
      const own = all.filter((relation) => of.includes(relation.kind));
      const fits = Boolean(view.filter) || !total || total + own.length <= LEGIBLE;
      total += own.length;
      return { name, own, isShown: chosen.get(name) ?? fits };
    });
    const toggles = kinds.map(({ name, own, isShown }) =>
      button(
        `${name} (${own.length})`,
        () => {
          chosen.set(name, !isShown);
          draw(configuration);
        },
        {
          "aria-pressed": String(isShown),
        },
      ),
    );
    update(
      root,
      h("div", { class: "switch", role: "group", "aria-label": "Kinds of relations" }, toggles),
      searchable(
        view,
        () => draw(configuration),
        kinds.flatMap(({ own, isShown }) => (isShown ? own : [])),
        (r) => `${r.from} ${r.to} ${r.id}`,
        (shown) => drawing(shown, objects),
      ),
    );
  });
}
