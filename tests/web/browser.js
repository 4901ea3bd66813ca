// What the tests do with a page.

import assert from "node:assert/strict";
import axe from "axe-core";
import { newPage } from "./lab.js";

export const errors = [];

/** A page whose script errors and policy violations are collected in `errors`. */
export async function openPage(browser, url, options) {
  const page = await newPage(browser, options);
  page.on("pageerror", (error) => errors.push(error.stack));
  page.on(
    "console",
    (message) => /Content Security Policy|TrustedHTML/.test(message.text()) && errors.push(message.text()),
  );
  page.on("dialog", (dialog) => {
    errors.push(`a script ran: ${dialog.message()}`);
    // An open dialog would block all later tests.
    return dialog.accept();
  });
  await page.goto(url);
  return page;
}

export const button = (scope, name) => scope.getByRole("button", { name, exact: true });
export const field = (page, name) => page.getByLabel(name, { exact: true });

export async function visit(page, path) {
  await page.evaluate(async (hash) => {
    if (location.hash === hash) return;
    location.hash = hash;
    await new Promise((done) => addEventListener("hashchange", done, { once: true }));
  }, `#/${path}`);
  await page.locator("main h1").waitFor();
  await page.getByText("Loading…").waitFor({ state: "detached" });
}

/** A request with the page's session. */
export const api = (page, path, body) =>
  page.evaluate(
    async ([url, data]) => {
      const { csrf } = await (await fetch("/api/v1/session")).json();
      const headers = { "Content-Type": "application/json", "X-CSRF-Token": csrf };
      const response = await fetch(
        `/api/v1/${url}`,
        data ? { method: "POST", headers, body: JSON.stringify(data) } : {},
      );
      return { status: response.status, text: await response.text() };
    },
    [path, body],
  );

export async function addToDraft(page) {
  await button(page, "Add to draft").click();
  await page.getByRole("navigation", { name: "Configuration" }).waitFor();
}

export async function checkAccessibility(page, label) {
  await page.evaluate(axe.source);
  const { violations } = await page.evaluate("axe.run({ resultTypes: ['violations'] })");
  const serious = violations.filter(({ impact }) => impact === "serious" || impact === "critical");
  assert.deepEqual(
    serious.map(({ id, nodes }) => `${label}: ${id}: ${nodes[0].html} ${nodes[0].failureSummary}`),
    [],
  );
}
