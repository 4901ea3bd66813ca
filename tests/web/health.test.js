// HAProxy in front of a promotable clone on three real daemons, while 50 pages follow the cluster. Start them with ./run.

import assert from "node:assert/strict";
import { once } from "node:events";
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { Agent } from "node:https";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { ask, cluster, eventually, open, run, scratch, serve, start, stopAll } from "./lab.js";

const NODES = ["node1", "node2", "node3"];
const PAGES = 50;
const STATE = "/run/db.state";
/** The limits of the server. */
const [READERS, CONNECTIONS_PER_ADDRESS] = [4, 192];

/** An OCF root that the unprivileged server can use. */
const agents = mkdtempSync(join(tmpdir(), "crm-agents-"));
const consoles = {};
const closers = [];
let demo, token;
let loads = 0;

/** What the agent on a node has recorded. */
function isPromoted(node) {
  try {
    return readFileSync(demo.root(node) + STATE, "utf8").startsWith("promoted");
  } catch {
    return false;
  }
}

async function read(socket, request = "") {
  const connection = connect(join(scratch, socket));
  connection.write(request);
  return Buffer.concat(await connection.toArray()).toString();
}

/** The nodes that HAProxy uses in a backend. */
async function up(backend) {
  const rows = (await read("stats", "show stat\n")).split("\n").map((line) => line.split(","));
  const column = rows[0].indexOf("status");
  const used = rows.filter((row) => row[0] === backend && NODES.includes(row[1]) && row[column].startsWith("UP"));
  return used.map((row) => row[1]);
}

/** Waits until HAProxy sends clients only to a promoted node other than `former`, and returns that node. */
const primary = (former) =>
  eventually(async () => {
    const node = await read("clients");
    assert.ok(node !== former && isPromoted(node), `clients reach '${node}'`);
    assert.deepEqual(await up("primary"), [node]);
    return node;
  });

async function startHaproxy() {
  const servers = [];
  for (const node of NODES) {
    const service = createServer((client) => client.on("error", () => {}).end(node)).listen(0, "127.0.0.1");
    await once(service, "listening");
    closers.push(() => service.close());
    const port = new URL(consoles[node].origin).port;
    servers.push(`server ${node} 127.0.0.1:${service.address().port} check port ${port} check-ssl verify none`);
  }
  const backend = (name, query) => [`backend ${name}`, `option httpchk GET /resources/db/health${query}`, ...servers];
  const lines = [
    ["global", `stats socket ${join(scratch, "stats")}`, "maxconn 100", "nbthread 1"],
    ["defaults", "mode tcp", ...["connect", "client", "server", "check"].map((kind) => `timeout ${kind} 10s`)],
    ["default-server inter 500ms fall 1 rise 1"],
    ["frontend clients", `bind ${join(scratch, "clients")}`, "default_backend primary"],
    backend("primary", ""),
    backend("replicas", "?role=unpromoted"),
  ];
  writeFileSync(join(scratch, "haproxy.cfg"), `${lines.flat().join("\n")}\n`);
  const haproxy = start("haproxy", ["-db", "-f", join(scratch, "haproxy.cfg")], { stdio: "ignore" });
  await once(haproxy, "spawn");
}

/** Does what a page does: it holds a stream, and fetches the overview after every change. */
async function openPage(web) {
  const stream = await open(web, "/api/v1/stream", { token });
  assert.equal(stream.statusCode, 200);
  const agent = new Agent({ keepAlive: true });
  closers.push(() => (stream.destroy(), agent.destroy()));
  const follow = async () => {
    for await (const events of stream) {
      if (!events.includes("event: change")) continue;
      const reply = await ask(web, "/api/v1/overview", { token, agent }).catch(() => null);
      if (reply?.status === 200) loads++;
    }
  };
  follow().catch(() => {});
}

