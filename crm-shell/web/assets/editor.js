// Edits one object in a form beside its text, or the whole configuration as text. The server keeps the two in step.

import { catalog } from "./api.js";
import { bundleXml } from "./bundles.js";
import { div, h, show } from "./dom.js";
import { addEdit, check, drafted } from "./draft.js";
import { fenceTestButton } from "./fence.js";
import { FORMS } from "./forms.js";
import { colocationSentences } from "./relations.js";
import { may, mayChange } from "./rights.js";
import { narrowed } from "./statements.js";
import { badge, button, card, dialog, empty, failure, heading, messages, notice, path } from "./widgets.js";

/** Kinds of which "add" opens the existing object. */
const SINGLE = ["property", "rsc_defaults", "op_defaults", "fencing_topology"];

/** Whether the open editor has input that is not in the draft. */
export const unsaved = { exists: false };

/** @param {string} revision @param {ConfigObject} object */
function rename(revision, { id }) {
  const { body, footer, close } = dialog(`Rename ${id}`);
  const name = h("input", { value: id, autocapitalize: "none", spellcheck: "false" });
  const problem = div("stack tight");
  async function submit() {
    const edit = { replace: [id], rename: name.value.trim() };
    try {
      const result = await check(revision, edit);
      if (!result.objects) return show(problem, messages(result.messages));
      addEdit(revision, edit);
      location.hash = path("configuration");
    } catch (error) {
      show(problem, failure(error));
    }
  }
  show(
    body,
    h("label", { class: "field" }, "New name", name),
    h("p", { class: "muted" }, "References to it follow. The review shows whether it would restart."),
    problem,
  );
  show(footer, button("Cancel", close), button("Add to draft", submit, { class: "primary" }));
  name.select();
}

/** The words of a form as part of an edit. @param {string[]} words @param {ConfigObject | undefined} object */
function definition(words, object) {
  const text = object?.kind === "bundle" && bundleXml(words, object);
  return text ? { text } : { words };
}

/** A text area with line numbers. @param {string} text */
function textEditor(text) {
  const area = h(
    "textarea",
    { "aria-label": "Configuration text", spellcheck: "false", autocapitalize: "none", wrap: "off" },
    text,
  );
  const gutter = h("div", { class: "gutter", "aria-hidden": "true" });
  /** @param {Message[]} said */
  const mark = (said = []) => {
    const lines = area.value.split("\n");
    area.rows = Math.max(10, lines.length + 1);
    show(
      gutter,
      lines.map((_, at) => div(said.some((m) => m.line === at + 1) ? "marked" : "", at + 1)),
    );
  };
  mark();
  return { area, mark, view: div("editor", gutter, area) };
}

