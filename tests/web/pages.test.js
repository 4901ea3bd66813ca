// The pages and forms on CIB files. These tests need no daemon.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { addToDraft, api, button, checkAccessibility, errors, field, openPage, visit } from "./browser.js";
import { largeCib, launch, repository, run, scratch, serve, stopAll } from "./lab.js";
import { DEVICES, HOSTS, IPMI, STACKS, siteCib } from "./site.js";

const [DESKTOP, PHONE] = [
  { width: 1400, height: 900 },
  { width: 390, height: 800 },
];
let browser, site;

/** A console on a new file with this CIB, and the statements of a file in it. */
async function show(name, cib, statements) {
  const env = { CIB_file: join(scratch, `${name}.xml`) };
  writeFileSync(env.CIB_file, cib);
  if (statements) run(env, ["-F", "configure", "load", "update", statements]);
  const page = await openPage(browser, (await serve(["web", "--listen", "127.0.0.1:0"], env)).url, {
    viewport: DESKTOP,
  });
  await page.locator("main h1").waitFor();
  return Object.assign(page, { file: env.CIB_file });
}

const texts = async (locator) => (await locator.allInnerTexts()).map((text) => text.replace(/\s+/g, " ").trim());
const statement = async (page) => (await field(page, "Configuration text").inputValue()).replace(/ \\\n\s*/g, " ");

/** Changes something in an editor, and returns the server's preview of the result. */
async function edit(page, change) {
  const answered = page.waitForResponse("**/configuration/preview");
  await change();
  const preview = await (await answered).json();
  await page.getByText("Checking").waitFor({ state: "detached" });
  return preview;
}

/** The texts of the elements whose content is cut off, or that stick out of the window. */
const clipped = (page, selector) =>
  page
    .locator(selector)
    .evaluateAll((all) =>
      all
        .filter((e) => e.scrollWidth > e.clientWidth + 1 || e.getBoundingClientRect().right > innerWidth)
        .map((e) => e.textContent),
    );

const leaveEditor = (page) => page.getByRole("link", { name: "Cancel" }).click();

before(async () => {
  browser = await launch();
  site = await show("site", siteCib());
  await site.route("**/agents/*fence_ipmilan", (route) => route.fulfill({ json: IPMI }));
  const catalog = JSON.parse((await api(site, "catalog")).text);
  await site.route("**/catalog", (route) =>
    route.fulfill({ json: { ...catalog, agents: [...catalog.agents, IPMI.name] } }),
  );
});

afterEach(() => assert.deepEqual(errors.splice(0), []));

after(async () => {
  await browser?.close();
  stopAll();
});

test("each instance of a clone and each replica of a bundle has its own state", async () => {
  const states = async (host) =>
    (await texts(site.getByRole("region", { name: host }).locator(".item .state"))).slice(0, 4);
  const names = await texts(site.getByRole("region", { name: HOSTS[2] }).locator(".item b"));
  assert.deepEqual(names.slice(0, 4), ["web-clone", "db-clone", "storage-clone", "redis-bundle"]);
  assert.deepEqual(await Promise.all(HOSTS.map(states)), [
    ["started", "promoted", "started", "promoted"],
    ["started", "unpromoted", "partial", "unpromoted"],
    ["failed", "unpromoted", "started", "unpromoted"],
  ]);
  assert.equal(await site.locator(".card.node").count(), HOSTS.length);
  await visit(site, "resources/storage-clone");
  await site.getByRole("row", { name: `${HOSTS[1]} Partial lock started share stopped` }).waitFor();
  await checkAccessibility(site, "clone");
});

test("the overview and the list of clusters count alike, and a ban is explained once", async () => {
  await visit(site, "");
  assert.equal((await texts(site.locator(".tile strong")))[2], "7 of 8");
  await visit(site, "clusters");
  assert.equal((await texts(site.locator(".tile strong")))[1], "7 of 8");
  await visit(site, "resources/web-clone");
  const cells = await site
    .locator("td", { hasText: "migration-threshold" })
    .filter({ has: site.locator("div") })
    .allTextContents();
  assert.deepEqual([...new Set(cells.map((text) => text.match(/migration-threshold/g).length))], [1]);
});

test("the consequences of a lost node are listed under it", async () => {
  const page = await show("lost", siteCib(true));
  const services = page.getByRole("region", { name: "Services", exact: true });
  assert.match(await services.getByRole("listitem").first().innerText(), /\bdown\b/);
  assert.equal(await page.locator("main section").first().getAttribute("aria-label"), "Services");
  const incidents = page.getByRole("region", { name: "Problems" }).locator(".notice");
  assert.match(await incidents.first().innerText(), /^critical\s*controller-0 is UNCLEAN/i);
  await incidents.first().locator("summary").click();
  const consequences = await texts(incidents.first().getByRole("listitem"));
  for (const subject of ["address", "db-clone", "redis-bundle-podman-0", "redis-bundle-0", DEVICES[0]])
    assert.ok(
      consequences.some((text) => text.includes(`${subject} was`)),
      subject,
    );
  assert.deepEqual((await texts(incidents.locator("strong"))).filter((text) => text.includes(HOSTS[0])).length, 1);
  await page.getByRole("region", { name: HOSTS[1] }).locator(".item.ok", { hasText: "redis-bundle" }).waitFor();
  await checkAccessibility(page, "consequences");
  await visit(page, "resources");
  await page.getByRole("row", { name: /redis-bundle bundle 2 of 3/ }).waitFor();
  await page.close();
});

