// API tokens.

import { get, post, request } from "./api.js";
import { div, h, show } from "./dom.js";
import { input } from "./fields.js";
import { button, card, code, failure, heading, notice, sentence, table, time } from "./widgets.js";

/** In days. @type {Record<string, number>} */
const LIFETIMES = { "1 day": 1, "30 days": 30, "90 days": 90, "1 year": 365 };

/** @param {Message[]} messages */
const warnings = (messages) => messages.map(({ message }) => notice("warn", sentence(message)));

/** @param {Token} token */
function expiry({ expires }) {
  if (expires === null) return "Never";
  return expires * 1000 > Date.now() ? time(expires) : ["Expired ", time(expires)];
}

/** @type {import("./main.js").Page} */
export async function tokensPage(root) {
  const [list, outcome] = [div(""), h("div", { role: "status" })];
  const name = input("Name", "", { required: true, placeholder: "monitoring" });
  const lifetime = input("Expires after", "", { choices: Object.keys(LIFETIMES), placeholder: "never" });
  const readOnly = h("input", { type: "checkbox", checked: true });
  const report = (/** @type {unknown} */ error) => show(outcome, failure(error));

  async function load() {
    /** @type {Token[]} */
    const tokens = await get("tokens");
    const revoke = (/** @type {Token} */ token) =>
      request("DELETE", `tokens/${encodeURIComponent(token.name)}`).then((/** @type {Done} */ { messages }) => {
        show(outcome, warnings(messages));
        return load();
      }, report);
    const rows = tokens.map((t) => [
      h("b", {}, t.name),
      t.user,
      (t.read_only ? "Read-only" : "Full") + (t.shared ? "" : ", only on this node"),
      time(t.created),
      expiry(t),
      t.last_used === null ? "Never" : time(t.last_used),
      div(
        "actions",
        button("Revoke", () => revoke(t), { class: "danger" }),
      ),
    ]);
    show(list, table(["Name", "User", "Access", "Created", "Expires", "Last used", ""], rows, "No tokens yet."));
  }

  /** @param {Event} event */
  function onsubmit(event) {
    event.preventDefault();
    const days = LIFETIMES[lifetime.get()];
    const wanted = { name: name.get(), read_only: readOnly.checked, ...(days && { expires_in_s: days * 24 * 3600 }) };
    post("tokens", wanted).then((/** @type {NewToken} */ { secret, messages }) => {
      show(outcome, notice("ok", "Copy the token now; it is not shown again", code(secret)), warnings(messages));
      return load();
    }, report);
  }

  await load();
  const form = h(
    "form",
    { class: "pad stack", onsubmit },
    name.view,
    lifetime.view,
    h("label", { class: "check" }, readOnly, "Read-only"),
    div("", h("button", { class: "primary" }, "Create token")),
  );
  show(
    root,
    heading(
      "API tokens",
      "A token acts under your access control lists, on the console of every node.",
      h("a", { class: "button", href: "/api/v1/openapi.json" }, "OpenAPI document"),
    ),
    outcome,
    div("split", card("Tokens", list), card("New token", form)),
  );
}
