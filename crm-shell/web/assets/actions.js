// The dialog that every action goes through: options, preview, confirmation, progress.

import { ApiError, post } from "./api.js";
import { div, h, show } from "./dom.js";
import { presences } from "./instances.js";
import { isReachable, live } from "./live.js";
import { follow, holdBack, obstacle, outlookView, watchPreview } from "./preview.js";
import { mayPerform } from "./rights.js";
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

/** Nothing if the user may not take the action. @param {ActionName} action @param {string} [target] @param {Partial<ActionRequest>} more */
export function actionButton(action, target, more = {}) {
  if (!mayPerform(action, target)) return null;
  const symbol = SYMBOLS[action];
  const props = { class: action.includes("fenc") && "danger", disabled: !isReachable() };
  return button([symbol && icon(symbol), TITLES[action]], () => perform({ action, target, ...more }), props);
}

/** Moves the promoted role of a clone or bundle to a healthy unpromoted instance. @param {ResourceRow} row */
export function switchOverButton(row) {
  const states = presences(row).map(({ state }) => state);
  if (!row.promotable || !states.includes("promoted") || !states.includes("unpromoted")) return null;
  if (!mayPerform("move", row.name)) return null;
  return button([icon("swap"), "Switch over"], () => perform({ action: "move", target: row.name }, true), {
    disabled: !isReachable(),
  });
}

/** The choice of node and lifetime for a move or a ban.
 * @param {ActionRequest} request @param {boolean} isSwitchover @param {() => void} changed
 */
function placeOptions(request, isSwitchover, changed) {
  const { resources = [], nodes: all = [], inside = {} } = live.overview ?? {};
  const target = request.target ?? "";
  const row = resources.find((own) => own.name === (inside[target] ?? target));
  const active = row ? presences(row) : [];
  const stateOn = (/** @type {NodeRow} */ n) => active.find((own) => own.node === n.name)?.state;
  const isBan = request.action === "ban";
  // A move to a node that has an instance would move the promoted role instead.
  const nodes = all.filter((n) =>
    isSwitchover
      ? stateOn(n) === "unpromoted"
      : n.remote?.kind !== "bundle" && (isBan || !row?.promotable || !stateOn(n)),
  );
  const suggested = isBan
    ? (nodes.find((n) => stateOn(n) && stateOn(n) !== "promoted") ?? nodes.find(stateOn))
    : nodes.find((n) => n.available && (isSwitchover || !stateOn(n)));
  request.node ??= (suggested ?? nodes[0])?.name;
  const label = (/** @type {NodeRow} */ n) => {
    const remark = stateOn(n) === "started" ? "runs here" : (stateOn(n) ?? (!n.available && n.state.toLowerCase()));
    return remark ? `${n.name} (${remark})` : n.name;
  };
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
    h("label", { class: "field" }, isBan ? "From node" : isSwitchover ? "Promote on" : "To node", node),
    h("label", { class: "field" }, "Lifetime", lifetime),
  );
}

/** @param {ActionRequest} request */
export function perform(request, isSwitchover = false) {
  const { action } = request;
  const title = isSwitchover ? "Switch over" : TITLES[action];
  const subject =
    request.server ??
    (action === "undo" || action === "rollback"
      ? `${action === "undo" ? "" : "to "}revision ${request.target}`
      : request.target);
  const { body, footer, close, signal } = dialog(
    subject ? `${title}${/maint|ready|clear|standby|fencing|refresh/.test(action) ? ":" : ""} ${subject}` : title,
  );
  const options = (action === "move" || action === "ban") && placeOptions(request, isSwitchover, () => void preview());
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
      const confirm = button(title, () => apply(shown), {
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