before(async () => {
  chmodSync(agents, 0o755);
  mkdirSync(join(agents, "resource.d/test"), { recursive: true });
  mkdirSync(join(agents, "asked"));
  chmodSync(join(agents, "asked"), 0o777);
  const slow = `#!/bin/sh\ntouch ${agents}/asked/$$\nwhile [ -e ${agents}/asked/$$ ]; do sleep 0.2; done\n`;
  writeFileSync(join(agents, "resource.d/test/Slow"), slow, { mode: 0o755 });

  demo = await cluster();
  run(
    demo.on("node1"),
    ["-F", "configure"],
    `primitive db ocf:crm:Stateful params state=${STATE} meta migration-threshold=1 \\
       op monitor interval=1s role=Promoted op monitor interval=2s role=Unpromoted
     clone db-clone db meta promotable=true
     commit\n`,
  );
  for (const node of NODES) {
    consoles[node] = await serve(["web", "--listen", "127.0.0.1:0"], { ...demo.on(node), OCF_ROOT: agents });
  }
  token = run(demo.on("node1"), ["web", "token", "create", "pages", "--read-only"]).trim();
  await startHaproxy();
  const web = consoles[await primary()];
  for (let page = 0; page < PAGES; page++) await openPage(web);
  await eventually(() => assert.ok(loads >= PAGES));
});

after(() => {
  closers.forEach((close) => close());
  stopAll();
  rmSync(agents, { recursive: true });
});

test("replicas that were never promoted are healthy in their role", async () => {
  const node = await primary();
  const replicas = NODES.filter((other) => other !== node);
  await eventually(async () => assert.deepEqual(await up("replicas"), replicas));
});

test("a check is answered while every reader is busy", async () => {
  const web = consoles[await primary()];
  let answered = 0;
  const slow = Array.from({ length: READERS }, () =>
    ask(web, "/api/v1/agents/ocf:test:Slow", { token }).finally(() => answered++),
  );
  const waiting = () => readdirSync(join(agents, "asked"));
  await eventually(() => assert.equal(waiting().length, READERS));
  for (const path of ["/health", "/resources/db/health"]) {
    await eventually(async () => assert.equal((await ask(web, path)).status, 200));
  }
  assert.equal(answered, 0);
  for (const name of waiting()) rmSync(join(agents, "asked", name));
  await Promise.all(slow);
});

test("a check is answered while its address has used up its connections", async () => {
  const [web, localAddress] = [consoles[await primary()], "127.0.5.1"];
  // The server closes idle connections, so a slow machine may need another round.
  await eventually(async () => {
    const target = { host: "127.0.0.1", port: new URL(web.origin).port, localAddress };
    const idle = Array.from({ length: CONNECTIONS_PER_ADDRESS }, () => connect(target).on("error", () => {}));
    try {
      await Promise.all(idle.map((connection) => once(connection, "connect")));
      assert.equal((await ask(web, "/health", { localAddress })).status, 200);
      assert.equal((await ask(web, "/api/v1/summary", { token, localAddress })).status, 503);
    } finally {
      idle.forEach((connection) => connection.destroy());
    }
  });
});

test("clients follow a switchover", async () => {
  const [former, loaded] = [await primary(), loads];
  const ban = `location away db-clone rule $role=Promoted -inf: #uname eq ${former}\ncommit\n`;
  run(demo.on(former), ["configure"], ban);
  await primary(former);
  await eventually(async () => assert.ok((await up("replicas")).includes(former)));
  await eventually(() => assert.ok(loads >= loaded + PAGES, "the pages have followed"));
  run(demo.on(former), ["-w", "configure", "delete", "away"]);
});

test("clients leave a primary that has failed", async () => {
  const former = await primary();
  rmSync(demo.root(former) + STATE);
  await primary(former);
  await eventually(async () => assert.ok(!(await up("replicas")).includes(former)));
});

test("clients leave a node whose daemon hangs", async (t) => {
  const former = await primary();
  const isDaemon = (pid) => {
    try {
      return readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0", 2).includes("crmd");
    } catch {
      return false;
    }
  };
  const daemons = demo.processes(former).filter(isDaemon);
  assert.ok(daemons.length > 0);
  const stopped = performance.now();
  for (const pid of daemons) process.kill(Number(pid), "SIGSTOP");
  await eventually(async () => assert.equal((await ask(consoles[former], "/health")).status, 503));
  t.diagnostic(`503 after ${Math.round(performance.now() - stopped)} ms`);
  await primary(former);
});
