// The bars and the scale of the timeline.

/** Whether an event proves that nothing runs on its node any more. Releases 0.1 and 0.2 record no code, and no ID.
 * @param {ClusterEvent} event
 */
const clearsNode = ({ id, code = "", kind, action, failed }) =>
  id
    ? ["fenced", "confirmed-off", "lease-expired"].includes(code)
    : kind === "fencing" && !failed && action && action !== "on";

/** The periods in which a resource was active on a node. @param {ClusterEvent[]} own @param {ClusterEvent[]} all @param {ResourceRow | undefined} row */
export function activity(own, all, row) {
  /** @type {{ node: string, from: number, to: number }[]} */
  const periods = [];
  const results = own.filter((event) => event.kind === "operation");
  const sorted = [...results, ...all.filter(clearsNode)].sort((a, b) => a.time_ms - b.time_ms);
  for (const { node = "", time_ms, action = "", exit_code, kind, failed } of sorted) {
    // OCF: 0 is success, 7 is "not running", and 8 is "promoted".
    const ends = kind !== "operation" || exit_code === 7 || (action === "stop" && !failed);
    const runs = ["start", "monitor", "migrate_from"].includes(action) && (exit_code === 0 || exit_code === 8);
    const open = periods.find((period) => period.node === node && period.to === Infinity);
    if (open && ends) open.to = time_ms;
    else if (!open && !failed && runs) periods.push({ node, from: time_ms, to: Infinity });
  }
  const earlier = row?.places.filter((place) => !periods.some((period) => period.node === place.node)) ?? [];
  return [...periods, ...earlier.map((place) => ({ node: place.node, from: (place.since ?? 0) * 1000, to: Infinity }))];
}

/** The periods in which a node was offline or in standby.
 * @param {NodeRow} node @param {ClusterEvent[]} all @param {StandbyPeriod[]} standbys
 */
export function downtime(node, all, standbys) {
  const periods = standbys
    .filter((own) => own.node === node.name)
    .map(({ from_ms, to_ms }) => ({ state: "standby", from: from_ms ?? 0, to: to_ms ?? Infinity }));
  const since = (node.since ?? 0) * 1000;
  // A standby until the next reboot is no commit, so only the current one is known.
  if (node.state.startsWith("standby") && !periods.some(({ to }) => to > since))
    periods.push({ state: "standby", from: since, to: Infinity });
  // In the events of releases 0.1 and 0.2, which have no ID, a node's last one before it joins counts as its departure.
  const own = all
    .filter((event) => event.kind === "membership" && event.node === node.name)
    .filter(({ id, code = "", action }) => !id || action || ["lost", "left"].includes(code));
  own.forEach((event, at) => {
    const next = own.at(at + 1);
    const isAbsent = next ? next.action === "joined" : /offline/i.test(node.state);
    if (isAbsent && !event.action)
      periods.push({ state: "offline", from: event.time_ms, to: next?.time_ms ?? Infinity });
  });
  if (!own.length && /offline/i.test(node.state)) periods.push({ state: "offline", from: since, to: Infinity });
  return periods;
}

const [SECOND, MINUTE, HOUR] = [1000, 60_000, 3_600_000];
export const DAY = 24 * HOUR;
const STEPS = [
  ...[10, 100].flatMap((unit) => [1, 2, 5].map((n) => n * unit)),
  ...[SECOND, MINUTE].flatMap((unit) => [1, 2, 5, 10, 15, 30].map((n) => n * unit)),
  ...[1, 2, 3, 6, 12].map((n) => n * HOUR),
  ...[1, 2, 7, 14, 30, 90].map((n) => n * DAY),
];

/** Round local times in a period, with their labels. @param {number} from @param {number} to @param {number} most */
export function ticks(from, to, most) {
  const step = STEPS.find((own) => (to - from) / own < most) ?? Math.ceil((to - from) / most / DAY) * DAY;
  const offset = new Date(from).getTimezoneOffset() * MINUTE;
  const first = Math.ceil((from - offset) / step) * step + offset;
  const all = Array.from({ length: Math.max(0, Math.floor((to - first) / step) + 1) }, (_, at) => {
    const date = new Date(first + at * step);
    const [day, clock] = [date.toLocaleDateString("sv"), date.toLocaleTimeString("sv")];
    const fraction = step < SECOND ? `.${String(date.getMilliseconds()).padStart(3, "0")}` : "";
    const label = step >= DAY || clock === "00:00:00" ? day : step >= MINUTE ? clock.slice(0, 5) : clock + fraction;
    return { at: date.getTime(), label };
  });
  return { step, first, all };
}
