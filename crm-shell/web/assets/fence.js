// Fence devices: the guided part of their form, and the test that proves that they work.

import { isLive, post } from "./api.js";
import { div, h, show, span } from "./dom.js";
import { pair, parameters, section } from "./fields.js";
import { isReachable } from "./live.js";
import { may } from "./rights.js";
import { badge, button, dialog, failure, loading, notice, table } from "./widgets.js";

/** @typedef {import("./fields.js").Field} Field */

/** The parameters that say which nodes a device fences. */
const TARGETS = ["pcmk_host_list", "pcmk_host_map"];
/** What the cluster passes to the agent by itself, though agents call it required. */
const SUPPLIED = ["action", "plug", "port", "nodename"];
/** How to reach a device, in the order of the form. */
const ACCESS = ["ip", "username", "password", "lanplus", "ssl", "identity_file", "community", "devices"];

/** A checkbox for each node, with the name under which the device knows it.
 * @param {string[]} nodes @param {[string, string][]} values @param {boolean} isNew @returns {Field}
 */
export function targets(nodes, values, isNew) {
  const given = values.filter(([name]) => TARGETS.includes(name));
  const [list = "", map = ""] = TARGETS.map((wanted) => given.find(([name]) => name === wanted)?.[1]);
  const listed = list.split(/[\s,;]+/).filter(Boolean);
  // An entry is NODE:PORT or NODE=PORT, and a backslash keeps a space in the port.
  const entries = map.match(/(?:\\.|[^\s;])+/g) ?? [];
  const ports = new Map(entries.map((entry) => [entry.split(/[:=]/)[0], entry.replace(/^[^:=]*[:=]?/, "")]));
  const rows = [...new Set([...nodes, ...listed, ...ports.keys()])].map((node) => ({
    node,
    box: h("input", { type: "checkbox", checked: listed.includes(node) || ports.has(node) }),
    port: h("input", {
      value: ports.get(node)?.replaceAll("\\ ", " "),
      placeholder: "Outlet or VM name, if not the node's name",
      "aria-label": `Name of ${node} on the device`,
      autocapitalize: "none",
      spellcheck: "false",
    }),
  }));
  const asks = h("input", { type: "checkbox", checked: !isNew && !given.length });
  const chosen = () => (asks.checked ? [] : rows.filter(({ box }) => box.checked));
  const current = () => {
    const mapped = chosen().filter(({ port }) => port.value.trim());
    return [
      mapped.length < chosen().length
        ? chosen()
            .map(({ node }) => node)
            .join(" ")
        : "",
      mapped.map(({ node, port }) => `${node}:${port.value.trim().replaceAll(" ", "\\ ")}`).join(";"),
    ];
  };
  const initial = current();
  const adjust = () => {
    for (const { box, port } of rows) [box.disabled, port.hidden] = [asks.checked, asks.checked || !box.checked];
    asks.setCustomValidity(asks.checked || chosen().length ? "" : "Choose the nodes that the device fences.");
  };
  adjust();
  const view = h(
    "div",
    { class: "stack tight", oninput: adjust },
    rows.map(({ node, box, port }) => div("target", h("label", { class: "check" }, box, node), port)),
    h("label", { class: "check" }, asks, span("muted", "None in particular: the device knows its nodes")),
  );
  // Untouched values keep their spelling.
  const words = () =>
    current().join() === initial.join()
      ? given.map(([name, value]) => `${name}=${value}`)
      : current()
          .map((value, at) => pair(TARGETS[at], value))
          .filter(Boolean);
  return section("Which nodes does it fence?", { view, words });
}

/** The other parameters, with the address and the credentials first.
 * @param {Parameter[]} known @param {[string, string][]} values @param {boolean} isNew @returns {Field}
 */
export function access(known, values, isNew) {
  const isGiven = (/** @type {string} */ wanted) => values.some(([name]) => name === wanted);
  const rank = (/** @type {Parameter} */ p) => ACCESS.indexOf(p.name) >>> 0;
  const needsAddress = isNew && known.some((p) => p.name === "ip" && !p.default);
  const offered = known
    .filter(({ name }) => !TARGETS.includes(name) && (isGiven(name) || !["action", "help", "version"].includes(name)))
    .map((p) => ({ ...p, required: (p.required && !SUPPLIED.includes(p.name)) || (needsAddress && p.name === "ip") }))
    .sort((a, b) => rank(a) - rank(b));
  const field = parameters(
    offered,
    values.filter(([name]) => !TARGETS.includes(name)),
    ACCESS,
  );
  const view = div("", field.view);
  const adjust = () => {
    const has = (/** @type {string} */ name) => field.words().some((word) => word.startsWith(`${name}=`));
    const isMissing = needsAddress && !has("ip") && !has("port_as_ip");
    view.querySelector("input")?.setCustomValidity(isMissing ? "Enter the address of the device (ip)." : "");
  };
  view.addEventListener("input", adjust);
  adjust();
  return section("Address and credentials", { view, words: field.words });
}

/** @param {FenceTest} result */
function resultView({ nodes, warnings }) {
  const unprotected = nodes.filter(({ by }) => !by.length).map(({ node }) => node);
  const rows = nodes.map(({ node, by, troubles }) => [
    h("b", {}, node),
    by.length ? badge(troubles.length ? "warn" : "ok", "Yes") : badge("bad", "No"),
    [by.map((way) => div("", way)), troubles.map((trouble) => div("muted", trouble))],
  ]);
  return [
    unprotected.length
      ? notice(
          "bad",
          `No device can fence ${unprotected.join(", ")}`,
          "Without fencing, the resources of a failed node are not recovered elsewhere.",
        )
      : notice("ok", "Every node can be fenced", "The devices were only queried; nothing was switched."),
    warnings.map((text) => notice("warn", text)),
    div("boxed", table(["Node", "Can be fenced", "By"], rows)),
    h(
      "p",
      { class: "muted" },
      "To reset each node as a proof, run ",
      h("code", {}, "crm cluster fence-test --for-real"),
      ".",
    ),
  ];
}

function testFencing() {
  const { body, footer, close } = dialog("Test fencing");
  async function run() {
    show(body, h("p", {}, "Every node queries the committed fence devices. Nothing is switched."), loading());
    show(footer, button("Close", close));
    show(body, await post("fence-tests", {}).then(resultView, failure));
    footer.prepend(button("Test again", run));
  }
  void run();
}

export const fenceTestButton = () =>
  isLive() && may("administer") && button("Test fencing", testFencing, { disabled: !isReachable() });
