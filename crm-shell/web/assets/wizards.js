// The wizards of `crm script`.

import { catalog, get, post } from "./api.js";
import { div, h, show, span } from "./dom.js";
import { addEdit, check, drafted } from "./draft.js";
import { input } from "./fields.js";
import { card, failure, messages, path, sentence } from "./widgets.js";

/** @type {import("./main.js").Page} */
export async function wizardsTab(root, _signal, [name]) {
  if (name) return show(root, wizardForm(await get(`wizards/${encodeURIComponent(name)}`)));
  const { wizards } = await catalog();
  const choice = (/** @type {Catalog["wizards"][0]} */ w) =>
    h(
      "a",
      { class: "choice", href: path("configuration", "wizards", w.name) },
      h("b", {}, w.name),
      span("muted", sentence(w.about)),
    );
  const categories = [...new Set(wizards.map((wizard) => wizard.category))].sort();
  show(
    root,
    categories.map((category) =>
      card(category, div("pad choices", wizards.filter((wizard) => wizard.category === category).map(choice))),
    ),
  );
}

/** @param {Wizard} wizard */
function wizardForm(wizard) {
  const inputs = wizard.parameters.map((p) =>
    input(p.name, "", { required: p.required, placeholder: p.default ?? p.type, help: sentence(p.about) }),
  );
  const outcome = div("stack tight");
  const onsubmit = async (/** @type {Event} */ event) => {
    event.preventDefault();
    const values = Object.fromEntries(
      wizard.parameters.map((p, at) => [p.name, inputs[at].get()]).filter(([, value]) => value),
    );
    try {
      /** @type {WizardResult} */
      const { text, after } = await post(`wizards/${encodeURIComponent(wizard.name)}`, { values });
      const { revision } = await drafted();
      const result = await check(revision, { text, merge: true });
      if (!result.objects) return show(outcome, messages(result.messages));
      addEdit(revision, { text, merge: true }, after.trim());
      location.hash = path("configuration");
    } catch (error) {
      show(outcome, failure(error));
    }
  };
  const help = h("p", { class: "muted" }, wizard.help);
  return card(
    `${wizard.name}: ${wizard.about}`,
    h(
      "form",
      { class: "pad stack", onsubmit },
      help,
      div(
        "columns two",
        inputs.map((own) => own.view),
      ),
      outcome,
      div("actions", h("button", { class: "primary" }, "Add to draft")),
    ),
  );
}
