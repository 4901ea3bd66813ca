// Regenerates docs/images/console.png: the demo's overview just after a failover.

import { join } from "node:path";
import { cluster, launch, newPage, repository, stopAll } from "./lab.js";

const [browser, demo] = await Promise.all([launch(), cluster()]);
const page = await newPage(browser, { viewport: { width: 1360, height: 820 }, colorScheme: "light" });
await page.goto(demo.url);
await page.getByText("served by node1").waitFor();
// The pauses only give the strip something to show.
await page.waitForTimeout(6000);
await page.getByRole("region", { name: "node1" }).getByRole("button", { name: "Crash" }).click();
await page.getByText("served by node2").waitFor();
await page.mouse.move(0, 0);
await page.waitForTimeout(4000);
await page.screenshot({ path: join(repository, "docs/images/console.png") });
await browser.close();
stopAll();