test("a large cluster is shown as a matrix", async () => {
  const page = await show("large", largeCib(32, 120));
  const matrix = page.getByRole("table", { name: "Services and nodes" });
  assert.deepEqual([await matrix.locator("thead a").count(), await matrix.locator(".cell").count()], [32, 100]);
  await field(page, "Filter").fill("r117");
  const left = async (locator) => Math.round((await locator.boundingBox()).x);
  assert.equal(await matrix.locator(".cell").getAttribute("title"), "r117 on n22: started");
  assert.equal(await left(matrix.locator(".cell")), await left(matrix.locator('th[title^="n22:"]')));
  await checkAccessibility(page, "matrix");
  await page.setViewportSize(PHONE);
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth));
  await button(page, "Cards").click();
  await page.getByRole("region", { name: "n32" }).waitFor();
  await page.close();
});

test("long names and bundles stay readable, also on a phone", async () => {
  for (const size of [PHONE, DESKTOP]) {
    await site.setViewportSize(size);
    for (const path of ["", "what-if"]) {
      await visit(site, path);
      await site.locator(".item b", { hasText: DEVICES[0] }).first().waitFor();
      assert.deepEqual(await clipped(site, ".item b"), []);
    }
    await visit(site, "resources");
    assert.deepEqual(await clipped(site, ".resource-table :is(.scroll, button, .places)"), []);
    const row = site.locator("tr", { hasText: "redis-bundle" });
    assert.deepEqual(await texts(row.locator(".places .list")), [
      `promoted ${HOSTS[0]}`,
      `unpromoted ${HOSTS[1]} ${HOSTS[2]}`,
    ]);
    const [places, stop] = await Promise.all([
      row.locator(".places").boundingBox(),
      row.locator("button").boundingBox(),
    ]);
    assert.ok(places.x + places.width <= stop.x || stop.y + stop.height <= places.y, "the button covers the nodes");
  }
  await visit(site, "configuration/graph");
  assert.deepEqual(await clipped(site, ".vertex b"), []);
  assert.ok(await site.locator(".graph").evaluateAll((all) => all.every((e) => e.scrollHeight <= e.clientHeight + 1)));
});

test("a promotable clone or bundle is switched over to an unpromoted instance", async () => {
  for (const [name, promoted] of [
    ["db-clone", HOSTS[1]],
    ["redis-bundle", "redis-bundle-1"],
  ]) {
    await visit(site, `resources/${name}`);
    assert.deepEqual([await button(site, "Move").count(), await button(site, "Demote").count()], [0, 1]);
    const answered = site.waitForResponse("**/actions/preview");
    await button(site, "Switch over").click();
    assert.deepEqual(
      await site.getByLabel("Promote on").locator("option").allTextContents(),
      HOSTS.slice(1).map((host) => `${host} (unpromoted)`),
    );
    const { command, outlook } = await (await answered).json();
    assert.equal(command, `crm resource move ${name} ${HOSTS[1]}`);
    const promotions = outlook.steps.filter(
      (step) => step.operation === "promote" && name.startsWith(step.resource.split(":")[0]),
    );
    assert.deepEqual(
      promotions.map((step) => step.node),
      [promoted],
    );
    await button(site, "Cancel").click();
  }
});

test("the form of a fence device asks for its nodes, address and credentials", async () => {
  await visit(site, "configuration/new/stonith");
  await field(site, "Name").first().fill("ipmi");
  await field(site, "Agent").fill("stonith:fence_ipmilan");
  await field(site, "ip").waitFor();
  await site.getByText("Enter the address of the device").waitFor();
  await site.getByText("Choose the nodes that the device fences").waitFor();
  assert.equal(await button(site, "Add to draft").isEnabled(), false);
  const asked = site.getByRole("group", { name: "Address and credentials" }).locator("label:visible");
  assert.deepEqual(await texts(asked), ["ip", "username", "password", "lanplus"]);
  for (const name of ["action", "ipaddr", "passwd"]) assert.equal(await field(site, name).count(), 0, name);
  await field(site, "ip").fill("192.0.2.9");
  await field(site, HOSTS[0]).check();
  await field(site, HOSTS[1]).check();
  await field(site, `Name of ${HOSTS[1]} on the device`).fill("7");
  await button(site, "Add to draft").click({ trial: true });
  assert.match(
    await statement(site),
    /params pcmk_host_list="controller-0 controller-1" pcmk_host_map="?controller-1:7"? ip=192.0.2.9 op monitor interval=60s/,
  );
  await checkAccessibility(site, "fence device");
  await leaveEditor(site);
});

