// The draft: edits on top of a revision, kept in this tab until they are committed.

import { ApiError, get, isLive, post, session } from "./api.js";
import { div, h, show, span } from "./dom.js";
import { fenceTestButton } from "./fence.js";
import { follow, holdBack, obstacle, outlookView, watchPreview } from "./preview.js";
import { button, code, count, dialog, diff, failure, icon, loading, messages, notice } from "./widgets.js";

/** `notes` are the manual steps of wizards. @type {{ revision: string, edits: EditRequest[], notes: string[] }} */
const draft = { revision: "", edits: [], notes: [] };

export const draftBar = h("div", { class: "draft-bar" });
export const draftChanges = new EventTarget();
const key = () => `draft:${session.user}`;

export function loadDraft() {
  Object.assign(draft, JSON.parse(sessionStorage.getItem(key()) ?? "{}"));
  save();
}

function save() {
  sessionStorage.setItem(key(), JSON.stringify(draft));
  const undo = () => {
    draft.edits.pop();
    if (draft.edits.length) save();
    else discard();
  };
  show(
    draftBar,
    draft.edits.length > 0 && [
      icon("edit"),
      span("grow", h("b", {}, "Draft"), ` · ${count(draft.edits.length, "edit")}, not committed`),
      button("Undo last edit", undo),
      button("Review and commit", review, { class: "primary" }),
    ],
  );
  draftChanges.dispatchEvent(new Event("change"));
}

function discard() {
  Object.assign(draft, { edits: [], notes: [] });
  save();
}

/** The configuration with the draft applied, and the revision that further edits are based on.
 * @returns {Promise<Configuration & { changes: Change[] }>}
 */
export async function drafted() {
  if (!draft.edits.length) return { ...(await get("configuration")), changes: [] };
  const { objects, changes, messages: said } = await check(draft.revision);
  if (!objects) throw new ApiError(422, { error: "the draft cannot be applied; review it", messages: said });
  return { revision: draft.revision, objects, changes };
}

/** Checks the draft with further edits. @param {string} revision @param {EditRequest[]} edits @returns {Promise<DraftPreview>} */
export const check = (revision, ...edits) =>
  post("configuration/preview", { revision, edits: [...draft.edits, ...edits], check_only: true });

/** @param {string} revision @param {EditRequest} edit @param {string} [note] */
export function addEdit(revision, edit, note) {
  if (!draft.edits.length) draft.revision = revision;
  draft.edits.push(edit);
  if (note) draft.notes.push(note);
  save();
}

function review() {
  const { body, footer, close, signal } = dialog("Review and commit");
  const reason = h("input", { placeholder: "Why is this change made?" });
  const periods = [
    ["", "Never"],
    ["1m", "Unless confirmed in 1 minute"],
    ["5m", "Unless confirmed in 5 minutes"],
    ["30m", "Unless confirmed in 30 minutes"],
  ];
  const rollback = h(
    "select",
    { disabled: !isLive() },
    periods.map(([value, text]) => h("option", { value }, text)),
  );
  let current = new AbortController();
  signal.addEventListener("abort", () => current.abort());
  /** @returns {Promise<DraftPreview>} */
  const load = () => post("configuration/preview", { revision: draft.revision, edits: draft.edits });
  const drop = () => {
    if (!confirm(`Discard the draft and its ${count(draft.edits.length, "edit")}?`)) return;
    discard();
    close();
  };
  const leave = () => [button("Discard draft", drop, { class: "danger apart" }), button("Keep editing", close)];

  /** An edit names only the objects that it changes, so all others stay as they are now. */
  async function rebase() {
    draft.revision = (await get("configuration")).revision;
    save();
    await preview();
  }

  /** @param {unknown} [refusal] */
  async function preview(refusal) {
    current.abort();
    if (signal.aborted) return;
    const own = (current = new AbortController()).signal;
    show(body, loading());
    show(footer, leave());
    try {
      const shown = await load();
      if (own.aborted) return;
      const barrier = obstacle(shown);
      const isBarred = Boolean(barrier) || !shown.outlook || !shown.changes.length || session.source === "report";
      const submit = button("Commit", () => commit(shown), { class: "primary", disabled: isBarred || !shown.valid });
      /** @type {HTMLInputElement} */
      const force = h("input", { type: "checkbox", onchange: () => (submit.disabled = isBarred || !force.checked) });
      show(
        body,
        refusal ? failure(refusal) : null,
        barrier,
        shown.revision !== draft.revision &&
          notice(
            "info",
            `The configuration has moved on to revision ${shown.revision}`,
            "The other changes concern other objects, and are kept.",
          ),
        messages(shown.messages),
        shown.changes.length
          ? shown.outlook && outlookView(shown.outlook)
          : notice("info", "The draft changes nothing."),
        draft.notes.map((note) => notice("info", "Manual steps", note)),
        shown.changes.length > 0 && [
          h("h3", {}, count(shown.changes.length, "changed object")),
          ...diff(shown.changes),
        ],
        shown.command && h("details", {}, h("summary", {}, "Equivalent command"), code(shown.command)),
      );
      footer.prepend(
        div(
          "terms columns",
          h("label", { class: "field" }, "Reason", reason),
          h("label", { class: "field" }, "Roll back automatically", rollback),
        ),
        div(
          "terms",
          !shown.valid && !isBarred && h("label", { class: "check" }, force, "Commit although the checks found errors"),
        ),
      );
      footer.append(submit);
      if (refusal) holdBack(submit);
      watchPreview(own, shown, load, preview);
    } catch (error) {
      show(body, failure(error));
      if (error instanceof ApiError && error.status === 409)
        footer.append(button("Preview my version on top", rebase, { class: "primary" }));
    }
  }

  /** @param {DraftPreview} shown */
  async function commit({ outlook, valid, forecast, changes, objects }) {
    current.abort();
    const progress = div("stack");
    const done = button("Close", close);
    /** @type {CommitRequest} */
    const request = {
      revision: draft.revision,
      edits: draft.edits,
      reason: reason.value,
      forecast: forecast ?? undefined,
      force: !valid,
      confirm_within: rollback.value || undefined,
    };
    show(
      body,
      progress,
      draft.notes.map((note) => notice("info", "Manual steps", note)),
    );
    show(footer, done);
    done.focus();
    const isDevice = (/** @type {ConfigObject} */ { id, kind, element }) =>
      (kind === "fencing_topology" || element.attributes.class === "stonith") && changes.some((own) => own.id === id);
    await follow(progress, signal, outlook, async () => {
      const answer = await post("configuration", request);
      discard();
      if (objects?.some(isDevice)) footer.prepend(span("", fenceTestButton()));
      return answer;
    }).catch(preview);
  }

  void preview();
}
