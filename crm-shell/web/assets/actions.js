// The dialog that every action goes through: options, preview, confirmation, progress.

import { ApiError, post, session } from "./api.js";
import { div, h, show } from "./dom.js";
import { isReachable, live } from "./live.js";
import { follow, holdBack, obstacle, outlookView, watchPreview } from "./preview.js";
import { button, code, dialog, diff, failure, icon, loading, messages } from "./widgets.js";

/** @type {Record<ActionName, string>} */
const TITLES = {
  start: "Start",
  stop: "Stop",
  restart: "Restart",
  move: "Move",
  ban: "Ban",
  clear: "Clear moves and bans",
  promote: "Promote",
  demote: "Demote",
  cleanup: "Clean up",
  refresh: "Probe again",
  manage: "Manage",
  unmanage: "Unmanage",
  "maintenance-on": "Start maintenance",
  "maintenance-off": "End maintenance",
  drain: "Drain",
  restore: "Restore",
  standby: "Standby",
  online: "Bring online",
  "node-maintenance": "Start maintenance",
  "node-ready": "End maintenance",
  fence: "Fence",
  "confirm-fencing": "Confirm fencing",
  "ticket-grant": "Grant",
  "ticket-revoke": "Revoke",
  "ticket-standby": "Standby",
  "ticket-activate": "Activate",
  undo: "Undo",
  rollback: "Roll back",
  confirm: "Keep the commit",
};

/** What the user must acknowledge first. @type {Partial<Record<ActionName, string>>} */
const RISKS = {
  fence: "I understand that the node is reset without stopping its resources cleanly.",
  "confirm-fencing": "I have made sure that the node is powered off. If it is not, data may be corrupted.",
  "ticket-grant": "I have made sure that no other site holds this ticket.",
};

/** @type {Partial<Record<ActionName, import("./widgets.js").Icon>>} */
const SYMBOLS = { start: "play", stop: "stop", restart: "restart", move: "arrow", fence: "bolt", promote: "star" };

/** @param {ActionName} action @param {string} [target] @param {Partial<ActionRequest>} more */
export function actionButton(action, target, more = {}) {
  const symbol = SYMBOLS[action];
  const props = { class: action.includes("fenc") && "danger", disabled: session.source === "report" || !isReachable() };
  return button([symbol && icon(symbol), TITLES[action]], () => perform({ action, target, ...more }), props);
}

/** The choice of node and lifetime for a move or a ban. @param {ActionRequest} request @param {() => void} changed */
function placeOptions(request, changed) {
  const { resources = [], nodes = [], inside = {} } = live.overview ?? {};
  const target = request.target ?? "";
  const places =
    resources.find((row) => row.name === (inside[target] ?? target))?.places.map((place) => place.node) ?? [];
  const suggested =
    request.action === "ban" ? places[0] : nodes.find((node) => node.available && !places.includes(node.name))?.name;
  request.node ??= suggested ?? nodes[0]?.name;
  const label = (/** @type {NodeRow} */ n) =>
    n.name + (places.includes(n.name) ? " (runs here)" : n.available ? "" : ` (${n.state.toLowerCase()})`);
  const node = h(
    "select",
    {},
    nodes.map((n) => h("option", { value: n.name, selected: n.name === request.node }, label(n))),
  );
  const periods = [
    ["", "Until cleared"],
    ["PT10M", "10 minutes"],
    ["PT1H", "1 hour"],
    ["P1D", "1 day"],
  ];
  const lifetime = h(
    "select",
    {},
    periods.map(([value, text]) => h("option", { value }, text)),
  );
  const onchange = () => {
    Object.assign(request, { node: node.value, lifetime: lifetime.value });
    changed();
  };
  return h(
    "div",
    { class: "columns", onchange },
    h("label", { class: "field" }, request.action === "ban" ? "From node" : "To node", node),
    h("label", { class: "field" }, "Lifetime", lifetime),
  );
}

/** @param {ActionRequest} request */
export function perform(request) {
  const { action } = request;
  const subject =
    request.server ??
    (action === "undo" || action === "rollback"
      ? `${action === "undo" ? "" : "to "}revision ${request.target}`
      : request.target);
  const { body, footer, close, signal } = dialog(
    subject
      ? `${TITLES[action]}${/maint|ready|clear|standby|fencing|refresh/.test(action) ? ":" : ""} ${subject}`
      : TITLES[action],
  );
  const options = (action === "move" || action === "ban") && placeOptions(request, () => void preview());
  const reason = h("input", { placeholder: "Reason (optional)", "aria-label": "Reason" });
  const result = div("stack");
  let current = new AbortController();
  signal.addEventListener("abort", () => current.abort());

  /** @param {unknown} [refusal] */
  async function preview(refusal) {
    current.abort();
    if (signal.aborted) return;
    const own = (current = new AbortController()).signal;
    if (!result.isConnected) show(body, options, result);
    show(result, loading());
    show(footer, button("Cancel", close));
    try {
      /** @type {ActionPreview} */
      const shown = await post("actions/preview", request);
      if (own.aborted) return;
      const barrier = obstacle(shown);
      const risk = RISKS[action];
      const confirm = button(TITLES[action], () => apply(shown), {
        class: risk ? "primary danger" : "primary",
        disabled: Boolean(risk || barrier),
      });
      /** @type {HTMLInputElement} */
      const consent = h("input", {
        type: "checkbox",
        onchange: () => (confirm.disabled = !consent.checked || Boolean(barrier)),
      });
      show(
        result,
        refusal ? failure(refusal) : null,
        barrier,
        messages(shown.messages.filter((message) => message.severity !== "info")),
        outlookView(shown.outlook),
        shown.changes.length > 0 &&
          h(
            "details",
            { open: action === "undo" || action === "rollback" },
            h("summary", {}, "Configuration change"),
            div("stack", diff(shown.changes)),
          ),
        div("", h("h3", {}, "Equivalent command"), code(shown.command)),
        risk && h("label", { class: "check" }, consent, risk),
      );
      show(footer, shown.changes.length > 0 && reason, button("Cancel", close), confirm);
      if (refusal) holdBack(confirm);
      // Keeping a commit has no effects, and must not be delayed.
      if (action !== "confirm") watchPreview(own, shown, () => post("actions/preview", request), preview);
    } catch (error) {
      if (own.aborted) return;
      show(result, failure(refusal instanceof ApiError && refusal.status !== 409 ? refusal : error));
      footer.append(button("Preview again", () => preview()));
      // Only these change a parameter, which the checks may refuse.
      const isChecked = action === "drain" || action === "restore";
      if (isChecked && !request.force && error instanceof ApiError && error.status === 422) {
        footer.append(button("Preview with force", () => Object.assign(request, { force: true }) && preview()));
      }
    }
  }

  /** @param {ActionPreview} shown */
  async function apply({ revision, outlook, forecast }) {
    current.abort();
    const progress = div("stack");
    const done = button("Close", close);
    show(body, progress);
    show(footer, done);
    done.focus();
    await follow(progress, signal, outlook, () =>
      post("actions", { ...request, revision, reason: reason.value, ...(action !== "confirm" && { forecast }) }),
    ).catch(preview);
  }

  void preview();
}
