// The history of the configuration.

import { actionButton } from "./actions.js";
import { get } from "./api.js";
import { div, h, show, span, update } from "./dom.js";
import { watch } from "./live.js";
import { may, mayChange } from "./rights.js";
import { button, code, dialog, diff, failure, notice, searchable, table, time } from "./widgets.js";

/** @param {Revision} revision */
async function showRevision({ revision, author, node, command }) {
  const { body, footer, close } = dialog(`Revision ${revision} by ${author} on ${node}`);
  show(footer, h("span", { onclick: close }, actionButton("rollback", revision)), button("Close", close));
  try {
    /** @type {Revision} */
    const { changes = [] } = await get(`revisions/${revision}`);
    show(body, code(command), changes.length ? diff(changes) : notice("info", "No object was changed."));
  } catch (error) {
    show(body, failure(error));
  }
}

/** An object that has been deleted has no rights of its own. @param {string} id */
const mayRestore = (id) => may("add") || mayChange("edit", "resource", id) || mayChange("edit", "node", id);

/** @param {Revision} r */
const row = (r) => [
  h("b", {}, r.revision),
  time(r.time),
  r.author,
  [div("", r.reason ?? span("mono clamp", r.command)), span("mono muted clamp", r.objects.join(" "))],
  div(
    "actions",
    button("Diff", () => showRevision(r)),
    r.objects.length > 0 && r.revision !== "1" && r.objects.every(mayRestore) && actionButton("undo", r.revision),
  ),
];

/** @type {import("./main.js").Page} */
export function revisionsTab(root, signal) {
  const view = { filter: "", limit: 50 };
  /** @param {Revision[]} all */
  function draw(all) {
    const text = (/** @type {Revision} */ r) => [r.author, r.reason, r.command, ...r.objects].join(" ");
    update(
      root,
      searchable(
        view,
        () => draw(all),
        all,
        text,
        (shown) => table(["Revision", "Time", "Author", "Change", ""], shown.map(row), "No commits yet."),
      ),
    );
  }
  watch(signal, () => get("revisions").then(draw, (error) => show(root, failure(error))));
}
