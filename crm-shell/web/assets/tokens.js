// API tokens.

import { get, post, request } from "./api.js";
import { div, h, show } from "./dom.js";
import { input } from "./fields.js";
import { button, card, code, failure, heading, notice, table, time } from "./widgets.js";

/** @type {import("./main.js").Page} */
export async function tokensPage(root) {
  const [list, outcome] = [div(""), h("div", { role: "status" })];
  const name = input("Name", "", { required: true, placeholder: "monitoring" });
  const readOnly = h("input", { type: "checkbox", checked: true });
  const report = (/** @type {unknown} */ error) => show(outcome, failure(error));

  async function load() {
    /** @type {Token[]} */
    const tokens = await get("tokens");
    const revoke = (/** @type {Token} */ token) =>
      request("DELETE", `tokens/${encodeURIComponent(token.name)}`).then(load, report);
    const rows = tokens.map((t) => [
      h("b", {}, t.name),
      t.user,
      t.read_only ? "Read-only" : "Full",
      time(t.created),
      div(
        "actions",
        button("Revoke", () => revoke(t), { class: "danger" }),
      ),
    ]);
    show(list, table(["Name", "User", "Access", "Created", ""], rows, "No tokens yet."));
  }

  /** @param {Event} event */
  function onsubmit(event) {
    event.preventDefault();
    post("tokens", { name: name.get(), read_only: readOnly.checked }).then((/** @type {NewToken} */ { secret }) => {
      show(outcome, notice("ok", "Copy the token now; it is not shown again", code(secret)));
      return load();
    }, report);
  }

  await load();
  const form = h(
    "form",
    { class: "pad stack", onsubmit },
    name.view,
    h("label", { class: "check" }, readOnly, "Read-only"),
    div("", h("button", { class: "primary" }, "Create token")),
  );
  show(
    root,
    heading(
      "API tokens",
      "A token acts under your access control lists, on this node's console.",
      h("a", { class: "button", href: "/api/v1/openapi.json" }, "OpenAPI document"),
    ),
    outcome,
    div("split", card("Tokens", list), card("New token", form)),
  );
}
