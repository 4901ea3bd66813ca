// Reduces an edit of the configuration's text to the objects that it changes.

/**
 * The edit that turns `objects` into `text`. It names only the objects whose statements differ, so it can neither
 * alter the others nor undo what somebody else does to them. Their lines are blanked, which keeps the line numbers.
 * @param {ConfigObject[]} objects @param {string} text @returns {{ replace: string[], text: string }}
 */
export function narrowed(objects, text) {
  const lines = text.split("\n");
  const byText = new Map(objects.map((object) => [object.text.trimEnd(), object]));
  const lengths = new Set([...byText.keys()].map((own) => own.split("\n").length));
  const untouched = new Set();
  // A comment belongs to the statement after it, and a backslash continues a line.
  let isOpen = false;
  for (let at = 0; at < lines.length; at++) {
    const statement = (/** @type {number} */ length) =>
      lines
        .slice(at, at + length)
        .join("\n")
        .trimEnd();
    const length = isOpen || !lines[at].trim() ? undefined : [...lengths].find((own) => byText.has(statement(own)));
    if (length) {
      const found = statement(length);
      untouched.add(byText.get(found));
      byText.delete(found);
      lines.fill("", at, at + length);
    } else isOpen = lines[at].trim() ? /^\s*#|\\\s*$/.test(lines[at]) : isOpen;
  }
  return { replace: objects.filter((object) => !untouched.has(object)).map(({ id }) => id), text: lines.join("\n") };
}
