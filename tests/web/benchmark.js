// Measures the console: the time to a usable overview of a large cluster beside `crm status`, the delay from an
// event to the screen, and the server's memory with 50 open pages. Usage: node benchmark.js [NODES RESOURCES]

import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { get } from "node:https";
import { join } from "node:path";
import { promisify } from "node:util";
import { cluster, crm, descendants, largeCib, launch, newPage, run, scratch, serve, stopAll } from "./lab.js";

const [nodes = 32, resources = 1000] = process.argv.slice(2).map(Number);
const ROUNDS = 5;
const PAGES = 50;
const median = (values) => Math.round(values.toSorted((a, b) => a - b)[values.length >> 1]);
const browser = await launch();

// Every round has a new server and an empty browser cache.
const env = { CIB_file: join(scratch, "large.xml") };
writeFileSync(env.CIB_file, largeCib(nodes, resources));
const [shell, overview] = [[], []];
for (let round = 0; round < ROUNDS; round++) {
  let start = performance.now();
  run(env, ["status"]);
  shell.push(performance.now() - start);
  const [server, page] = await Promise.all([serve(["web", "--listen", "127.0.0.1:0"], env), newPage(browser)]);
  start = performance.now();
  await page.goto(server.url, { waitUntil: "commit" });
  await page.waitForFunction((n) => document.querySelectorAll(".card.node, .matrix thead a").length >= n, nodes);
  overview.push(performance.now() - start);
  await page.context().close();
  server.child.kill();
}
console.log(`${nodes} nodes × ${resources} resources, from a CIB file (median of ${ROUNDS})`);
console.log(`  crm status          ${median(shell)} ms`);
console.log(`  usable overview     ${median(overview)} ms (goal: at most 1000 ms more)`);

// The daemon and the browser share a clock, so the time of a commit's event can be compared with that of the frame.
const node = (await cluster()).on("node3");
const web = await serve(["web", "--listen", "127.0.0.1:0"], node);
const page = await newPage(browser);
await page.goto(run(node, ["web", "login"]).trim());
await page.getByText("at revision").waitFor();
const commit = (n) =>
  promisify(execFile)(crm, ["node", "attribute", "node1", "set", "round", String(n)], {
    env: { ...process.env, ...node },
  });
const delays = [];
for (let round = 0; round < 4 * ROUNDS; round++) {
  const next = Number((await page.getByText("at revision").textContent()).match(/\d+/)[0]) + 1;
  const shown = page.waitForFunction(
    (n) => document.querySelector(".tiles").textContent.endsWith(`at revision ${n}`) && Date.now(),
    next,
  );
  await commit(round);
  const at = await (await shown).jsonValue();
  delays.push(
    at - JSON.parse(run(node, ["--json", "history", "log"])).findLast((event) => event.kind === "commit").time_ms,
  );
}
console.log(`3 nodes, live (${delays.length} commits)`);
console.log(`  event to screen     ${median(delays)} ms, at most ${Math.max(...delays)} ms (goal: 250 ms)`);

// Each simulated page does what a real one does: it holds a stream, and fetches the overview after every change.
const options = {
  ca: readFileSync(join(node.CRM_WEB_DIR, "self-signed.pem")),
  headers: { Authorization: `Bearer ${run(node, ["web", "token", "create", "benchmark"]).trim()}` },
};
const request = (path) =>
  new Promise((done, fail) =>
    get(`${web.origin}/api/v1/${path}`, options, (response) =>
      response.statusCode === 200 ? done(response) : fail(new Error(`${path}: ${response.statusCode}`)),
    ).on("error", fail),
  );
const streams = await Promise.all(Array.from({ length: PAGES }, () => request("stream")));
for (let round = 0; round < 4 * ROUNDS; round++) {
  await commit(`again-${round}`);
  await Promise.all(streams.map(async (stream) => (stream.resume(), (await request("overview")).toArray())));
}
// The two processes share the pages of the executable and its libraries, so those count once.
const states = [web.child.pid, ...descendants(web.child.pid)].map((pid) => readFileSync(`/proc/${pid}/status`, "utf8"));
const mebibytes = (name) => states.map((state) => Number(new RegExp(`${name}:\\s+(\\d+)`).exec(state)[1]) / 1024);
const resident = mebibytes("RssAnon").reduce((a, b) => a + b) + Math.max(...mebibytes("RssFile"));
const peaks = mebibytes("VmHWM").map((peak) => peak.toFixed(1));
console.log(
  `  memory, ${PAGES} pages    ${resident.toFixed(1)} MiB resident (goal: 30 MiB); peaks of the processes: ${peaks.join(", ")} MiB`,
);

streams.forEach((stream) => stream.destroy());
await browser.close();
stopAll();
