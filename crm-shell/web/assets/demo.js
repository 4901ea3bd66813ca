// Only in `crm demo` and `crm lab`: buttons that break the machines, and what the client sees.

import { get, post } from "./api.js";
import { div, h, show, span } from "./dom.js";
import { coalesced } from "./live.js";
import { badge, button, card, dialog, duration, failure, icon } from "./widgets.js";

/** @type {Demo | null} */
let demo = null;

/** @param {AbortSignal} signal @param {() => unknown} redraw */
export function watchDemo(signal, redraw) {
  const poll = coalesced(async () => {
    demo = await get("demo").catch(() => demo);
    redraw();
  });
  const timer = setInterval(() => document.hidden || poll(), 500);
  signal.addEventListener("abort", () => clearInterval(timer));
  void poll();
}

/** @param {string} node */
export function machineControls(node) {
  const machine = demo?.machines.find(({ name }) => name === node);
  if (!machine) return null;
  /** @param {import("./widgets.js").Icon} symbol @param {string} label @param {FaultRequest["fault"]} fault */
  const control = (symbol, label, fault) =>
    button([icon(symbol), label], () =>
      post("demo", { node, fault }).catch((error) => show(dialog(label).body, failure(error))),
    );
  if (!machine.powered) return div("machine", span("muted", "Powered off"), control("power", "Power on", "power-on"));
  return div(
    "machine",
    machine.connected ? control("plug", "Pull cable", "pull-cable") : control("plug", "Plug cable in", "plug-cable"),
    control("bolt", "Crash", "crash"),
  );
}

export function clientStrip() {
  if (!demo?.client.length) return null;
  const { client, machines } = demo;
  const total = client.find((own, at) => at > 0 || own.page)?.age_ms ?? 0;
  const spans = client
    .filter((own, at) => at > 0 || own.page)
    .map((own) => {
      const server = machines.findIndex(({ name }) => own.page?.includes(name));
      const label = own.page ? (machines[server]?.name ?? own.page) : "no answer";
      return h(
        "span",
        {
          class: own.page ? `served n${server}` : "outage",
          style: `flex-grow:${own.duration_ms}`,
          title: `${label}, ${duration(own.duration_ms)}`,
        },
        own.duration_ms > total / 8 && label,
      );
    });
  const page = client.at(-1)?.page;
  const outage = client.findLast((own, at) => at > 0 && !own.page);
  return card(
    "What the client sees",
    div(
      "pad",
      div("strip", spans),
      div("scale", span("", `${duration(total)} ago`), span("wide-only", "one request every 10 ms"), span("", "now")),
    ),
    outage && badge("warn", `Last outage: ${duration(outage.duration_ms)}`),
    page ? badge("ok", page) : badge("bad", "No answer"),
  );
}
