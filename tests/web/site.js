// A CIB with what real clusters have: bundles, clones, long names and failures. And kernel reports of LVS and DRBD.

const AGENTS = {
  dummy: 'class="ocf" provider="pacemaker" type="Dummy"',
  stateful: 'class="ocf" provider="pacemaker" type="Stateful"',
  ipmi: 'class="stonith" type="fence_ipmilan"',
  podman: 'class="ocf" provider="heartbeat" type="podman"',
  remote: 'class="ocf" provider="pacemaker" type="remote"',
};
export const HOSTS = ["controller-0", "controller-1", "controller-2"];
export const DEVICES = HOSTS.map((_, at) => `stonith-fence_ipmilan-52540000000${at}`);

const pairs = (tag, id, values) =>
  `<${tag} id="${id}-${tag}">${Object.entries(values)
    .map(([name, value]) => `<nvpair id="${id}-${name}" name="${name}" value="${value}"/>`)
    .join("")}</${tag}>`;
const primitive = (id, agent, content = "") => `<primitive id="${id}" ${AGENTS[agent]}>${content}</primitive>`;

/** The last operation of a resource; a monitor has failed. */
function history([id, agent, operation]) {
  const [code, interval] = operation === "monitor" ? [1, 2000] : [0, 0];
  const key = "1:1:0:00000000-0000-0000-0000-000000000000";
  return `<lrm_resource id="${id}" ${AGENTS[agent]}><lrm_rsc_op id="${id}_last_0" operation="${operation}" operation_key="${id}_${operation}_${interval}" transition-key="${key}" transition-magic="0:${code};${key}" call-id="5" rc-code="${code}" op-status="0" interval="${interval}" last-rc-change="1700000000" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/></lrm_resource>`;
}

const state = (name, standing, attributes, operations) =>
  `<node_state id="${name}" uname="${name}" ${standing}><transient_attributes id="${name}">${pairs("instance_attributes", `status-${name}`, attributes)}</transient_attributes><lrm id="${name}"><lrm_resources>${operations.map(history).join("")}</lrm_resources></lrm></node_state>`;

/**
 * db and the bundle are promoted on controller-0. web has failed on controller-2, and a member of the cloned group is
 * missing on controller-1. With `isLost`, controller-0 has to be fenced.
 */
export function siteCib(isLost = false) {
  const role = (at) => (at ? "start" : "promote");
  const hosts = HOSTS.map((name, at) =>
    state(
      name,
      isLost && !at
        ? 'in_ccm="false" crmd="offline" join="down" expected="member"'
        : 'in_ccm="true" crmd="online" join="member" expected="member"',
      { "master-db": at ? 5 : 10, ...(at === 2 && { "fail-count-web#monitor_2000": 1 }) },
      [
        ["db", "stateful", role(at)],
        ["web", "dummy", at === 2 ? "monitor" : "start"],
        ["lock", "dummy", "start"],
        ["share", "dummy", at === 1 ? "stop" : "start"],
        [DEVICES[at], "ipmi", "start"],
        [`redis-bundle-podman-${at}`, "podman", "start"],
        [`redis-bundle-${at}`, "remote", "start"],
        ...(at ? [] : [["address", "dummy", "start"]]),
      ],
    ),
  );
  const guests = HOSTS.map((_, at) =>
    state(`redis-bundle-${at}`, 'remote_node="true" in_ccm="true"', { "master-redis": at ? 5 : 10 }, [
      ["redis", "stateful", role(at)],
    ]),
  );
  const device = (id, at) =>
    primitive(
      id,
      "ipmi",
      pairs("instance_attributes", id, {
        ipaddr: `192.0.2.${at + 1}`,
        pcmk_host_list: HOSTS[(at + 1) % 3],
        password: "example",
      }),
    );
  return `<cib validate-with="pacemaker-3.7" crm_feature_set="3.4.1" admin_epoch="0" epoch="1" num_updates="0" have-quorum="1" dc-uuid="${HOSTS[1]}"><configuration><crm_config/>
    <nodes>${HOSTS.map((name) => `<node id="${name}" uname="${name}"/>`).join("")}</nodes><resources>
    <clone id="db-clone">${pairs("meta_attributes", "db-clone", { promotable: true, "clone-max": 3 })}${primitive("db", "stateful")}</clone>
    <clone id="web-clone">${pairs("meta_attributes", "web-clone", { "clone-max": 3, "migration-threshold": 1 })}${primitive("web", "dummy", '<operations><op id="web-monitor" name="monitor" interval="2s"/></operations>')}</clone>
    <clone id="storage-clone">${pairs("meta_attributes", "storage-clone", { "clone-max": 3 })}<group id="storage">${primitive("lock", "dummy")}${primitive("share", "dummy")}</group></clone>
    <bundle id="redis-bundle"><meta_attributes id="redis-bundle-meta"/><podman image="registry.example/redis" network="host" promoted-max="1" replicas="3"/><network control-port="3124"/>
      <storage><storage-mapping id="redis-data" source-dir="/var/lib/redis" target-dir="/data" options="rw"/></storage>${primitive("redis", "stateful", pairs("meta_attributes", "redis", { notify: false }))}</bundle>
    ${primitive("address", "dummy")}${DEVICES.map(device).join("")}</resources>
    <constraints>${DEVICES.map((id, at) => `<rsc_location id="${id}-avoids" rsc="${id}" node="${HOSTS[(at + 1) % 3]}" score="-INFINITY"/>`).join("")}</constraints>
    </configuration><status>${hosts.join("")}${guests.join("")}</status></cib>`;
}