/** @type {import("./main.js").Page} */
export async function editorPage(root, signal, [kind, id]) {
  const [{ revision, objects }, known] = await Promise.all([drafted(), catalog()]);
  const object = objects.find((own) => own.kind === kind && (id ? own.id === id : SINGLE.includes(kind)));
  if (id ? !object : kind && !FORMS[kind])
    return show(root, empty("info", "There is no such object", "It may have been deleted."));
  const edited = object ? [object] : kind ? [] : objects;
  const replace = edited.map((own) => own.id);
  /** @type {import("./forms.js").Form | undefined} */
  const form = FORMS[object?.element.attributes.class === "stonith" && kind === "primitive" ? "stonith" : kind];
  const { area, mark, view } = textEditor(edited.map((own) => own.text).join("\n"));
  const [formView, state, diagnostics] = [div("pad"), h("div", { role: "status" }), div("stack tight")];
  const meaning = div("");
  const isWritable = object ? mayChange("edit", object.kind, object.id) : may(kind ? "add" : "edit");
  area.readOnly = !isWritable;
  const save = button("Add to draft", submit, { class: "primary", disabled: true });
  /** @type {EditRequest} */
  let edit = { replace, text: area.value };
  /** @type {() => string[]} */
  let words = Array;
  /** The object that the form was built from. */
  let source = object;
  let [latest, timer] = [0, 0];

  /** The objects that an edit defines. @param {DraftPreview} result */
  const defined = (result) =>
    result.objects?.filter(
      (own) => (own.kind === object?.kind && own.id === object.id) || !objects.some((old) => old.id === own.id),
    ) ?? [];

  /** States a colocation in words, since the order of its resources is easily misread. @param {ConfigObject | undefined} shown */
  function explain(shown) {
    const sentences = shown?.kind === "colocation" ? colocationSentences(shown) : [];
    show(meaning, sentences.length > 0 && notice("info", "This means", sentences.slice(0, 30).join("\n")));
  }

  /** Shows the form, unless it would lose part of the object. @param {ConfigObject | undefined} shown */
  async function buildForm(shown) {
    if (!form) return;
    const own = latest;
    const names = (/** @type {string[]} */ ...kinds) =>
      objects.filter((o) => kinds.includes(o.kind) && o !== object).map((o) => o.id);
    const field = await form.build({
      element: shown?.element ?? { tag: "", attributes: {}, children: [] },
      text: shown?.text ?? "",
      catalog: known,
      names,
    });
    const built = () => [form.keyword ?? kind, ...field.words()];
    const again =
      shown && defined(await check(revision, edit, { replace: [shown.id], ...definition(built(), shown) }))[0];
    if (own !== latest) return;
    [words, source] = [built, shown];
    show(
      formView,
      !shown || (again && isSame(again.element, shown.element))
        ? field.view
        : notice("info", "Edit this object as text", `The form cannot express ${lost(shown.element, again?.element)}.`),
    );
    formView.classList.toggle("text-only", !formView.querySelector("input, select, button"));
    // Another name would define another object, and delete this one.
    const name = formView.querySelector("input");
    if (name && name.value === object?.id) name.readOnly = true;
    if (isWritable) return;
    formView.querySelectorAll("button").forEach((control) => control.remove());
    formView.querySelectorAll("input, select").forEach((control) => control.setAttribute("disabled", ""));
  }

  /** @param {boolean} isForm */
  async function validate(isForm) {
    const own = latest;
    try {
      const result = await check(revision, edit);
      if (own !== latest || signal.aborted) return;
      const made = defined(result);
      if (object && result.objects && made.length && !made.some((other) => other.id === object.id))
        throw new Error(
          `This would delete ${object.id} with its constraints and group membership. To change its name, use Rename.`,
        );
      if (isForm) area.value = result.objects ? made.map((o) => o.text).join("\n") : words().join(" ");
      // For a form, positions refer to a text that the user does not see.
      const said = result.messages.map((m) => (isForm ? { ...m, line: null } : m));
      mark(said);
      // What a form still needs, though the cluster would accept the object without it.
      const missing = [...formView.querySelectorAll("input")].map((own) => own.validationMessage);
      const needs = isForm ? missing.filter(Boolean) : [];
      show(
        diagnostics,
        needs.map((text) => notice("info", text)),
        messages(said),
      );
      explain(kind ? made[0] : undefined);
      show(
        state,
        needs.length
          ? badge("warn", "Incomplete")
          : result.valid
            ? badge("ok", "Valid")
            : badge(
                result.objects ? "warn" : "bad",
                result.objects ? "The checks found errors" : "Incomplete or invalid",
              ),
      );
      // An edit that changes nothing could only conflict with those of others.
      const isIdle = !isForm && !edit.replace?.length && !edit.text?.trim();
      save.disabled = !result.objects || needs.length > 0 || isIdle;
      if (!isForm && made.length === 1 && made[0].kind === (form?.keyword ?? kind)) await buildForm(made[0]);
    } catch (error) {
      if (own !== latest) return;
      show(state, badge("bad", "Not accepted"));
      show(diagnostics, failure(error));
    }
  }

  /** @param {boolean} isForm */
  function changed(isForm) {
    edit = isForm ? { replace, ...definition(words(), source) } : narrowed(edited, area.value);
    latest += 1;
    unsaved.exists = true;
    save.disabled = true;
    show(state, badge("busy", "Checking"));
    if (!isForm) mark();
    clearTimeout(timer);
    timer = window.setTimeout(() => validate(isForm), 250);
  }

  function submit() {
    unsaved.exists = false;
    addEdit(revision, edit);
    location.hash = path("configuration");
  }

  formView.addEventListener("input", () => changed(true));
  area.addEventListener("input", () => changed(false));
  await buildForm(object);
  explain(object);
  const text = div(
    "stack sticky",
    card("Text", view, state),
    meaning,
    diagnostics,
    isWritable &&
      div(
        "actions",
        h(
          "a",
          { class: "button", href: path("configuration"), onclick: () => void (unsaved.exists = false) },
          "Cancel",
        ),
        save,
      ),
  );
  if (!kind) return show(root, text);
  show(
    root,
    heading(
      object
        ? `${isWritable ? "Edit " : ""}${object.id}`
        : `New ${form?.title.replace(/^[A-Z][a-z]/, (start) => start.toLowerCase())}`,
      form ? `${form.about}.` : kind,
      object && form === FORMS.stonith && fenceTestButton(),
      object &&
        kind !== "node" &&
        !SINGLE.includes(kind) &&
        mayChange("delete", kind, object.id) &&
        button("Rename", () => rename(revision, object)),
    ),
    form ? div("split", card("Form", formView), text) : text,
  );
}

/** The attributes and name-value pairs in an element. @param {Xml} element @returns {string[]} */
const parts = ({ tag, attributes, children }) =>
  tag === "nvpair"
    ? [`${attributes.name}=${attributes.value}`]
    : [
        tag,
        ...Object.entries(attributes).flatMap(([name, value]) => (name === "id" ? [] : `${name}=${value}`)),
        ...children.flatMap(parts),
      ];

/** Names what a form would drop from an object. @param {Xml} whole @param {Xml | undefined} reproduced */
function lost(whole, reproduced) {
  const kept = reproduced && parts(reproduced);
  const missing = parts(whole).filter((part) => (kept ? !kept.includes(part) : /[\r\n]/.test(part)));
  return [...new Set(missing.map((part) => part.split("=")[0]))].slice(0, 5).join(", ") || "its structure";
}

/** Whether two elements differ only in generated ids and in the order of different kinds of children.
 * @param {Xml} a @param {Xml} b
 */
function isSame(a, b) {
  /** @param {Xml} element @returns {unknown} */
  const essence = ({ tag, attributes, children }) => [
    tag,
    Object.entries(attributes)
      .filter(
        ([name, value]) =>
          (name !== "id" || /_ref$|^(primitive|group|role)$/.test(tag)) && `${name}=${value}` !== "boolean-op=and",
      )
      .sort(),
    children
      .filter(
        (child) => child.children.length || !/_attributes$|^operations$/.test(child.tag) || child.attributes["id-ref"],
      )
      .toSorted((x, y) => x.tag.localeCompare(y.tag))
      .map(essence),
  ];
  return JSON.stringify(essence(a)) === JSON.stringify(essence(b));
}
