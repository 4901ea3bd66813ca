// Starts the programs that the tests, the screenshot and the benchmark drive, and stops them at the end.

import { execFileSync, spawn } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, readdirSync, rmSync } from "node:fs";
import { request as httpsRequest } from "node:https";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { chromium } from "playwright-core";

export const repository = resolve(import.meta.dirname, "../..");
export const crm = resolve(process.env.CRM ?? join(repository, "target/debug/crm"));
export const scratch = mkdtempSync(join(tmpdir(), "crm-web-"));

const children = [];

export function stopAll() {
  for (const child of children.splice(0)) child.kill();
}

process.on("exit", () => {
  stopAll();
  rmSync(scratch, { recursive: true, force: true });
});

/** Starts a program that is stopped at the end. */
export function start(program, words, options) {
  const child = spawn(program, words, options);
  children.push(child);
  return child;
}

/** Runs `crm` until it prints the URL of a console. */
export function serve(words, env = {}) {
  const child = start(crm, words, { env: { ...process.env, ...env }, stdio: ["ignore", "pipe", "pipe"] });
  let output = "";
  return new Promise((done, fail) => {
    child.stderr.on("data", (data) => (output += data));
    child.stdout.on("data", (data) => {
      output += data;
      const url = /Web console: (\S+)\n/.exec(output)?.[1];
      if (url) done({ url, origin: new URL(url).origin, child });
    });
    child.on("exit", (status) => fail(new Error(`crm ${words.join(" ")} exited with ${status}:\n${output}`)));
  });
}

/** Processes and threads may exit while they are read. */
function unlessGone(read) {
  try {
    return read() ?? [];
  } catch {
    return [];
  }
}

export function descendants(pid) {
  const tasks = unlessGone(() => readdirSync(`/proc/${pid}/task`));
  const own = tasks.flatMap((task) =>
    unlessGone(() => readFileSync(`/proc/${pid}/task/${task}/children`, "utf8").match(/\d+/g)),
  );
  return own.flatMap((child) => [child, ...descendants(child)]);
}

/**
 * Three daemons in the demo's lab. `on(node)` is the environment in which `crm` talks to that node's daemon,
 * `processes(node)` are the node's process IDs, and `root(node)` is its root directory.
 */
export async function cluster() {
  const demo = await serve(["demo", "--console"]);
  const processes = (node) =>
    descendants(demo.child.pid).filter(
      (pid) =>
        existsSync(`/proc/${pid}/root/.machine`) &&
        unlessGone(() => readFileSync(`/proc/${pid}/root/etc/hostname`, "utf8")) === `${node}\n`,
    );
  const root = (node) => {
    const [pid] = processes(node);
    if (!pid) throw new Error(`${node} is not running`);
    return `/proc/${pid}/root`;
  };
  const on = (node) => ({
    CRM_RUN_DIR: `${root(node)}/run/crm`,
    CRM_STATE_DIR: `${root(node)}/var/lib/crm`,
    CRM_AUTHKEY: `${root(node)}/etc/crm/authkey`,
    CRM_WEB_DIR: join(scratch, node),
  });
  return { ...demo, on, processes, root };
}

export const run = (env, words, input) =>
  execFileSync(crm, words, {
    env: { ...process.env, ...env },
    input,
    encoding: "utf8",
    stdio: "pipe",
    maxBuffer: 1 << 28,
  });

/** Repeats a check until it no longer throws, and returns its result. */
export async function eventually(check) {
  const deadline = Date.now() + 120_000;
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) throw error;
      await pause(200);
    }
  }
}

/** A request to a console with TLS. It resolves with the response, whose body is still unread. */
export function open(web, path, { token, body, headers, ...options } = {}) {
  const all = { "Content-Type": "application/json", ...(token && { Authorization: `Bearer ${token}` }), ...headers };
  return new Promise((done, fail) =>
    httpsRequest(
      web.origin + path,
      { method: body ? "POST" : "GET", headers: all, rejectUnauthorized: false, agent: false, ...options },
      done,
    )
      .on("error", fail)
      .end(body && JSON.stringify(body)),
  );
}

/** The same, with the body as JSON. */
export async function ask(web, path, options) {
  const response = await open(web, path, options);
  const body = JSON.parse(Buffer.concat(await response.toArray()).toString());
  return { status: response.statusCode, headers: response.headers, body };
}

export function launch() {
  const executablePath =
    process.env.CHROMIUM ?? execFileSync("sh", ["-c", "command -v chromium"], { encoding: "utf8" }).trim();
  return chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });
}

/** A page with cookies of its own. With CRM_WEB_ASSETS=1 it loads the assets from the source tree. */
export async function newPage(browser, options = {}) {
  const context = await browser.newContext({
    viewport: { width: 1360, height: 860 },
    ignoreHTTPSErrors: true,
    ...options,
  });
  context.setDefaultTimeout(Number(process.env.CRM_WEB_TIMEOUT ?? 60_000));
  if (process.env.CRM_WEB_ASSETS) {
    await context.route("**/assets/*", (route) =>
      route.fulfill({ path: join(repository, "crm-shell/web", new URL(route.request().url()).pathname) }),
    );
  }
  return context.newPage();
}

/** A CIB in which every resource runs on one node, and has been probed on all. */
export function largeCib(nodeCount, resourceCount) {
  const nodes = Array.from({ length: nodeCount }, (_, at) => at + 1);
  const resources = Array.from({ length: resourceCount }, (_, at) => at + 1);
  const agent = 'class="ocf" provider="pacemaker" type="Dummy"';
  const history = (node, r) => {
    const [operation, code] = r % nodeCount === node - 1 ? ["start", 0] : ["monitor", 7];
    const key = `${r}:1:${code}:00000000-0000-0000-0000-000000000000`;
    return `<lrm_resource id="r${r}" ${agent}><lrm_rsc_op id="r${r}_last_0" operation_key="r${r}_${operation}_0" operation="${operation}" transition-key="${key}" transition-magic="0:${code};${key}" on_node="n${node}" call-id="${r}" rc-code="${code}" op-status="0" interval="0" last-rc-change="1700000000" exec-time="12" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/></lrm_resource>`;
  };
  const state = (node) =>
    `<node_state id="${node}" uname="n${node}" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="${node}"><lrm_resources>${resources.map((r) => history(node, r)).join("")}</lrm_resources></lrm></node_state>`;
  return `<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0" have-quorum="1" dc-uuid="1"><configuration>
    <crm_config><cluster_property_set id="cib-bootstrap-options"><nvpair id="o1" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
    <nodes>${nodes.map((node) => `<node id="${node}" uname="n${node}"/>`).join("")}</nodes>
    <resources>${resources.map((r) => `<primitive id="r${r}" ${agent}/>`).join("")}</resources><constraints/>
    <rsc_defaults><meta_attributes id="d"><nvpair id="d1" name="resource-stickiness" value="100"/></meta_attributes></rsc_defaults>
    </configuration><status>${nodes.map(state).join("")}</status></cib>`;
}
