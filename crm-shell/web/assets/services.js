// The services and their states, with which the overview begins.

import { div, h, span } from "./dom.js";
import { badge, count, path, resourceLink, time } from "./widgets.js";

/** @typedef {import("./dom.js").Child} Child */

/** How many services are listed. The others are only counted. */
const SHOWN = 8;

/** The states in the words of `crm status`, the worst first. @satisfies {Record<string, import("./widgets.js").Tone>} */
const TONES = {
  down: "bad",
  "up, not protected": "warn",
  unknown: "off",
  "partly disabled": "off",
  "up, protection unknown": "off",
  "up, failover untested": "info",
  "up, fencing untested": "info",
  "up, protected": "ok",
  stopped: "off",
};

/** @param {ServiceState} service @returns {keyof typeof TONES} */
function stateOf(service) {
  if (!service.wanted) return "stopped";
  if (service.serving !== "up") return service.serving;
  if (service.partial) return "partly disabled";
  if (service.protected === null) return "up, protection unknown";
  if (!service.protected) return "up, not protected";
  if (service.evidence.failover_tested === false) return "up, failover untested";
  return service.evidence.untested_fencing.length > 0 ? "up, fencing untested" : "up, protected";
}

/** Its state as it is shown: one that nothing has asked is only "running". @param {ServiceState} service */
function label(service) {
  const state = stateOf(service);
  return service.answers ? state : state.replace("up,", "running,");
}

/** Why a service is not simply up and protected. @param {ServiceState} service @returns {Child} */
function explanation(service) {
  const { reason, risk, evidence } = service;
  switch (stateOf(service)) {
    case "up, protected":
      return [
        evidence.takeover_nodes.length > 0 && `${evidence.takeover_nodes.join(", ")} can take over`,
        evidence.failover_tested_at !== null && ["; last tested ", time(evidence.failover_tested_at)],
      ];
    case "up, failover untested":
    case "up, fencing untested":
      return evidence.test_command && ["Test it with ", h("code", {}, evidence.test_command)];
    case "up, protection unknown":
      return evidence.doubt;
    case "up, not protected":
      return risk && `It would not survive ${risk.text}`;
    default:
      return reason;
  }
}

/** @param {ServiceState} service */
function serviceItem(service) {
  const state = stateOf(service);
  return h(
    "li",
    {},
    resourceLink(service.name),
    span("", badge(TONES[state], label(service))),
    span("muted", explanation(service)),
    span("muted", service.wanted && service.since !== null && ["since ", time(service.since)]),
  );
}

/** How many services are in each state. @param {ServiceState[]} services */
function totals(services) {
  const labels = services.map(label);
  return [...new Set(labels)].map((state) => `${labels.filter((it) => it === state).length} ${state}`).join("; ");
}

/** One sentence for a cluster without problems. @param {ServiceState[]} services */
export function allClear(services) {
  const states = new Set(services.filter((service) => service.wanted).map(stateOf));
  if (states.size === 1 && states.has("up, protected"))
    return "Every service that should run does, and would survive the loss of a node.";
  return states.has("up, failover untested") ? "No problems, but a failover is untested." : "No problems.";
}

/** @param {ServiceState[]} services */
export function serviceList(services) {
  if (!services.length) return null;
  const order = Object.keys(TONES);
  const sorted = services.toSorted((a, b) => order.indexOf(stateOf(a)) - order.indexOf(stateOf(b)));
  const rest = sorted.slice(SHOWN);
  return h(
    "section",
    { class: "card", "aria-label": "Services" },
    div("card-head", h("h2", {}, "Services")),
    h("ul", { class: "services" }, sorted.slice(0, SHOWN).map(serviceItem)),
    rest.length > 0 &&
      div("pad", h("a", { href: path("resources") }, `${count(rest.length, "other service")}: ${totals(rest)}`)),
  );
}
