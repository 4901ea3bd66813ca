// Several clusters side by side. The browser asks each console itself, with a token of that cluster.

import { get, session } from "./api.js";
import { div, h, span, update } from "./dom.js";
import { watch } from "./live.js";
import { problemGroups } from "./problems.js";
import { badge, button, count, heading, icon, notice, problemTone } from "./widgets.js";

/** @param {string} url @param {import("./widgets.js").Tone} tone @param {string} state @param {string} name @param {import("./dom.js").Child[]} body */
const clusterCard = (url, tone, state, name, ...body) =>
  h(
    "section",
    { class: `card node ${tone}` },
    div("node-head", icon("globe"), h("h2", {}, h("a", { href: url }, name)), badge(tone, state)),
    div("node-facts", url.startsWith("#") ? "This console" : url),
    div("items", ...body),
  );

/** @param {string} url @param {Summary} summary @param {import("./dom.js").Child} [action] */
function summaryCard(url, summary, action) {
  const troubles = problemGroups(summary.troubles);
  return clusterCard(
    url,
    troubles.length ? problemTone(troubles[0].worst) : "ok",
    troubles.length ? count(troubles.length, "problem") : "Healthy",
    summary.cluster || "Cluster",
    div(
      "columns",
      div("tile", h("strong", {}, `${summary.nodes_available} of ${summary.nodes}`), span("muted", "nodes")),
      div("tile", h("strong", {}, `${summary.resources_running} of ${summary.resources}`), span("muted", "resources")),
    ),
    troubles.slice(0, 3).map(({ root, worst }) => notice(problemTone(worst), root.text)),
    action,
  );
}

/** @param {string} url @param {() => void} redraw */
async function remoteCard(url, redraw) {
  const [key, name] = [`token:${url}`, new URL(url).hostname];
  const token = sessionStorage.getItem(key);
  const store = (/** @type {string} */ value) => {
    sessionStorage.setItem(key, value);
    redraw();
  };
  const onsubmit = (/** @type {SubmitEvent & { target: HTMLFormElement }} */ event) => {
    event.preventDefault();
    store(String(new FormData(event.target).get("token")).trim());
  };
  try {
    const response = await fetch(url + (token ? "/api/v1/summary" : "/health"), {
      headers: token ? { Authorization: `Bearer ${token}` } : {},
      signal: AbortSignal.timeout(4000),
    });
    const body = await response.json();
    if (token && response.ok)
      return summaryCard(
        url,
        body,
        button("Forget the token", () => store("")),
      );
    const form = h(
      "form",
      { class: "stack tight", onsubmit },
      h(
        "label",
        { class: "field" },
        "A read-only API token of that cluster shows details",
        h("input", { name: "token", type: "password", autocomplete: "off" }),
      ),
      h("button", {}, "Use token"),
    );
    return clusterCard(
      url,
      response.ok ? "ok" : "bad",
      response.ok ? "Quorate" : response.status === 401 ? "Token refused" : "Unhealthy",
      name,
      !response.ok && span("muted", body.reason ?? body.error),
      form,
    );
  } catch {
    return clusterCard(
      url,
      "off",
      "Unreachable",
      name,
      span("muted", "If its certificate is self-signed, open it once and accept the certificate."),
    );
  }
}

/** @type {import("./main.js").Page} */
export function clustersPage(root, signal) {
  /** @type {() => void} */
  const redraw = watch(signal, async () => {
    const own = get("summary").then(
      (summary) => summaryCard("#/", summary),
      (error) => clusterCard("#/", "off", "Unavailable", "Cluster", error.message),
    );
    const cards = await Promise.all([own, ...session.clusters.map((url) => remoteCard(url, () => redraw()))]);
    update(
      root,
      heading("Clusters", [
        "To list another cluster, start this console with ",
        h("code", {}, "--cluster https://HOST:7630"),
        ".",
      ]),
      div("nodes fixed", cards),
    );
  });
  const timer = setInterval(redraw, 5000);
  signal.addEventListener("abort", () => clearInterval(timer));
}
