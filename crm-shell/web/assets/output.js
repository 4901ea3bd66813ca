// What a resource's agent has logged on a node.

import { get, isLive, post } from "./api.js";
import { div, h, show } from "./dom.js";
import { isReachable, live } from "./live.js";
import { may } from "./rights.js";
import { button, code, dialog, failure, loading, notice } from "./widgets.js";

/** The log is read with a remote command. */
export const canReadOutput = () => isLive() && may("administer");

/** @param {string} resource @param {string} [node] By default, where it has last failed or run. */
async function showOutput(resource, node) {
  const { body, footer, close } = dialog(`Agent output of ${resource}`);
  show(footer, button("Close", close));
  /** @type {Operation[]} */
  const operations = node
    ? []
    : await get(`resources/${encodeURIComponent(resource)}`).then(
        (details) => details.operations,
        () => [],
      );
  const first = node ?? (operations.find((op) => op.failed) ?? operations[0])?.node;
  const members = live.overview?.nodes.filter((own) => !own.remote) ?? [];
  const result = div("stack");
  const choice = h(
    "select",
    { onchange: () => load() },
    members.map(({ name }) => h("option", { value: name, selected: name === first }, name)),
  );
  async function load() {
    const asked = choice.value;
    show(result, loading());
    const view = await post(`resources/${encodeURIComponent(resource)}/output`, { node: asked }).then(
      (/** @type {AgentOutput} */ { lines }) => (lines.length ? code(lines.join("\n")) : notice("info", "No output")),
      failure,
    );
    if (asked !== choice.value) return;
    show(result, view);
    view.scrollTop = view.scrollHeight;
  }
  const isElsewhere = first && !members.some(({ name }) => name === first);
  show(
    body,
    isElsewhere && notice("info", `${first} is a remote node, whose log can be read only there`),
    div("columns two", h("label", { class: "field" }, "Node", choice)),
    result,
  );
  footer.prepend(button("Read again", load));
  await load();
}

/** @param {string} resource @param {string} [node] */
export const outputButton = (resource, node) =>
  canReadOutput() &&
  button("Agent output", () => showOutput(resource.replace(/:\d+$/, ""), node), { disabled: !isReachable() });
