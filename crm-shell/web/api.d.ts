// The types of the HTTP API. The server compiles this file into its OpenAPI document and validates requests against
// it (src/schema.rs reads a subset of TypeScript); tsc checks the browser code against it.
// Types whose name ends in "Request" accept no other fields.

/** A whole number that is not negative. */
type Count = number;

/** A diagnostic of the shell. Line and column count from 1 and refer to the text of the last edit. */
type Message = {
  severity: "error" | "warning" | "info";
  message: string;
  help?: string | null;
  line?: Count | null;
  column?: Count | null;
};

/** The body of every response with a status of 400 or more, except for health checks. */
type Failure = { error: string; messages: Message[] };

type Done = { messages: Message[] };

/** `revision` was read after the write; it is null if the daemon did not answer then. */
type Written = { revision: string | null; messages: Message[] };

type Health = { healthy: boolean; reason: string };

/** Either `user` and `password`, or the secret of a login link. */
type LoginRequest = { user?: string; password?: string; link?: string };

/** Requests that use the session cookie and are not GET must send `csrf` in the header X-CSRF-Token. */
type Session = {
  user: string;
  csrf: string | null;
  source: "daemon" | "file" | "report" | "demo";
  version: string;
  clusters: string[];
};

type TokenRequest = { name: string; read_only?: boolean };
type Token = { name: string; user: string; read_only: boolean; created: Count };
/** The secret is shown only once. */
type NewToken = { name: string; secret: string };

type Problem = {
  code: string;
  severity: "critical" | "warning" | "notice";
  scope: "cluster" | "node" | "resource";
  subject: string | null;
  text: string;
  help: string;
};

type NodeRow = {
  name: string;
  state: string;
  why: string | null;
  coordinator: boolean;
  available: boolean;
  version: string | null;
  since: number | null;
  runs: string[];
  /** Absent for a member. */
  remote?: Attachment;
};

type Attachment = {
  kind: "remote" | "guest" | "bundle";
  holder: string | null;
  container: string | null;
  host: string | null;
  failure: string | null;
};

type Place = { node: string; role: string; unclean: boolean; since: number | null };

type ResourceRow = {
  name: string;
  depth: Count;
  kind: string;
  state: string;
  places: Place[];
  trouble: boolean;
  notes: string[];
  built_in_on?: string[];
};

type Link = { node: string; link: Count; up: boolean; round_trip_ms: number | null };

/**
 * The output of `crm --json status`, and: the `revision` that writes must name, the `node` that answered, its `links`,
 * commits that await confirmation, and the clone or bundle that each cloned resource is `inside`.
 */
type Overview = {
  revision: string;
  time: number;
  cluster: string;
  node: string | null;
  coordinator: string | null;
  quorate: boolean | null;
  busy: boolean | null;
  device?: unknown[];
  troubles: Problem[];
  nodes: NodeRow[];
  resources: ResourceRow[];
  inside: Record<string, string>;
  links: Link[];
  unconfirmed: { revision: string; author: string; left_ms: Count }[];
  tickets: { name: string; state: string }[];
  leftovers: { id: string; resource: string; node: string; forbids: boolean; author: string | null }[];
  plan: { steps: PlannedStep[]; more: Count };
  recent: { time: number; node: string; text: string; failed: boolean }[];
};

type PlannedStep = {
  depth: Count;
  operation: string;
  resource: string | null;
  node: string | null;
  text: string;
  reason: string | null;
  state: string;
};

type Summary = {
  cluster: string;
  quorate: boolean | null;
  nodes: Count;
  nodes_available: Count;
  resources: Count;
  resources_running: Count;
  troubles: Problem[];
};

type Reason = { text: string };

type Score = {
  node: string;
  score: string;
  unavailable: string | null;
  contributions: { score: string; replaces: boolean; sum: string; source: Reason }[];
};

/** The output of `crm --json resource why`. */
type ResourceReport = {
  resource: string;
  role: string;
  active: string[];
  assigned: string | null;
  verdict: string;
  because: Reason[];
  held: Reason[];
  remedy: string | null;
  obstacles: { node: string; because: Reason[]; remedy: string | null }[];
  scores: Score[];
  promotion: { node: string | null; score: string } | null;
  /** The problems of the resource that come before its placement. */
  problems?: Problem[];
  notes?: string[];
  parts: ResourceReport[];
};

type Operation = {
  resource: string;
  node: string;
  operation: string | null;
  interval_ms: number;
  exit_code: number | null;
  status: number | null;
  result: string;
  failed: boolean;
  reason: string | null;
  time: number | null;
  run_ms: number | null;
};

/** An element of the CIB. */
type Xml = { tag: string; attributes: Record<string, string>; children: Xml[] };

/** An object of the configuration. Secrets are masked; a mask that is sent back stands for the current value. */
type ConfigObject = { kind: string; id: string; parent: string | null; text: string; element: Xml };

