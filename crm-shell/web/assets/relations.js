// The dependencies that a constraint, group or clone states.

/** `from` comes first, or is what `to` depends on. @typedef {{ from: string, to: string, kind: string, label: string, id: string }} Relation */

/** @param {ConfigObject} object @returns {Relation[]} */
export function relations({ kind, id, element }) {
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

/** A colocation constraint in words, one sentence for each dependency. @param {ConfigObject} object */
export function colocationSentences(object) {
  const { attributes, children } = object.element;
  const { score = "0" } = attributes;
  const [isApart, isMandatory] = [score.startsWith("-"), score.includes("INFINITY")];
  const sets = children.filter((child) => child.tag === "resource_set");
  // With a negative score, a member of an ordered set avoids all earlier members, and not only its neighbor.
  const distant = sets
    .filter((set) => isApart && set.attributes.sequential !== "false")
    .map((set) => set.children.map((member) => member.attributes.id))
    .flatMap((ids) => ids.flatMap((to, at) => ids.slice(0, Math.max(0, at - 1)).map((from) => ({ from, to }))));
  /** @param {string} id */
  const withRole = (id) => {
    const set = sets.find((own) => own.children.some((member) => member.attributes.id === id));
    const role = set ? set.attributes.role : attributes[id === attributes.rsc ? "rsc-role" : "with-rsc-role"];
    return role && role !== "Started" ? `${id} (${role.toLowerCase()})` : id;
  };
  return (score === "0" ? [] : [...relations(object), ...distant]).map((relation) => {
    const [follower, leader] = [relation.to, relation.from].map(withRole);
    if (!isMandatory) return `${follower} prefers to run ${isApart ? "apart from" : "with"} ${leader}.`;
    return isApart
      ? `${follower} never runs where ${leader} runs; if only one node is left, ${follower} stops.`
      : `${follower} runs only where ${leader} runs, and stops if ${leader} cannot run.`;
  });
}