const server = (address, health, active, reason = null) => ({
  server: address,
  state: health,
  reason,
  weight: health === "up" ? 100 : 0,
  active,
  inactive: active * 3,
  connections_per_second: health === "up" ? active >> 3 : 0,
});
const peer = (name, connection, disk, replication, percent = null) => ({
  name,
  connection,
  role: connection === "Connected" ? "Secondary" : "Unknown",
  disk,
  replication,
  percent_in_sync: percent,
  out_of_sync_kib: disk === "UpToDate" ? 0 : 73_400_320,
});

/** A simulated response of /api/v1/stacks. */
export const STACKS = {
  directors: ["address"],
  drbd: ["db"],
  local: {
    node: HOSTS[0],
    errors: [],
    lvs: {
      directors: [{ name: "address", role: "active", problem: null }],
      services: [
        {
          service: "tcp [2001:db8:10:20::443]:443",
          director: "address",
          scheduler: "wlc",
          fallback: null,
          connections_per_second: 412,
          bytes_in_per_second: 1_830_000,
          bytes_out_per_second: 0,
          servers: [
            server("[2001:db8:10:21::11]:443", "up", 1840),
            server("[2001:db8:10:21::12]:443", "up", 1463),
            server("[2001:db8:10:21::13]:443", "down", 0, "GET /health returned 503 Service Unavailable"),
            server("[2001:db8:10:21::14]:443", "out", 37),
          ],
        },
      ],
    },
    drbd: [
      {
        resource: "postgresql-data",
        volume: "0",
        role: "Primary",
        disk: "UpToDate",
        peers: [
          peer(HOSTS[1], "Connected", "Inconsistent", "SyncSource", 63.4),
          peer(HOSTS[2], "Connecting", "DUnknown", "Off"),
        ],
      },
    ],
  },
};

const parameter = (name, more) => ({
  name,
  kind: "string",
  required: false,
  default: null,
  short: "",
  long: "",
  ...more,
});

/** A simulated description of a fence agent, which need not be installed. */
export const IPMI = {
  name: "stonith:fence_ipmilan",
  short: "Fence agent for IPMI",
  parameters: [
    parameter("action", { required: true, default: "reboot" }),
    parameter("plug", { required: true }),
    ...["auth", "cipher", "ip", "ipport", "lanplus", "password", "username"].map((name) => parameter(name)),
    ...["ipaddr", "login", "passwd"].map((name) => parameter(name, { deprecated: true })),
  ],
  operations: [{ name: "monitor", timeout: null, interval: null, role: null }],
};