type Attribute = { node: string; name: string; value: string; scope: "permanent" | "transient" | "utilization" };

type ResourceDetails = {
  object: ConfigObject | null;
  why: ResourceReport;
  explanation: string;
  operations: Operation[];
  fail_counts: Attribute[];
  constraints: { kind: string; id: string; text: string }[];
};

type NodeDetails = { explanation: string; attributes: Attribute[]; operations: Operation[] };

/** A `likely` effect depends on what an agent will do, such as the promotion score that it sets. */
type Effect = {
  action: string;
  subject: string;
  place: string;
  blocked: boolean;
  disturbs: boolean;
  likely: boolean;
  because: Reason[];
};

/** An action of a transition graph; `after` has the indices of the steps that it waits for. */
type Step = { operation: string; resource: string | null; node: string; text: string; blocked: boolean; after: Count[] };

type Instance = { node: string; promoted: boolean };

/**
 * What the cluster would do until it is stable. `pending` effects are due even without the change; `more` steps are left out.
 * `casualties` are the services that do not survive simulated failures. `reliable` is false if a part of the CIB was not read.
 */
type Outlook = {
  effects: Effect[];
  pending: Effect[];
  steps: Step[];
  more: Count;
  probes: Count;
  placement: { resource: string; before: Instance[]; after: Instance[] }[];
  casualties: WeakPoint[];
  notes: string[];
  quorate: boolean;
  reliable: boolean;
};

type Change = {
  change: "added" | "removed" | "changed";
  kind: string;
  id: string;
  before: string | null;
  after: string | null;
};

type ActionName =
  | "start" | "stop" | "restart" | "move" | "ban" | "clear" | "promote" | "demote" | "cleanup" | "refresh"
  | "manage" | "unmanage" | "maintenance-on" | "maintenance-off" | "drain" | "restore"
  | "standby" | "online" | "node-maintenance" | "node-ready" | "fence" | "confirm-fencing"
  | "ticket-grant" | "ticket-revoke" | "ticket-standby" | "ticket-activate"
  | "undo" | "rollback" | "confirm";

/**
 * `target` is a resource, node, ticket or revision. `node` and `lifetime` qualify move and ban; `server` is the real
 * server to drain or restore. `revision` is required, except in a preview. With the `forecast` of a
 * preview, the action is refused if the nodes, the quorum or the predicted outcome have changed since.
 */
type ActionRequest = {
  action: ActionName;
  target?: string;
  node?: string;
  lifetime?: string;
  server?: string;
  revision?: string;
  forecast?: string;
  reason?: string;
  force?: boolean;
};

/** `denied` predicts a refusal by the ACLs; the daemon decides when the change is applied. */
type ActionPreview = {
  forecast: string;
  revision: string;
  command: string;
  changes: Change[];
  outlook: Outlook;
  denied: string | null;
  messages: Message[];
};

type Configuration = { revision: string; objects: ConfigObject[] };

/**
 * Replaces the objects named in `replace` with those defined by `text`, or by one statement given as unquoted `words`.
 * Without `replace` it adds objects; without a definition it deletes them. With `merge`, it adds objects and merges
 * property sets into the existing ones, as wizards do. With `rename`, the one object in `replace` gets that name,
 * as by `crm configure rename`.
 */
type EditRequest = { replace?: string[]; text?: string; words?: string[]; merge?: boolean; rename?: string };

/** Edits on top of a revision. `check_only` skips the scheduler's forecast. The fields of a commit are ignored. */
type DraftRequest = {
  revision: string;
  edits: EditRequest[];
  check_only?: boolean;
  reason?: string;
  confirm_within?: string;
  force?: boolean;
  forecast?: string;
};

/** `objects` is null if an edit cannot be applied; `valid` is false if a commit would be refused. */
type DraftPreview = {
  forecast: string | null;
  revision: string;
  valid: boolean;
  messages: Message[];
  objects: ConfigObject[] | null;
  changes: Change[];
  command: string;
  outlook: Outlook | null;
  denied: string | null;
};

/** With `confirm_within` (such as "5m"), the commit is rolled back unless it is confirmed in time. `forecast` is as for actions. */
type CommitRequest = {
  forecast?: string;
  revision: string;
  edits: EditRequest[];
  reason?: string;
  confirm_within?: string;
  force?: boolean;
};

type Revision = {
  revision: string;
  time: number;
  author: string;
  node: string;
  command: string;
  reason: string | null;
  objects: string[];
  trial_s: Count | null;
  changes?: Change[];
};

/** A parameter, property or meta attribute. */
type Parameter = {
  name: string;
  kind: string;
  required: boolean;
  default: string | null;
  short: string;
  long: string;
  choices?: string[];
};

