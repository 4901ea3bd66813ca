// A Python client, generated from the OpenAPI document with default settings, drives a failover on three real daemons.

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, test } from "node:test";
import { cluster, run, scratch, serve, stopAll } from "./lab.js";

after(stopAll);

function succeed(program, words, env = {}) {
  const options = { cwd: scratch, encoding: "utf8", env: { ...process.env, ...env } };
  const { status, stdout, stderr, error } = spawnSync(program, words, options);
  assert.equal(status, 0, `${error ?? ""}${stdout}${stderr}`);
  return stdout + stderr;
}

test("a generated Python client drives a failover", async () => {
  const generator = execFileSync("sh", ["-c", "command -v openapi-python-client"], { encoding: "utf8" }).trim();
  writeFileSync(join(scratch, "openapi.json"), run({}, ["web", "--openapi"]));
  // The generator leaves out what it does not understand, with a warning.
  assert.doesNotMatch(succeed(generator, ["generate", "--path", "openapi.json"]), /warning/i);
  const demo = await cluster();
  const node3 = demo.on("node3");
  const web = await serve(["web", "--no-tls", "--listen", "127.0.0.1:0"], node3);
  succeed(join(dirname(generator), "python3"), [join(import.meta.dirname, "failover.py"), web.origin, demo.url], {
    PYTHONPATH: join(scratch, "crm-client"),
    TOKEN: run(node3, ["web", "token", "create", "client"]).trim(),
  });
});