test("a third row of a colocation does not reverse the first two", async () => {
  await visit(site, "configuration/new/colocation");
  await field(site, "Name").fill("together");
  await field(site, "Resources").nth(0).fill("address");
  await field(site, "Resources").nth(1).fill("web-clone");
  const meaning = async () =>
    (await site.locator(".notice", { hasText: "This means" }).innerText())
      .match(/\S+( \(\w+\))? runs only where .*? runs/g)
      .sort();
  await site.getByText("address runs only where web-clone runs, and stops if web-clone cannot run.").waitFor();
  await button(site, "Add resource or set").click();
  await edit(site, () => field(site, "Resources").nth(2).fill("db-clone"));
  assert.deepEqual(await meaning(), [
    "address runs only where web-clone runs",
    "web-clone runs only where db-clone runs",
  ]);
  await edit(site, () => field(site, "Role").nth(2).selectOption("Promoted"));
  assert.deepEqual(await meaning(), [
    "address runs only where web-clone runs",
    "web-clone runs only where db-clone (promoted) runs",
  ]);
  await leaveEditor(site);
});

test("a bundle with podman has a form, which changes only what is edited", async () => {
  await visit(site, "configuration/edit/bundle/redis-bundle");
  const { changes } = await edit(site, () => field(site, "replicas").fill("2"));
  assert.deepEqual(
    changes.map((change) => change.after),
    changes.slice(0, 1).map((change) => change.before.replace('replicas="3"', 'replicas="2"')),
  );
  assert.equal(changes.length, 1);
  await leaveEditor(site);
});

test("the text tab sends only the statements that differ, and the review begins with the effects", async () => {
  await visit(site, "configuration/text");
  const area = field(site, "Configuration text");
  const text = await area.inputValue();
  const sent = site.waitForRequest("**/configuration/preview");
  const changed = text
    .replace(/^primitive address .*/m, "$& meta target-role=Stopped")
    .replace(/^primitive lock/m, "# Do not stop\n$&")
    .replaceAll("192.0.2.", "198.51.100.");
  await area.fill(changed);
  assert.deepEqual((await sent).postDataJSON().edits[0].replace.sort(), ["address", "lock", ...DEVICES]);
  await addToDraft(site);
  await site.setViewportSize({ width: 1400, height: 700 });
  await button(site, "Review and commit").click();
  const stop = site
    .locator(".effects")
    .first()
    .getByRole("row", { name: /^Stop address/ });
  await stop.waitFor();
  const [effects, diff, reason] = await Promise.all(
    [site.locator(".effects").first(), site.locator(".diff").first(), field(site, "Reason")].map((own) =>
      own.boundingBox(),
    ),
  );
  assert.ok(effects.y < diff.y && reason.y + reason.height < 700);
  const lines = await site.locator(".diff", { hasText: "primitive lock" }).locator(".mono div").allTextContents();
  assert.deepEqual(lines, ["+ # Do not stop", "  primitive lock ocf:pacemaker:Dummy"]);
  await checkAccessibility(site, "review");
  await button(site, "Keep editing").click();
  await button(site, "Undo last edit").click();
});

test("the pages of LVS and DRBD show simulated kernel reports", async () => {
  await site.route("**/api/v1/stacks", (route) => route.fulfill({ json: STACKS }));
  for (const size of [PHONE, DESKTOP]) {
    await site.setViewportSize(size);
    await visit(site, "lvs");
    await site.locator("tr", { hasText: "returned 503" }).getByText("Down").waitFor();
    await button(site.locator("tr", { hasText: "Drained" }), "Restore").waitFor();
    assert.deepEqual(await clipped(site, "main button"), []);
    await visit(site, "drbd");
    await site.getByText("63.4 % in sync").waitFor();
    await checkAccessibility(site, "drbd");
  }
});

test("every kind of object opens in its form, and saving it changes nothing", async () => {
  const page = await show("kinds", largeCib(2, 4), join(repository, "tests/web/kinds.crm"));
  const textOnly = [];
  for (const { kind, id } of JSON.parse((await api(page, "configuration")).text).objects) {
    // The editor has the server check the words of the untouched form.
    const answered = page.waitForResponse("**/configuration/preview");
    await visit(page, `configuration/edit/${kind}/${id}`);
    const { changes } = await (await answered).json();
    if (await page.getByText("Edit this object as text").count()) textOnly.push(id);
    else assert.deepEqual([id, changes], [id, []]);
  }
  assert.deepEqual(textOnly, ["at-night"]);
  await visit(page, "configuration/wizards/vip-ipvs");
  await field(page, "ip").fill("192.0.2.10");
  await button(page, "Add to draft").click();
  await button(page, "Review and commit").click();
  await field(page, "Reason").waitFor();
  const force = field(page, "Commit although the checks found errors");
  if (await force.count()) await force.check();
  await button(page, "Commit").click();
  await page.getByText("Saved").waitFor();
  assert.match(readFileSync(page.file, "utf8"), /192\.0\.2\.10/);
  await page.close();
});