type Agent = {
  name: string;
  short: string;
  long?: string;
  parameters: Parameter[];
  operations?: { name: string; timeout: string | null; interval: string | null; role: string | null }[];
};

/** What forms are generated from. */
type Catalog = {
  agents: string[];
  properties: Parameter[];
  resource_meta: Parameter[];
  clone_meta: Parameter[];
  wizards: { name: string; about: string; category: string }[];
};

type Wizard = {
  name: string;
  about: string;
  help: string;
  parameters: { name: string; type: string; required: boolean; default: string | null; about: string }[];
};

type WizardRequest = { values: Record<string, string> };
/** The statements to commit, and the manual steps that follow. */
type WizardResult = { text: string; after: string };

type FailureRequest = { resource: string; node: string };
type SimulationRequest = { nodes_fail?: string[]; nodes_up?: string[]; failures?: FailureRequest[]; quorum_loss?: boolean };

/** With pairs, also every two failures at once. With resources, only their services are reported. */
type AssessmentRequest = { pairs?: boolean; resources?: string[] };
/** The cluster keeps or recovers a service by itself in the first three cases. */
type Survival = "degraded" | "restarted" | "moved" | "at-risk" | "lost" | "may-run-twice" | "runs-twice";
type SimulatedFault = {
  kind: "node" | "partition" | "fence-device" | "witness" | "quorum" | "resource" | "restart";
  node?: string;
  nodes?: string[];
  resource?: string;
};
/** The effect of a scenario on one service. The outage is null if the service does not survive. */
type Impact = {
  service: string;
  verdict: Survival;
  nodes: string[];
  outage_ms: Count | null;
  collateral: boolean;
  restarted: string[];
  reasons: string[];
  remedies: string[];
};
type FailureScenario = { failure: string; faults: SimulatedFault[]; impacts: Impact[] };
/** Services that do not survive, for one cause. A depth of 1 is a single point of failure. */
type WeakPoint = {
  depth: Count;
  failures: string[];
  services: string[];
  verdict: Survival;
  reasons: string[];
  remedies: string[];
};
type ServiceSummary = { service: string; nodes: string[]; fatal: string[]; outage_ms: Count; failure: string | null };
/** The output of 'crm assess --json'. Fewer scenarios than the total are simulated if the time limit is reached. */
type Assessment = {
  resilient: boolean;
  depth: Count;
  total: Count;
  simulated: Count;
  findings: WeakPoint[];
  services: ServiceSummary[];
  scenarios: FailureScenario[];
  warnings: string[];
  assumptions: string[];
};

type ClusterEvent = {
  time_ms: Count;
  kind: string;
  text: string;
  transition: Count;
  node?: string;
  resource?: string;
  action?: string;
  exit_code?: number;
  action_count?: Count;
  fenced?: string[];
  input?: string;
  failed?: boolean;
};

/** Oldest first. `truncated` means that older events in the period were left out. */
type Events = { now_ms: Count; truncated: boolean; events: ClusterEvent[] };

/** `outlook` is null if another node keeps the scheduler's input; `note` then says which. */
type Transition = {
  number: Count;
  node: string;
  begun_ms: Count;
  ended_ms: Count | null;
  end: string;
  failed: boolean;
  actions: string[];
  outlook: Outlook | null;
  note: string | null;
};

type RealServer = {
  server: string;
  state: string | null;
  reason: string | null;
  weight: Count | null;
  active: Count;
  inactive: Count;
  connections_per_second: Count;
};

/** The output of `crm lvs --json`. */
type Lvs = {
  directors: { name: string; role: string; problem: string | null }[];
  services: {
    service: string;
    director: string | null;
    scheduler: string | null;
    fallback: string | null;
    connections_per_second: Count;
    bytes_in_per_second: Count;
    bytes_out_per_second: Count;
    servers: RealServer[];
  }[];
};

type DrbdPeer = {
  name: string;
  connection: string;
  role: string;
  disk: string;
  replication: string;
  percent_in_sync: number | null;
  out_of_sync_kib: Count | null;
};

type DrbdVolume = { resource: string; volume: string; role: string; disk: string; peers: DrbdPeer[] };

/** What one node's kernel reports. */
type StackReport = { node: string; lvs: Lvs | null; drbd: DrbdVolume[]; errors: string[] };

/** The configured directors and DRBD resources, and the report of the node that answered. */
type Stacks = { directors: string[]; drbd: string[]; local: StackReport | null };

type StackRequest = { stack: "lvs" | "drbd"; nodes: string[] };

/** The demo's machines, and what its client saw in the last minute; `page` is null for failed requests. */
type Demo = {
  machines: { name: string; powered: boolean; connected: boolean }[];
  client: { age_ms: Count; duration_ms: Count; page: string | null }[];
};

type FaultRequest = { node: string; fault: "pull-cable" | "plug-cable" | "crash" | "power-on" };
