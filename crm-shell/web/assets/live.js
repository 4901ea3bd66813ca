// Keeps the overview current: the event stream announces a change, and the overview is fetched again.

import { get, isLive } from "./api.js";

/** Without a heartbeat for this long, the connection counts as lost. */
const SILENCE_MS = 7000;

export const live = {
  /** The last overview that arrived. @type {Overview | null} */
  overview: null,
  /** Why the last request for it failed. @type {unknown} */
  error: null,
  connected: true,
  available: true,
};

const changes = new EventTarget();

/** Whether the serving node can be asked at all. Without quorum it can, and some actions are needed then. */
export const isReachable = () => live.connected && !live.error && (live.available || !isLive());

/** Why the page may not show the cluster as it is; null if it does. */
export function staleness() {
  if (!live.connected) return "The connection to the console's server is lost.";
  if (live.error instanceof Error) return `The cluster cannot be read: ${live.error.message}.`;
  if (!isLive()) return null;
  if (!live.available) return "The daemon of this node does not answer.";
  if (live.overview?.quorate === false)
    return `${live.overview.node} has no quorum, so it cannot know what the other nodes are doing.`;
  return null;
}

/** Wraps a task so that calls during a run cause one more run, and never a parallel one. @param {() => unknown} task */
export function coalesced(task) {
  let [running, again] = [false, false];
  return async function run() {
    again = running;
    if (running) return;
    running = true;
    try {
      await task();
    } finally {
      running = false;
    }
    if (again) await run();
  };
}

/** Wraps an expensive task that changes repeat, so that it takes at most a third of the time, until `signal` ends.
 * @param {AbortSignal} signal @param {() => unknown} task
 */
export const paced = (signal, task) =>
  coalesced(async () => {
    if (signal.aborted) return;
    const start = performance.now();
    await task();
    await new Promise((done) => setTimeout(done, Math.max(1000, 2 * (performance.now() - start))));
  });

/** Calls `draw` now and after every change, until `signal` ends. @param {AbortSignal} signal @param {(overview: Overview) => unknown} draw */
export function watch(signal, draw) {
  const run = coalesced(() => live.overview && !signal.aborted && draw(live.overview));
  changes.addEventListener("change", run, { signal });
  void run();
  return run;
}

/** @param {() => void} listener Also called while there is no overview. */
export const onChange = (listener) => changes.addEventListener("change", listener);
const announce = () => changes.dispatchEvent(new Event("change"));

export const refresh = coalesced(async () => {
  try {
    live.overview = await get("overview");
    live.error = null;
  } catch (error) {
    live.error = error;
  }
  announce();
});

export function connect() {
  /** @type {EventSource | null} */
  let stream = null;
  let [heard, opened] = [Date.now(), 0];
  /** @param {MessageEvent<string>} event */
  const receive = (event) => {
    const { available } = JSON.parse(event.data);
    const isNews = event.type === "change" || !live.connected || live.error || available !== live.available;
    [heard, live.connected, live.available] = [Date.now(), true, available];
    if (!available) announce();
    if (isNews) void refresh();
  };
  const lose = () => {
    stream?.close();
    stream = null;
    live.connected = false;
    announce();
    // Finds out whether the session has expired.
    void refresh();
  };
  const maintain = () => {
    // Browsers allow six connections to a host, so hidden tabs give theirs up.
    if (document.hidden) {
      stream?.close();
      stream = null;
    } else if (!stream) {
      opened = Date.now();
      stream = new EventSource("/api/v1/stream");
      stream.addEventListener("change", receive);
      stream.addEventListener("heartbeat", receive);
      stream.addEventListener("error", lose);
    } else if (Date.now() - Math.max(heard, opened) > SILENCE_MS) lose();
  };
  document.addEventListener("visibilitychange", maintain);
  setInterval(maintain, 2000);
  setInterval(() => document.hidden || refresh(), 15_000);
  maintain();
}
