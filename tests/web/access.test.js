// Privilege separation, accounts and tokens, with real PAM and three real daemons. Start them with ./run.

import assert from "node:assert/strict";
import { once } from "node:events";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { Agent } from "node:https";
import { join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { ask, cluster, descendants, eventually, open, run, scratch, serve, stopAll } from "./lab.js";

/** The copies that ./run has mounted over the system's files. */
const etc = (name) => join(process.env.CRM_WEB_ETC, name);
const originals = ["passwd", "shadow", "pam.d/crm-web"].map((name) => [etc(name), readFileSync(etc(name))]);
const restore = () => originals.forEach(([file, content]) => writeFileSync(file, content));
const edit = (name, from, to) => writeFileSync(etc(name), readFileSync(etc(name), "utf8").replace(from, to));

let node1, node2, web, other;
const shell = (...words) => run(node1, words).trim();
const status = async (who, server = web) => (await ask(server, "/api/v1/session", who)).status;

/** The status of the login, and the options of requests in that session. */
async function logIn(user, localAddress) {
  const reply = await ask(web, "/api/v1/session", { body: { user, password: `password of ${user}` }, localAddress });
  const headers = { Cookie: reply.headers["set-cookie"]?.[0].split(";")[0], "X-CSRF-Token": reply.body.csrf };
  return { status: reply.status, session: { headers, localAddress } };
}

before(async () => {
  const demo = await cluster();
  [node1, node2] = ["node1", "node2"].map(demo.on);
  [web, other] = await Promise.all([node1, node2].map((node) => serve(["web", "--listen", "127.0.0.1:0"], node)));
});

afterEach(restore);
after(stopAll);

test("requests are handled without privileges, and the daemon sees their user", async () => {
  const [server] = descendants(web.child.pid);
  const state = readFileSync(`/proc/${server}/status`, "utf8");
  for (const line of [/^Uid:(\t[1-9]\d*){4}$/m, /^Groups:\s*$/m, /^CapPrm:\t0+$/m, /^NoNewPrivs:\t1$/m]) {
    assert.match(state, line);
  }
  const { session } = await logIn("web-admin");
  const { revision } = (await ask(web, "/api/v1/overview", session)).body;
  const body = { revision, edits: [{ text: "tag all fence" }] };
  assert.equal((await ask(web, "/api/v1/configuration", { ...session, body })).status, 200);
  assert.equal((await ask(web, "/api/v1/revisions", session)).body[0].author, "web-admin");
});

test("PAM gets the client's address, for passwords and for tokens", async () => {
  const rules = join(scratch, "access.conf");
  appendFileSync(etc("pam.d/crm-web"), `account required pam_access.so accessfile=${rules}\n`);
  for (const [text, expected] of [
    ["-:web-admin:ALL EXCEPT LOCAL", 401],
    ["-:web-admin:127.0.2.13", 401],
    ["+:web-admin:127.0.2.0/24\n-:ALL:ALL", 200],
  ]) {
    writeFileSync(rules, `${text}\n`);
    assert.equal((await logIn("web-admin", "127.0.2.13")).status, expected, text);
  }
  const token = shell("web", "token", "create", "placed", "--user", "web-admin");
  assert.equal(await status({ token, localAddress: "127.0.2.14" }), 200);
  assert.equal(await status({ token, localAddress: "127.0.3.14" }), 401);
});

test("sessions, streams, links and tokens end with the account", async () => {
  const { session } = await logIn("web-leaver");
  const token = shell("web", "token", "create", "leaver", "--user", "web-leaver");
  const link = shell("web", "login", "--user", "web-leaver").split("#login=")[1];
  assert.equal(await status({ token }), 200);
  const ended = once((await open(web, "/api/v1/stream", session)).resume(), "end");
  // As 'usermod -L -e 1' does.
  edit("shadow", /^web-leaver:([^:]*):.*$/m, "web-leaver:!$1:20000:::::1:");
  await eventually(async () => assert.equal(await status({ token }), 401));
  assert.equal((await ask(web, "/api/v1/tokens", { ...session, body: { name: "more" } })).status, 401);
  assert.equal((await ask(web, "/api/v1/session", { body: { link } })).status, 401);
  await ended;
  restore();
  assert.deepEqual([await status({ token }), await status({ token }, other), await status(session)], [200, 200, 401]);
  edit("passwd", /^web-leaver:x:\d+/m, "web-leaver:x:61999");
  assert.deepEqual([await status({ token }), await status({ token }, other)], [401, 401]);
});

test("sessions are listed and ended", async () => {
  const [first, second] = [await logIn("web-reader", "127.0.4.1"), await logIn("web-reader", "127.0.4.2")];
  const both = async () => [await status(first.session), await status(second.session)];
  const [, id] = /^(\w+) +web-reader +127\.0\.4\.1 /m.exec(shell("web", "session", "list"));
  assert.equal(shell("web", "session", "end", id), "1 session ended");
  assert.deepEqual(await both(), [401, 200]);
  assert.throws(() => shell("web", "session", "end", id), /there is no session/);
  shell("web", "session", "end", "--user", "web-reader");
  assert.deepEqual(await both(), [401, 401]);
});

test("a token is valid on every node until it expires or is revoked on any", async () => {
  const { session } = await logIn("web-admin");
  const create = async (body) => (await ask(web, "/api/v1/tokens", { ...session, body })).body;
  const listed = async (name) => (await ask(web, "/api/v1/tokens", session)).body.find((it) => it.name === name);
  const { secret: token } = await create({ name: "roaming" });
  assert.equal((await listed("roaming")).last_used, null);
  await eventually(async () => assert.equal(await status({ token }, other), 200));
  await eventually(async () => assert.ok((await listed("roaming")).last_used > 0));
  run(node2, ["web", "token", "revoke", "roaming"]);
  await eventually(async () => assert.equal(await status({ token }), 401));

  const brief = await create({ name: "brief", expires_in_s: 1 });
  assert.equal(brief.expires, (await listed("brief")).created + 1);
  await eventually(async () =>
    assert.match((await ask(other, "/api/v1/session", { token: brief.secret })).body.error, /brief expired at/),
  );
});

test("a connection outlasts a request that is refused before its body is read", async () => {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  const ports = new Set();
  for (const [path, expected] of [
    ["/api/v1/configuration", 401],
    ["/api/v1/overview", 405],
    ["/api/v1/session", 413],
    ["/nothing", 404],
  ]) {
    const response = await open(web, path, { agent, body: { reason: "x".repeat(1 << 20) } });
    ports.add(response.socket.localPort);
    await response.toArray();
    assert.equal(response.statusCode, expected);
  }
  agent.destroy();
  assert.equal(ports.size, 1);
});

test("neither process outlives the other", async () => {
  const [server] = descendants(other.child.pid);
  other.child.kill("SIGKILL");
  await eventually(() => assert.rejects(ask(other, "/health"), { code: "ECONNREFUSED" }, `${server} still serves`));
  const exit = once(web.child, "exit");
  process.kill(Number(descendants(web.child.pid)[0]), "SIGKILL");
  assert.deepEqual(await exit, [1, null]);
});
