// Bundles as XML. Below the schema pacemaker-4.0, the language has no words for one that uses podman.

/** @param {string} tag @param {Record<string, string>} attributes @returns {Xml} */
const element = (tag, attributes = {}) => ({ tag, attributes, children: [] });

/** @param {Xml} xml @returns {string} */
function markup({ tag, attributes, children }) {
  const escaped = (/** @type {string} */ value) => value.replace(/[&<>"'\\]/g, (c) => `&#${c.charCodeAt(0)};`);
  const pairs = Object.entries(attributes).map(([name, value]) => ` ${name}="${escaped(value)}"`);
  return `<${tag}${pairs.join("")}>${children.map(markup).join("")}</${tag}>`;
}

/**
 * The `xml` statement that means the same as the words of a bundle's form. The resource inside, the IDs and the order
 * of the parts are those of `object`. Null if `object` has words, or if the result would lose something.
 * @param {string[]} words @param {ConfigObject} object
 */
export function bundleXml([, , ...words], { element: old, text }) {
  const inside = /<primitive[^>]*\/>|<primitive[^]*<\/primitive>/.exec(text)?.[0] ?? "";
  if (!text.startsWith("xml ") || text.replace(inside, "").includes("<!--")) return null;
  const oldPart = (/** @type {string} */ tag) => old.children.find((part) => part.tag === tag);
  const meta = element(
    "meta_attributes",
    oldPart("meta_attributes")?.attributes ?? { id: `${old.attributes.id}-meta` },
  );
  const parts = oldPart(meta.tag) || words.includes("meta") ? [meta] : [];
  let [part, current] = [meta, meta];
  for (const [at, word] of words.entries()) {
    const [, name, value] = /^([^=]+)=([^]*)$/.exec(word) ?? [];
    if (words[at - 1] === "primitive") {
      if (word !== oldPart("primitive")?.attributes.id) return null;
    } else if (name && current === meta) {
      const pair = oldPart(meta.tag)?.children.find((own) => own.attributes.name === name);
      meta.children.push(
        element("nvpair", { id: pair?.attributes.id ?? `${meta.attributes.id}-${name}`, name, value }),
      );
    } else if (name) current.attributes[name] = value;
    else if (word === "meta") current = meta;
    else if (word.endsWith("-mapping")) part.children.push((current = element(word)));
    else parts.push((part = current = element(word)));
  }
  const order = (/** @type {Xml} */ { tag }) => old.children.findIndex((own) => own.tag === tag) >>> 0;
  const content = parts
    .sort((a, b) => order(a) - order(b))
    .map((own) => (own.tag === "primitive" ? inside : markup(own)));
  return `xml '${markup({ ...old, children: [] }).replace(/<\/bundle>$/, "")}${content.join("")}</bundle>'`;
}
