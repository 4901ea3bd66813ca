// The configuration: its tabs, and the list of objects.

import { isLive, session } from "./api.js";
import { constraintsTab } from "./constraints.js";
import { div, h, show, span, update } from "./dom.js";
import { addEdit, draftChanges, drafted } from "./draft.js";
import { editorPage } from "./editor.js";
import { FORMS } from "./forms.js";
import { coalesced, watch } from "./live.js";
import { revisionsTab } from "./revisions.js";
import { may, mayChange, maySeeHistory } from "./rights.js";
import { badge, button, dialog, failure, heading, icon, loading, path, searchable, table } from "./widgets.js";
import { wizardsTab } from "./wizards.js";

/** @typedef {Awaited<ReturnType<typeof drafted>>} Drafted */

/** Calls `draw` whenever the draft or the committed configuration changes.
 * @param {HTMLElement} root @param {AbortSignal} signal @param {(configuration: Drafted) => void} draw
 */
export function watchConfiguration(root, signal, draw) {
  const load = coalesced(() => drafted().then(draw, (error) => show(root, failure(error))));
  let revision = "";
  draftChanges.addEventListener("change", load, { signal });
  watch(signal, (overview) => overview.revision !== revision && ((revision = overview.revision), load()));
}

function chooseKind() {
  const choices = Object.entries(FORMS).map(([kind, form]) =>
    h(
      "a",
      { class: "choice", href: path("configuration", "new", kind) },
      h("b", {}, form.title),
      span("muted", form.about),
    ),
  );
  show(dialog("Add to the configuration").body, div("choices", choices));
}

/** @type {import("./main.js").Page} */
function objectsTab(root, signal) {
  const view = { filter: "", limit: 100 };
  watchConfiguration(root, signal, function draw(configuration) {
    const { revision, objects, changes } = configuration;
    const row = (/** @type {ConfigObject} */ { kind, id, text }) => {
      const change = changes.find((own) => own.id === id && own.kind === kind);
      return [
        span("tag", kind),
        span(
          "name",
          h("a", { href: path("configuration", "edit", kind, id) }, id),
          change && badge("info", `${change.change} in draft`),
        ),
        span("mono muted clamp", text.replace(/ \\\n\s*/g, " ")),
        div(
          "actions",
          kind !== "node" &&
            (change?.change === "added" || mayChange("delete", kind, id)) &&
            button("Delete", () => addEdit(revision, { replace: [id] }), { "aria-label": `Delete ${id}` }),
        ),
      ];
    };
    update(
      root,
      searchable(
        view,
        () => draw(configuration),
        objects,
        (o) => o.text,
        (shown) => table(["Kind", "Name", "Definition", ""], shown.map(row)),
      ),
    );
  });
}

/** @type {import("./main.js").Page} */
export function configurationPage(root, signal, [tab = "", ...rest]) {
  if (tab === "new" || tab === "edit") return editorPage(root, signal, rest);
  /** @type {[string, string, import("./main.js").Page][]} */
  const tabs = [
    ["", "Objects", objectsTab],
    ["text", "Text", editorPage],
    ["graph", "Constraints", constraintsTab],
  ];
  if (may("add")) tabs.push(["wizards", "Wizards", wizardsTab]);
  if (isLive() && maySeeHistory()) tabs.push(["revisions", "Revisions", revisionsTab]);
  const content = div("stack", loading());
  show(
    root,
    heading(
      "Configuration",
      session.source === "report"
        ? "A report cannot be changed."
        : may("edit")
          ? "Edits collect in a draft. Nothing changes until you commit it."
          : "Your access control lists do not let you change it.",
      may("add") && button([icon("plus"), "Add"], chooseKind, { class: "primary" }),
    ),
    h(
      "nav",
      { class: "tabs", "aria-label": "Configuration" },
      tabs.map(([name, title]) =>
        h("a", { href: path("configuration", name), "aria-current": name === tab && "page" }, title),
      ),
    ),
    content,
  );
  return (tabs.find(([name]) => name === tab) ?? tabs[0])[2](content, signal, tab === "text" ? [] : rest);
}
