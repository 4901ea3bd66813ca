// Simulated failures, and the placement that would result.

import { post } from "./api.js";
import { VERDICTS } from "./assessment.js";
import { div, h, span, update } from "./dom.js";
import { watch } from "./live.js";
import { outlookView } from "./preview.js";
import { badge, button, card, count, failure, heading, icon, nodeBadge, notice, sentence } from "./widgets.js";

/** What the predictor says about the services and the quorum. @param {Outlook} outlook */
function verdict({ casualties, placement, quorate, reliable }) {
  const lost = placement.filter(({ before, after }) => before.length && !after.length).map(({ resource }) => resource);
  const findings = casualties.map(({ verdict, services, reasons, remedies }) =>
    notice(
      "bad",
      `${services.slice(0, 30).join(", ")}: ${VERDICTS[verdict][1].toLowerCase()}`,
      [...reasons, ...remedies.map((remedy) => `Remedy: ${remedy}`)].map(sentence).join(". "),
    ),
  );
  return [
    !quorate && notice("warn", "The cluster would have no quorum"),
    findings,
    lost.length > 0 &&
      notice("bad", `${count(lost.length, "resource")} would run nowhere`, lost.slice(0, 30).join(", ")),
    reliable && !findings.length && !lost.length && notice("ok", "Every running resource would still run"),
  ];
}

/** @type {import("./main.js").Page} */
export function whatIfPage(root, signal, [first]) {
  /** Nodes that change state, resources that fail (as JSON), and "quorum". */
  const faults = new Set(first ? [`node ${first}`] : []);
  /** @param {string} fault */
  const toggle = (fault) => () => {
    if (!faults.delete(fault)) faults.add(fault);
    redraw();
  };
  const reset = () => {
    faults.clear();
    redraw();
  };
  const isDown = (/** @type {NodeRow} */ node) => /offline|unclean/i.test(node.state);

  /** @param {NodeRow} node @param {Outlook} outlook @param {number} room */
  function nodeCard(node, { placement }, room) {
    const isChosen = faults.has(`node ${node.name}`);
    const items = placement.flatMap(({ resource, before, after }) => {
      const [was, will] = [before, after].map((all) => all.find((instance) => instance.node === node.name));
      if (!was && !will) return [];
      const fault = JSON.stringify({ resource, node: node.name });
      const state = !will
        ? "stops"
        : !was
          ? "starts here"
          : will.promoted === was.promoted
            ? faults.has(fault)
              ? "recovers"
              : "stays"
            : will.promoted
              ? "is promoted"
              : "is demoted";
      const tone = !will ? "bad" : state === "stays" ? "ok" : "info";
      const props = {
        class: `item ${tone}`,
        "aria-pressed": String(faults.has(fault)),
        disabled: !was,
        title: was && `Fail ${resource} on ${node.name}`,
      };
      return [
        {
          state,
          view: button(
            [
              icon(faults.has(fault) ? "bolt" : state === "starts here" ? "arrow" : tone),
              h("b", {}, resource),
              span("kind", will?.promoted && "promoted"),
              span("state", state),
            ],
            toggle(fault),
            props,
          ),
        },
      ];
    });
    const shown =
      items.length > room ? items.toSorted((a, b) => Number(a.state === "stays") - Number(b.state === "stays")) : items;
    return h(
      "section",
      {
        class: `card node ${isChosen ? (isDown(node) ? "info" : "bad") : isDown(node) ? "off" : "ok"}`,
        "aria-label": node.name,
      },
      div(
        "node-head",
        icon("node"),
        h("h2", {}, node.name),
        isChosen ? badge(isDown(node) ? "info" : "bad", isDown(node) ? "Returns" : "Fails") : nodeBadge(node),
      ),
      div(
        "items",
        shown.slice(0, room).map((item) => item.view),
        shown.length > room &&
          h(
            "details",
            {},
            h("summary", {}, `${shown.length - room} more`),
            div(
              "stack tight",
              shown.slice(room).map((item) => item.view),
            ),
          ),
        !items.length && span("idle", "No resources"),
      ),
      div(
        "machine",
        button(
          [icon(isDown(node) ? "power" : "bolt"), `${isDown(node) ? "Bring back" : "Fail"} ${node.name}`],
          toggle(`node ${node.name}`),
          { "aria-pressed": String(isChosen) },
        ),
      ),
    );
  }

  /** @type {() => void} */
  const redraw = watch(signal, async ({ nodes }) => {
    const chosen = nodes.filter((node) => faults.has(`node ${node.name}`));
    /** @type {SimulationRequest} */
    const request = {
      nodes_fail: chosen.filter((node) => !isDown(node)).map((node) => node.name),
      nodes_up: chosen.filter(isDown).map((node) => node.name),
      failures: [...faults].filter((fault) => fault.startsWith("{")).map((fault) => JSON.parse(fault)),
      quorum_loss: faults.has("quorum"),
    };
    const head = heading(
      "What if",
      "Click a node or a resource to simulate its failure. The cluster is not touched.",
      button([icon("bolt"), "Lose quorum"], toggle("quorum"), { "aria-pressed": String(faults.has("quorum")) }),
      button("Reset", reset, { disabled: !faults.size }),
    );
    try {
      /** @type {Outlook} */
      const outlook = await post("simulations", request);
      update(
        root,
        head,
        div(
          "nodes",
          nodes.map((node) => nodeCard(node, outlook, nodes.length > 9 ? 4 : 14)),
        ),
        h(
          "div",
          { class: "stack tight", role: "status" },
          !faults.size &&
            outlook.effects.length > 0 &&
            notice(
              "info",
              "The cluster has not settled",
              "No failure is simulated. The changes shown are those that are due anyway.",
            ),
          faults.size > 0 && verdict(outlook),
        ),
        (faults.size > 0 || outlook.effects.length > 0) &&
          card("What the cluster would do", div("pad stack", outlookView(outlook))),
      );
    } catch (error) {
      update(root, head, failure(error));
    }
  });
}
