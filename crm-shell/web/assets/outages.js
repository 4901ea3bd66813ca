// The outages of an incident, each as a bar of its phases.

import { div, h, span } from "./dom.js";
import { badge, count, duration, resourceLink } from "./widgets.js";

/** The outages that are shown before the list is expanded, and the most of all. */
const [SHOWN, MOST] = [5, 200];

/** The tone, and the words while it lasts and afterwards.
 * @type {Record<ServiceOutage["kind"], [import("./widgets.js").Tone, string, string]>}
 */
const KINDS = {
  "ran-twice": ["bad", "Runs twice", "Ran twice"],
  down: ["warn", "Down", "Was down"],
  "writes-blocked": ["warn", "Writes may be blocked", "Writes may have been blocked"],
  disabled: ["off", "Disabled", "Was disabled"],
  unknown: ["off", "Unknown", "Was unknown"],
};
const PHASES = /** @type {const} */ (["detection", "fencing", "lease", "stop", "waiting", "start"]);

/** @param {ServiceOutage} outage */
function length({ at_least_ms, at_most_ms, ended }) {
  const [least, most] = [at_least_ms, at_most_ms].map(duration);
  return `${least === most ? most : `${at_least_ms ? least : "up"} to ${most}`}${ended ? "" : " so far"}`;
}

/** @param {ServiceOutage} outage */
function places({ kind, from, to }) {
  const [before, after] = [from, to].map((nodes) => nodes.join(", "));
  if (kind === "ran-twice" || before === after) return before && `on ${before}`;
  return [before && `from ${before}`, after && `to ${after}`].filter(Boolean).join(" ");
}

/** @param {ServiceOutage} outage @param {number} longest The time for the whole width. */
function outageView(outage, longest) {
  const { service, kind, began, ended, at_least_ms, at_most_ms, phases } = outage;
  const parts = PHASES.map((name) => ({ name, ms: phases[`${name}_ms`] })).filter(({ ms }) => ms > 0);
  const segments = parts.length ? parts : [{ name: kind === "ran-twice" ? "twice" : "waiting", ms: 1 }];
  /** The part at one end in which the outage may or may not have lasted. @param {string} side @param {ServiceOutage["ended"]} bounds */
  const doubt = (side, bounds) => {
    const share = bounds ? Math.min(1, (bounds.latest_ms - bounds.earliest_ms) / (at_most_ms || 1)) : 0;
    return share > 0 && h("span", { class: "uncertain", style: `${side}:0;width:${100 * share}%` });
  };
  /** @param {string} look @param {string} name @param {number} ms */
  const entry = (look, name, ms) => span("", span(`swatch ${look}`), `${name} ${duration(ms)}`);
  const [tone, present, past] = KINDS[kind];
  return div(
    "outage",
    div(
      "outage-head",
      h("b", {}, resourceLink(service)),
      badge(tone, ended ? past : present),
      h("b", {}, length(outage)),
      span("muted", places(outage)),
    ),
    // The legend has the same in words.
    h(
      "div",
      { class: "phases", "aria-hidden": "true", style: `width:${(100 * at_most_ms) / longest}%` },
      segments.map(({ name, ms }) => h("span", { class: `phase-${name}`, style: `flex-grow:${ms}`, title: name })),
      doubt("left", began),
      doubt("right", ended),
    ),
    div(
      "legend",
      parts.map(({ name, ms }) => entry(`phase-${name}`, name, ms)),
      at_most_ms > at_least_ms && entry("uncertain", "of these, uncertain:", at_most_ms - at_least_ms),
    ),
  );
}

/** @param {ServiceOutage[]} outages */
export function outageList(outages) {
  const longest = outages.reduce((most, outage) => Math.max(most, outage.at_most_ms), 1);
  const views = outages.slice(0, MOST).map((outage) => outageView(outage, longest));
  return div(
    "pad stack",
    views.slice(0, SHOWN),
    outages.length > SHOWN &&
      h(
        "details",
        {},
        h("summary", {}, count(outages.length - SHOWN, "more outage")),
        div("stack", views.slice(SHOWN), outages.length > MOST && span("muted", `And ${outages.length - MOST} more.`)),
      ),
  );
}
