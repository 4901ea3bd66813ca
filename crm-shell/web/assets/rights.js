// What the user may do. Pages offer only that; the daemon decides each request.

import { session } from "./api.js";
import { live } from "./live.js";

/** @param {(permissions: NonNullable<Overview["permissions"]>) => boolean} test */
function allows(test) {
  const permissions = live.overview?.permissions;
  return session.source !== "report" && (!permissions || test(permissions));
}

/** @param {Record<string, Right[]>} all @param {string} name @param {Right} right */
const has = (all, name, right) => Object.hasOwn(all, name) && all[name].includes(right);

/** A right to the cluster as a whole. @param {Right} right */
export const may = (right) => allows(({ cluster }) => cluster.includes(right));

/** Whether the user may read events and revisions. */
export const maySeeHistory = () => session.source === "report" || may("history");

/** Whether there are incidents for the user to read. A CIB file has no history. */
export const maySeeIncidents = () => session.source !== "file" && maySeeHistory();

/** A right to a node, or to an object of another kind. @param {Right} right @param {string} kind @param {string} name */
export const mayChange = (right, kind, name) =>
  allows(({ nodes, objects, cluster }) =>
    // The fencing topology has no ID.
    kind === "fencing_topology" ? cluster.includes("add") : has(kind === "node" ? nodes : objects, name, right),
  );

/** @param {ActionName} action @param {string} target @returns {boolean} */
export function mayPerform(action, target = "") {
  const toResource = (/** @type {Right} */ right) => mayChange(right, "resource", target.replace(/:\d+$/, ""));
  switch (action) {
    case "start":
    case "stop":
    case "promote":
    case "demote":
      return toResource("role");
    case "restart":
    case "move":
    case "ban":
      return toResource(action);
    case "clear":
      return toResource("move") || toResource("ban");
    case "manage":
    case "unmanage":
      return toResource("manage");
    case "maintenance-on":
    case "maintenance-off":
      return target ? toResource("maintenance") : may("maintenance");
    case "drain":
    case "restore":
      return toResource("edit");
    case "cleanup":
    case "refresh":
      return may("cleanup");
    case "standby":
    case "online":
      return mayChange("standby", "node", target);
    case "node-maintenance":
    case "node-ready":
      return mayChange("maintenance", "node", target);
    case "fence":
    case "confirm-fencing":
      return may("administer");
    case "ticket-grant":
    case "ticket-revoke":
    case "ticket-standby":
    case "ticket-activate":
      return allows(({ tickets }) => tickets.includes(target));
    case "undo":
    case "rollback":
    case "confirm":
      return may("edit");
  }
}
