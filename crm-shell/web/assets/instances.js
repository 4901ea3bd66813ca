// Where a resource runs, and its state on each node.

import { div, span } from "./dom.js";
import { badge, card, icon, nodeLink, sentence, table } from "./widgets.js";

/** @typedef {{ node: string, state: string }} Presence */

/** The states, in the order in which they are listed. @type {Record<string, [import("./widgets.js").Tone, import("./widgets.js").Icon]>} */
const LOOKS = {
  failed: ["bad", "bad"],
  unclean: ["bad", "bolt"],
  partial: ["warn", "warn"],
  promoted: ["ok", "star"],
  started: ["ok", "ok"],
  unpromoted: ["ok", "ok"],
  stopped: ["off", "off"],
};

/** The tone and icon of a state. The others are those of operations in progress. @param {string} state */
export const look = (state) => LOOKS[state] ?? ["busy", "busy"];

/** @param {ResourceRow} row */
export const hasInstances = (row) => row.kind === "bundle" || row.kind.endsWith("clone");

/** The instances of a clone or bundle, or the nodes on which another resource is active. @param {ResourceRow} row @returns {Presence[]} */
export const presences = (row) =>
  hasInstances(row)
    ? (row.instances ?? [])
    : row.places.map(({ node, unclean }) => ({
        node,
        state: unclean ? "unclean" : row.kind === "group" ? "started" : row.state.toLowerCase(),
      }));

/** @param {string} state */
const rank = (state) => Object.keys(LOOKS).indexOf(state);

/** The state of the worst instance on a node, with their number if there are several. @param {Presence[]} here */
export function summarize(here) {
  const { state } = here.reduce((worst, own) => (rank(own.state) < rank(worst.state) ? own : worst));
  const alike = here.filter((own) => own.state === state).length;
  const share = alike === here.length ? `${alike}` : `${alike} of ${here.length}`;
  return { state, text: here.length > 1 ? `${share} ${state}` : state };
}

/** The nodes of a resource; for a clone or bundle, one line for each state. @param {ResourceRow} row */
export function placesView(row) {
  const all = presences(row);
  const states = [...new Set(all.map((own) => own.state))].sort((a, b) => rank(a) - rank(b));
  const lines = states.map((state) => {
    const nodes = [...new Set(all.filter((own) => own.state === state).map((own) => own.node))];
    const [tone, symbol] = look(state);
    return span(
      "list",
      hasInstances(row) && span(`link role ${tone}`, icon(symbol), state),
      nodes.slice(0, 4).map(nodeLink),
      nodes.length > 4 && span("muted", `${nodes.length - 4} more`),
    );
  });
  return span("places", lines, !all.length && "–");
}

/** @param {ResourceRow} row */
export function instancesCard(row) {
  const all = row.instances ?? [];
  const hasMembers = all.some((own) => own.members);
  const rows = all.slice(0, 200).map(({ node, state, members = [] }) => [
    nodeLink(node),
    badge(look(state)[0], sentence(state), look(state)[1]),
    ...(hasMembers
      ? [
          span(
            "list",
            members.map((own) =>
              span(`link ${look(own.state)[0]}`, icon(look(own.state)[1]), `${own.name} ${own.state}`),
            ),
          ),
        ]
      : []),
  ]);
  return card(row.kind === "bundle" ? "Replicas" : "Instances", [
    table(["Node", "State", ...(hasMembers ? ["Members"] : [])], rows, "None is active."),
    all.length > rows.length && div("pad muted", `And ${all.length - rows.length} more.`),
  ]);
}
