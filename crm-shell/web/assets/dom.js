// Builds and updates the DOM. Strings always become text nodes or attribute values; nothing here parses markup.

/** @typedef {Node | string | number | false | null | undefined} Leaf */
/** @typedef {Leaf | Leaf[] | (Leaf | (Leaf | Leaf[])[])[]} Child */
/** @typedef {Record<string, string | number | boolean | null | undefined | ((event: any) => unknown)>} Props */

const HANDLERS = ["onclick", "oninput", "onchange", "onsubmit", "onkeydown"];

/**
 * @template {HTMLElement | SVGElement} T
 * @param {T} element
 * @param {Props} props
 * @param {Child[]} children
 */
function fill(element, props, children) {
  for (const [name, value] of Object.entries(props)) {
    if (typeof value === "function") Reflect.set(element, name, value);
    else if (value === false || value === null || value === undefined) continue;
    // The content security policy forbids the attribute, but not the property.
    else if (name === "style") element.style.cssText = String(value);
    else element.setAttribute(name, value === true ? "" : String(value));
  }
  for (const child of children.flat(4)) {
    if (child instanceof Node) element.append(child);
    else if (child || child === 0) element.append(String(child));
  }
  return element;
}

/**
 * @template {keyof HTMLElementTagNameMap} K
 * @param {K} tag
 * @param {Props} props
 * @param {Child[]} children
 */
export function h(tag, props = {}, ...children) {
  return fill(document.createElement(tag), props, children);
}

/**
 * @template {keyof SVGElementTagNameMap} K
 * @param {K} tag
 * @param {Props} props
 * @param {Child[]} children
 */
export function svg(tag, props = {}, ...children) {
  return fill(document.createElementNS("http://www.w3.org/2000/svg", tag), props, children);
}

/** @param {string} name @param {Child[]} children */
export const div = (name, ...children) => h("div", { class: name || null }, ...children);
/** @param {string} name @param {Child[]} children */
export const span = (name, ...children) => h("span", { class: name || null }, ...children);

/** Replaces the content of an element. @param {Element} parent @param {Child[]} children */
export function show(parent, ...children) {
  parent.replaceChildren(...div("", ...children).childNodes);
}

/**
 * Updates the content of an element in place, so that focus, selection and scroll positions survive.
 * @param {Element} parent
 * @param {Child[]} children
 */
export function update(parent, ...children) {
  morph(parent, div("", ...children));
}

/** @param {Element} current @param {Element} wanted */
function morph(current, wanted) {
  const olds = Array.from(current.childNodes);
  const news = Array.from(wanted.childNodes);
  olds.slice(news.length).forEach((old) => old.remove());
  news.forEach((next, at) => {
    const old = olds[at];
    if (!old) current.append(next);
    else if (old.nodeName !== next.nodeName || old instanceof SVGElement !== next instanceof SVGElement)
      old.replaceWith(next);
    else if (old instanceof HTMLElement || old instanceof SVGElement) copy(old, /** @type {HTMLElement} */ (next));
    else if (old.nodeValue !== next.nodeValue) old.nodeValue = next.nodeValue;
  });
}

/** @param {HTMLElement | SVGElement} old @param {HTMLElement} next */
function copy(old, next) {
  for (const name of old.getAttributeNames()) {
    if (!next.hasAttribute(name) && name !== "open") old.removeAttribute(name);
  }
  for (const { name, value } of next.attributes) {
    if (old.getAttribute(name) === value) continue;
    if (name === "style") old.style.cssText = value;
    else old.setAttribute(name, value);
  }
  for (const name of HANDLERS) Reflect.set(old, name, Reflect.get(next, name));
  morph(old, next);
}
