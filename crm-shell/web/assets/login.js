// The login page, and login links.

import { ApiError, get, post } from "./api.js";
import { div, h, show } from "./dom.js";
import { notice, sentence } from "./widgets.js";

/** Resolves once the user is logged in. @returns {Promise<Session>} */
export async function logIn() {
  const link = /^#login=(\w+)/.exec(location.hash)?.[1];
  if (link) history.replaceState(null, "", "#/");
  try {
    return await (link ? post("session", { link }) : get("session"));
  } catch (error) {
    return ask(link || !(error instanceof ApiError && error.status === 401) ? error : null);
  }
}

/** @param {unknown} firstError @returns {Promise<Session>} */
function ask(firstError) {
  const user = h("input", { autocomplete: "username", autocapitalize: "none", required: true });
  const password = h("input", { type: "password", autocomplete: "current-password", required: true });
  const submit = h("button", { class: "primary" }, "Log in");
  const alert = h("div", { role: "alert" });
  const report = (/** @type {unknown} */ error) =>
    show(alert, error instanceof Error && notice("bad", sentence(error.message)));
  const hasPasswords = document.body.dataset.passwords === "true";
  report(firstError);
  return new Promise((resolve) => {
    const onsubmit = (/** @type {Event} */ event) => {
      event.preventDefault();
      submit.disabled = true;
      post("session", { user: user.value, password: password.value })
        .then(resolve, report)
        .finally(() => {
          [submit.disabled, password.value] = [false, ""];
          password.focus();
        });
    };
    const form = h(
      "form",
      { class: "card stack", onsubmit },
      div("brand", h("img", { src: "/assets/icon.svg", alt: "" }), h("h1", {}, "crm")),
      h("p", { class: "muted" }, `Cluster console on ${location.hostname}`),
      alert,
      hasPasswords
        ? [
            h("label", { class: "field" }, "User name", user),
            h("label", { class: "field" }, "Password", password),
            submit,
            h(
              "p",
              { class: "muted" },
              "For root and members of the group haclient. Without a password, run ",
              h("code", {}, "crm web login"),
              " on this node.",
            ),
          ]
        : h("p", {}, "To log in, open the link that was printed in the terminal."),
    );
    show(document.body, h("main", { class: "login" }, form));
    user.focus();
  });
}
