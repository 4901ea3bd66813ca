// The download of a report.

import { isLive, send } from "./api.js";
import { h, show } from "./dom.js";
import { isReachable } from "./live.js";
import { may, maySeeHistory } from "./rights.js";
import { button, count, dialog, failure, icon, notice, time } from "./widgets.js";

/** An end that is left out is open. @typedef {{ since_ms?: number, until_ms?: number }} Selection */

/** Only an administrator's report has the logs. */
export const canReportLogs = () => isLive() && may("administer");

/** @param {Selection} period */
async function download(period) {
  const { body, footer, close, signal } = dialog("Report");
  const [since, until] = [period.since_ms, period.until_ms].map((ms) => ms && time(ms / 1000));
  const scope = [
    "It has the history from ",
    since || "its beginning",
    " to ",
    until || "now",
    canReportLogs() ? ", the configuration and the logs." : " and the configuration.",
  ];
  body.role = "status";
  show(body, notice("busy", "Collecting from all nodes…", scope));
  show(footer, button("Close", close));
  try {
    const response = await send("POST", "report", period);
    const content = await response.blob();
    if (signal.aborted) return;
    const name = /filename="(.+)"/.exec(response.headers.get("content-disposition") ?? "")?.[1];
    const missing = Number(response.headers.get("crm-missing-parts"));
    const link = h("a", { class: "button", href: URL.createObjectURL(content), download: name }, "Save again");
    signal.addEventListener("abort", () => URL.revokeObjectURL(link.href));
    show(
      body,
      notice("ok", `${name} is ready`, [scope, " Known secrets are masked; check it before you pass it on."]),
      missing > 0 &&
        notice("warn", `${count(missing, "part")} could not be collected`, "See report.txt in the archive."),
    );
    footer.prepend(link);
    link.click();
  } catch (error) {
    show(body, failure(error));
  }
}

/** @param {Selection} period */
export const reportButton = (period) =>
  isLive() &&
  maySeeHistory() &&
  button([icon("download"), "Download report"], () => download(period), { disabled: !isReachable() });
