// Form fields. Each shows part of an object, and yields the words of the statement for that part.

import { div, h, show, span } from "./dom.js";
import { button, icon } from "./widgets.js";

/** @typedef {{ view: import("./dom.js").Child, words: () => string[] }} Field */
/** @typedef {{ view: HTMLElement, get: () => string }} Input */
/** @typedef {{ help?: string, placeholder?: string | null, required?: boolean, choices?: string[], suggestions?: string[], secret?: boolean }} Options */

let serial = 0;

/** @param {string} label @param {string | undefined} value @param {Options} options @returns {Input} */
export function input(label, value = "", { help, placeholder, required, choices, suggestions, secret } = {}) {
  const id = `field-${++serial}`;
  const props = { id, "aria-describedby": help && `${id}-help`, "aria-required": required && "true" };
  const options = (/** @type {string[]} */ all) =>
    [...new Set([...all, value])].map((choice) =>
      h("option", { value: choice, selected: choice === value }, choice || (placeholder ? `(${placeholder})` : "–")),
    );
  const control = choices?.length
    ? h("select", props, options(["", ...choices]))
    : h("input", {
        ...props,
        value,
        placeholder,
        type: secret ? "password" : "text",
        list: suggestions && `${id}-list`,
        autocomplete: secret ? "new-password" : "off",
        autocapitalize: "none",
        spellcheck: "false",
      });
  const view = div(
    "field",
    span("", h("label", { for: id }, label), required && span("required", " required")),
    control,
    suggestions &&
      h(
        "datalist",
        { id: `${id}-list` },
        suggestions.map((choice) => h("option", { value: choice })),
      ),
    help && h("small", { id: `${id}-help` }, help),
  );
  return { view, get: () => (secret ? control.value : control.value.trim()) };
}

/** Inputs side by side. @param {Input[]} inputs @param {(...values: string[]) => (string | false)[]} words @returns {Field} */
export const line = (inputs, words) => ({
  view: div(
    "columns",
    inputs.map((own) => own.view),
  ),
  words: () =>
    words(...inputs.map((own) => own.get()))
      .filter((word) => word !== false)
      .filter(Boolean),
});

/** @param {string} name @param {string} value */
export const pair = (name, value) => value && `${name}=${value}`;

/** @param {Field[]} fields @returns {Field} */
export const sequence = (...fields) => ({
  view: div(
    "stack",
    fields.map((field) => div("", field.view)),
  ),
  words: () => fields.flatMap((field) => field.words()),
});

/** Puts a keyword before the words of a field, if it has any. @param {string} keyword @param {Field} field @returns {Field} */
export const prefixed = (keyword, { view, words }) => ({
  view,
  words: () => (words().length ? [keyword, ...words()] : []),
});

/** @param {string} title @param {Field} field @returns {Field} */
export const section = (title, field) => ({ ...field, view: h("fieldset", {}, h("legend", {}, title), field.view) });

/** A section that is closed while it is empty. @param {string} title @param {Field} field @returns {Field} */
export const folded = (title, field) => ({
  ...field,
  view: h("details", { class: "fold", open: field.words().length > 0 }, h("summary", {}, title), field.view),
});

/** Rows that can be added and removed.
 * @template T
 * @param {string} noun @param {(T | undefined)[]} items @param {(item?: T) => Field} make @returns {Field}
 */
export function repeated(noun, items, make) {
  /** @type {Set<Field>} */
  const fields = new Set();
  const list = div("stack tight");
  const changed = () => list.dispatchEvent(new Event("input", { bubbles: true }));
  const append = (/** @type {T | undefined} */ item) => {
    const field = make(item);
    const remove = () => {
      fields.delete(field);
      row.remove();
      add.focus();
      changed();
    };
    const row = div(
      "repeat",
      div("grow", field.view),
      button(icon("close"), remove, { class: "quiet", "aria-label": `Remove ${noun}` }),
    );
    fields.add(field);
    list.append(row);
    return row;
  };
  const add = button([icon("plus"), `Add ${noun}`], () =>
    /** @type {HTMLElement | null} */ (append(undefined).querySelector("input, select"))?.focus(),
  );
  items.forEach(append);
  return { view: div("stack tight", list, div("", add)), words: () => [...fields].flatMap((field) => field.words()) };
}

/** Name and value pairs: a field for each known parameter, and free rows for others.
 * Deprecated ones are offered only if they are set.
 * @param {Parameter[]} all @param {[string, string][]} values @param {string[]} main Those that are never folded away.
 * @returns {Field}
 */
export function parameters(all, values, main = []) {
  const given = new Map(values);
  const known = all.filter((p) => !p.deprecated || given.has(p.name));
  const fields = known.map((p) => {
    const choices = p.kind === "boolean" ? ["true", "false"] : p.choices;
    const own = input(p.name, given.get(p.name), {
      help: (p.deprecated ? "Deprecated. " : "") + (p.short || p.long.slice(0, 200)),
      placeholder: p.default,
      required: p.required,
      choices,
      secret: /passw|secret/i.test(p.name) && !/script|file/.test(p.name),
    });
    own.view.title = p.long;
    return {
      ...own,
      name: p.name,
      isMain: p.required || given.has(p.name) || main.includes(p.name) || known.length <= 6,
    };
  });
  const others = repeated(
    "value",
    values.filter(([name]) => !known.some((p) => p.name === name)),
    (own) => line([input("Name", own?.[0]), input("Value", own?.[1])], (n, v) => [n && `${n}=${v}`]),
  );
  const grid = (/** @type {boolean} */ isMain) =>
    div(
      "columns two",
      fields.filter((field) => field.isMain === isMain).map((field) => field.view),
    );
  const optional = fields.filter((field) => !field.isMain).length;
  const isFolded = optional > 0 && optional < fields.length;
  return {
    view: div(
      "stack tight",
      grid(true),
      isFolded ? h("details", {}, h("summary", {}, `${optional} more`), grid(false)) : grid(false),
      others.view,
    ),
    words: () =>
      inOrder(values, [...fields.map((field) => pair(field.name, field.get())).filter(Boolean), ...others.words()]),
  };
}

/** Keeps the existing order of pairs, so that an untouched form changes nothing.
 * @param {[string, string][]} values @param {string[]} words
 */
export function inOrder(values, words) {
  const rank = (/** @type {string} */ word) => values.findIndex(([name]) => word.startsWith(`${name}=`)) >>> 0;
  return words.toSorted((a, b) => rank(a) - rank(b));
}

/** A field that is built again when the value of an input changes.
 * @param {Input} source @param {(value: string) => Promise<Field>} make @returns {Promise<Field>}
 */
export async function dependent(source, make) {
  let [value, field] = [source.get(), await make(source.get())];
  const view = div("", field.view);
  source.view.addEventListener("input", async () => {
    if (source.get() === value) return;
    const own = (value = source.get());
    const next = await make(own);
    if (own !== value) return;
    show(view, (field = next).view);
    view.dispatchEvent(new Event("input", { bubbles: true }));
  });
  return { view, words: () => field.words() };
}
