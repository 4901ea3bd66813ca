// LVS and DRBD, as the kernels report them.

import { actionButton } from "./actions.js";
import { get, post, session } from "./api.js";
import { div, h, span, update } from "./dom.js";
import { watch } from "./live.js";
import { resourceTable } from "./resources.js";
import { may } from "./rights.js";
import { badge, button, card, empty, failure, heading, icon, notice, path, sentence, table, time } from "./widgets.js";

/** @param {number} bytes */
function size(bytes) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${(bytes / 1024 ** power).toFixed(power ? 1 : 0)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** @param {number} value @param {number} max @param {string} label */
const meter = (value, max, label) => span("meter", h("progress", { value, max: max || 1, "aria-label": label }), label);

/** @param {StackReport} report */
function lvsView({ node, lvs }) {
  const problems =
    lvs?.directors.flatMap(({ name, problem }) => (problem ? [notice("warn", `${name} on ${node}`, problem)] : [])) ??
    [];
  const services = (lvs?.services ?? []).map((service) => {
    const most = Math.max(...service.servers.map((server) => server.active));
    const rows = service.servers.map((server) => [
      span("mono", server.server),
      [
        server.state === "up" && server.checked === false
          ? badge("off", "Not checked")
          : badge(
              server.state === "up"
                ? "ok"
                : server.state === "down"
                  ? "bad"
                  : server.state === "checking"
                    ? "busy"
                    : "off",
              server.state === "out" ? "Drained" : sentence(server.state ?? "not checked"),
            ),
        server.reason && div("muted", server.reason),
      ],
      server.weight ?? "–",
      meter(server.active, most, `${server.active} active`),
      server.inactive,
      `${server.connections_per_second}/s`,
      div(
        "actions",
        service.director &&
          actionButton(server.state === "out" ? "restore" : "drain", service.director.replace(/:\d+$/, ""), {
            server: server.server,
          }),
      ),
    ]);
    const rates = `${service.connections_per_second} connections/s · ${size(service.bytes_in_per_second)}/s in · ${size(service.bytes_out_per_second)}/s out`;
    return card(
      [service.service, span("tag", node), span("tag", service.scheduler ?? "standby")],
      div(
        "compact-table",
        table(["Real server", "Health", "Weight", "Connections", "Inactive", "New", ""], rows, "No real servers."),
      ),
      service.fallback && badge("warn", `Fallback ${service.fallback}`),
      span("muted", rates),
    );
  });
  return [...problems, ...services];
}

/** @param {string} name @param {string} role @param {string} disk */
const replica = (name, role, disk) =>
  div(
    "replica",
    span("name", icon("disk"), h("b", {}, name)),
    div(
      "actions",
      badge(role === "Primary" ? "info" : "off", role || "Unknown"),
      badge(disk === "UpToDate" ? "ok" : /Failed|Diskless/.test(disk) ? "bad" : "warn", disk || "Unknown"),
    ),
  );

/** @param {StackReport} report */
function drbdView({ node, drbd }) {
  return drbd.map((volume) => {
    const peers = volume.peers.map((peer) => {
      const percent = peer.percent_in_sync;
      const state = peer.connection === "Connected" ? peer.replication : peer.connection;
      const link = div(
        "replication",
        badge(percent !== null ? "busy" : peer.connection === "Connected" ? "ok" : "bad", state),
        percent !== null && meter(percent, 100, `${percent.toFixed(1)} % in sync`),
        peer.out_of_sync_kib ? span("muted", `${size(peer.out_of_sync_kib * 1024)} out of sync`) : null,
      );
      return div("mirror", replica(node, volume.role, volume.disk), link, replica(peer.name, peer.role, peer.disk));
    });
    return card(
      [volume.resource, span("tag", `volume ${volume.volume}`), span("tag", `seen from ${node}`)],
      div("pad stack", peers.length ? peers : replica(node, volume.role, volume.disk)),
    );
  });
}

const STACKS = {
  lvs: {
    title: "Load balancer",
    about: "Virtual services and their real servers (LVS).",
    none: "No director is configured",
    wizard: "vip-ipvs",
    view: lvsView,
  },
  drbd: {
    title: "DRBD",
    about: "Roles, disk states and resynchronization.",
    none: "No DRBD resource is configured",
    wizard: "mysql-drbd",
    view: drbdView,
  },
};

/** @param {"lvs" | "drbd"} stack @returns {import("./main.js").Page} */
const stackPage = (stack) => (root, signal) => {
  const { title, about, none, wizard, view } = STACKS[stack];
  /** The last answer of other nodes. @type {{ at: number, reports: StackReport[], error?: unknown } | null} */
  let remote = null;
  /** @type {() => void} */
  const redraw = watch(signal, async (overview) => {
    /** @type {Stacks | null} */
    const stacks = await get("stacks").catch((error) => void update(root, heading(title, about), failure(error)));
    if (!stacks) return;
    const names = (stack === "lvs" ? stacks.directors : stacks.drbd).map((id) => overview.inside[id] ?? id);
    const rows = overview.resources.filter((row) => names.includes(row.name));
    const nodes = [...new Set(rows.flatMap((row) => row.places.map((place) => place.node)))].filter(
      (node) => node !== stacks.local?.node,
    );
    const ask = async () => {
      const at = Date.now() / 1000;
      remote = await post("stacks/query", { stack, nodes }).then(
        (reports) => ({ at, reports }),
        (error) => ({ at, reports: [], error }),
      );
      redraw();
    };
    const shown = (/** @type {StackReport} */ report) => [
      ...report.errors.map((error) => notice("bad", report.node, error)),
      ...view(report),
    ];
    const local = stacks.local ? shown(stacks.local) : [];
    const canAsk = nodes.length > 0 && overview.node !== null && may("administer");
    const absent = canAsk
      ? "It is active on other nodes. Ask them, or open the console there."
      : session.source === "daemon"
        ? nodes.length
          ? `It is active on ${nodes.join(", ")}. Open the console there.`
          : "It is not active on any node."
        : "It is read from the kernels of a running cluster.";
    update(
      root,
      heading(title, about, canAsk && button(`Ask ${nodes.length > 3 ? "the other nodes" : nodes.join(", ")}`, ask)),
      rows.length
        ? [
            div("stack", local, !local.length && !remote && notice("info", "This node has no live data", absent)),
            div(
              "stack",
              remote && [
                h("p", { class: "muted" }, "Other nodes, as of ", time(remote.at)),
                remote.error ? failure(remote.error) : null,
                ...remote.reports.flatMap(shown),
              ],
            ),
            card("Cluster resources", resourceTable(rows)),
          ]
        : div(
            "card",
            empty(
              stack === "lvs" ? "balance" : "disk",
              none,
              "A wizard sets up the whole stack.",
              may("add") &&
                h(
                  "a",
                  { class: "button", href: path("configuration", "wizards", wizard) },
                  `Open the wizard ${wizard}`,
                ),
            ),
          ),
    );
  });
  const timer = setInterval(() => document.hidden || redraw(), 2000);
  signal.addEventListener("abort", () => clearInterval(timer));
};

export const lvsPage = stackPage("lvs");
export const drbdPage = stackPage("drbd");
