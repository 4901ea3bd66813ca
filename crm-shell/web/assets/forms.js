// A form for every kind of object. A form reads an element of the CIB, and yields the words of its statement.

import { get } from "./api.js";
import { h } from "./dom.js";
import { access, targets } from "./fence.js";
import {
  dependent,
  folded,
  inOrder,
  input,
  line,
  pair,
  parameters,
  prefixed,
  repeated,
  section,
  sequence,
} from "./fields.js";

/** @typedef {import("./fields.js").Field} Field */
/** @typedef {{ element: Xml, text: string, catalog: Catalog, names: (...kinds: string[]) => string[] }} Context */
/** @typedef {{ title: string, about: string, keyword?: string, build: (context: Context) => Field | Promise<Field> }} Form */

const RESOURCES = ["primitive", "group", "clone", "ms", "bundle", "tag"];
const ROLES = ["Started", "Promoted", "Unpromoted"];
const ACTIONS = ["start", "stop", "promote", "demote"];

/** @param {Xml | undefined} element @param {string[]} tags */
const children = (element, ...tags) => element?.children.filter((child) => tags.includes(child.tag)) ?? [];
/** @param {Xml | undefined} set @returns {[string, string][]} */
const pairsOf = (set) => children(set, "nvpair").map(({ attributes }) => [attributes.name, attributes.value ?? ""]);
/** @param {Xml | undefined} element @param {string[]} except */
const attributeWords = (element, ...except) =>
  Object.entries(element?.attributes ?? {})
    .filter(([name]) => name !== "id" && !except.includes(name))
    .map(([name, value]) => `${name}=${value}`);
/** @param {string} text */
const split = (text) => text.split(/\s+/);
/** @param {string | undefined} score */
const shortScore = (score) => score?.replace("INFINITY", "inf");
/** @param {Xml} element */
const nameInput = (element) => input("Name", element.attributes.id, { required: true });
/** @param {Xml} element */
const identity = (element) => line([nameInput(element)], (id) => [id]);
/** @param {Xml} element */
const description = (element) =>
  line([input("Description", element.attributes.description)], (text) => [pair("description", text)]);
/** @param {string} keyword @param {Xml} element @param {string} tag @param {Parameter[]} known */
const set = (keyword, element, tag, known = []) =>
  prefixed(keyword, parameters(known, pairsOf(children(element, tag)[0])));
/** @param {Xml} element @param {Parameter[]} known */
const meta = (element, known) => folded("Meta attributes", set("meta", element, "meta_attributes", known));
/** @param {Xml} element */
const utilization = (element) => folded("Utilization", set("utilization", element, "utilization"));

/** @param {string} noun @param {Xml[]} items @param {string[]} choices */
const references = (noun, items, choices) =>
  repeated(noun.toLowerCase(), items.length ? items : [undefined], (item) =>
    line([input(noun, item?.attributes.id, { choices })], (id) => [id]),
  );

/** @param {Xml} element @param {Agent | null} agent @param {boolean} isDevice */
function operations(element, agent, isDevice) {
  /** The controller of a fence device is slow, and may lock out a client that polls it often.
   * @param {string | null | undefined} interval
   */
  const proposed = (interval) =>
    isDevice && !(Number(/^(\d+)s?$/.exec(interval ?? "")?.[1]) >= 60) ? "60s" : (interval ?? "10s");
  /** @type {Xml[]} */
  const advised = (agent?.operations ?? [])
    .filter(
      (op, at, all) =>
        ["monitor", ...ACTIONS].includes(op.name) &&
        at === all.findIndex((other) => other.name === op.name && other.role === op.role),
    )
    .map(({ name, interval, timeout, role }) => ({
      tag: "op",
      children: [],
      attributes: {
        name,
        interval: name === "monitor" ? proposed(interval) : "0s",
        timeout: timeout ?? "",
        role: role ?? "",
      },
    }));
  const rows = element.attributes.id ? children(children(element, "operations")[0], "op") : advised;
  return repeated("operation", rows, (op) => {
    const { name = "", interval, timeout, role, "on-fail": onFail } = op?.attributes ?? {};
    const parameters = op?.children.filter(({ tag }) => tag === "instance_attributes").flatMap((set) => set.children);
    const kept = [
      ...attributeWords(op, "name", "interval", "timeout", "role", "on-fail"),
      ...(parameters ?? []).map(({ attributes }) => `${attributes.name}=${attributes.value}`),
    ];
    const inputs = [
      input("Operation", name, {
        choices: [...new Set(["monitor", ...ACTIONS, ...(agent?.operations ?? []).map((own) => own.name)])],
      }),
      input("Interval", interval),
      input("Timeout", timeout),
      input("Role", role, { choices: ROLES }),
      input("On failure", onFail, { choices: ["restart", "ignore", "block", "demote", "stop", "standby", "fence"] }),
    ];
    return line(inputs, (n, i, t, r, f) =>
      n ? ["op", n, pair("interval", i), pair("timeout", t), pair("role", r), pair("on-fail", f), ...kept] : [],
    );
  });
}

/** @param {Context} context @param {boolean} isDevice */
async function primitive({ element, catalog, names }, isDevice) {
  const { class: kind, provider, type, template } = element.attributes;
  const current = template ? `@${template}` : [kind, provider, type].filter(Boolean).join(":");
  const suggestions = [
    ...catalog.agents.filter((name) => name.startsWith("stonith:") === isDevice),
    ...names("rsc_template").map((name) => `@${name}`),
  ];
  const agent = input("Agent", current, {
    required: true,
    suggestions,
    placeholder: isDevice ? "stonith:fence_ipmilan" : "ocf:heartbeat:IPaddr2",
  });
  /** @param {string} name @returns {Promise<Agent | null>} */
  const metadata = (name) => get(`agents/${encodeURIComponent(name)}`).catch(() => null);
  const fencer = isDevice ? await metadata("pacemaker-fenced") : null;
  const [values, isNew] = [pairsOf(children(element, "instance_attributes")[0]), !element.attributes.id];
  const nodes = isDevice ? targets(names("node"), values, isNew) : null;
  /** @param {Parameter[]} known @returns {Field} */
  const params = (known) => {
    if (!nodes) return section("Parameters", set("params", element, "instance_attributes", known));
    const { view, words } = access(known, values, isNew);
    return prefixed("params", { view, words: () => inOrder(values, [...nodes.words(), ...words()]) });
  };
  const details = await dependent(agent, async (name) => {
    const found = name && (name === current || catalog.agents.includes(name)) ? await metadata(name) : null;
    const own = found?.parameters ?? [];
    const known = [
      ...own,
      ...(found ? (fencer?.parameters ?? []) : []).filter((p) => !own.some((other) => other.name === p.name)),
    ];
    return sequence(
      { view: h("p", { class: "muted" }, found?.short ?? "Choose an agent to see its parameters."), words: () => [] },
      params(known),
      meta(element, catalog.resource_meta),
      utilization(element),
      section("Operations", operations(element, found, isDevice)),
    );
  });
  return sequence(
    line([nameInput(element), agent], (id, name) => [id, name]),
    description(element),
    ...(nodes ? [{ view: nodes.view, words: () => [] }] : []),
    details,
  );
}

/** @typedef {{ ids: string[], value: string, mode: string }} Row */

/** @param {Row[]} rows */
const setWords = (rows) =>
  rows.flatMap(({ ids, value, mode }) => {
    const all = ids.map((id) => (value ? `${id}:${value}` : id));
    return !mode ? all : mode === "unordered" ? ["(", ...all, ")"] : ["[", ...all, "]"];
  });

/** Words in which each row follows the one below it. The language joins more than two plain resources into one set, in
 * which each follows the one before it.
 * @param {Row[]} rows
 */
function colocationWords(rows) {
  const isSingle = (/** @type {Row} */ row) => !row.mode && row.ids.length === 1;
  if (rows.every(isSingle) && rows.length <= 2) return setWords(rows);
  if (rows.every((row) => isSingle(row) && row.value === rows[0].value)) return setWords(rows.toReversed());
  const joins = (/** @type {Row} */ row, /** @type {Row | undefined} */ other) =>
    other && !other.mode && other.value === row.value;
  return setWords(
    rows.map((row, at) =>
      isSingle(row) && (joins(row, rows[at - 1]) || joins(row, rows[at + 1])) ? { ...row, mode: "unordered" } : row,
    ),
  );
}

/** The resources of a constraint; a row with several is a set.
 * @param {Context} context @param {[resource: string, qualifier: string][]} plain @param {string} qualifier @param {string[]} choices
 * @returns {Field}
 */
function members({ element, names }, plain, qualifier, choices, words = setWords) {
  const sets = children(element, "resource_set").map(({ attributes, children: own }) => ({
    ids: own.map((reference) => reference.attributes.id).join(" "),
    value: attributes[qualifier.toLowerCase()],
    mode: attributes["require-all"] === "false" ? "any one" : attributes.sequential === "false" ? "unordered" : "",
  }));
  const rows = sets.length
    ? sets
    : plain.map(([id, value]) => ({ ids: element.attributes[id], value: element.attributes[value], mode: "" }));
  const field = repeated("resource or set", rows, (row) => {
    const inputs = [
      input("Resources", row?.ids, { suggestions: names(...RESOURCES) }),
      input(qualifier, row?.value, { choices }),
      input("As a set", row?.mode, { choices: ["unordered", "any one"], placeholder: "ordered" }),
    ];
    // One word holds a whole row until all rows are known.
    return line(inputs, (ids, value, mode) => [ids && JSON.stringify({ ids: split(ids), value, mode })]);
  });
  return { view: field.view, words: () => words(field.words().map((row) => JSON.parse(row))) };
}

/** @param {Context} context */
function location({ element, names }) {
  const { rsc, "rsc-pattern": pattern, role, node, score, "resource-discovery": discovery } = element.attributes;
  const rules = repeated("rule", children(element, "rule"), (rule) => {
    const joiner = rule?.attributes["boolean-op"] ?? "and";
    const head = [
      input("Score or attribute", shortScore(rule?.attributes.score) ?? rule?.attributes["score-attribute"]),
      input("For role", rule?.attributes.role, { choices: ROLES }),
      input("Join with", joiner, { choices: ["and", "or"] }),
    ];
    const conditions = repeated("condition", rule ? children(rule, "expression") : [undefined], (condition) => {
      const { attribute, operation, value, type } = condition?.attributes ?? {};
      const inputs = [
        input("Node attribute", attribute, { suggestions: ["#uname", "pingd"] }),
        input("Test", operation, { choices: ["eq", "ne", "lt", "lte", "gt", "gte", "defined", "not_defined"] }),
        input("Value", value),
      ];
      return line(inputs, (a, test, v) =>
        a && test
          ? [
              head[2].get() || "and",
              ...(test.endsWith("defined") ? [test, a] : [a, type ? `${type}:${test}` : test, v]),
            ]
          : [],
      );
    });
    return sequence(
      line(head, (s, r) => ["rule", pair("$role", r), `${s}:`]),
      { ...conditions, words: () => conditions.words().slice(1) },
    );
  });
  const inputs = [
    nameInput(element),
    input("Resource", pattern ? `/${pattern}/` : rsc, { required: true, suggestions: names(...RESOURCES) }),
    input("Role", role, { choices: ROLES }),
    input("Probes", discovery, { choices: ["always", "never", "exclusive"] }),
  ];
  return sequence(
    line(inputs, (id, resource, r, d) => [
      id,
      ...(resource.includes(" ") ? ["{", ...split(resource), "}"] : [resource]),
      pair("role", r),
      pair("resource-discovery", d),
    ]),
    section(
      "One node",
      line(
        [
          input("Node", node, { choices: names("node") }),
          input("Score", shortScore(score), {
            suggestions: ["inf", "100", "-inf"],
            help: "Positive prefers the node; -inf forbids it.",
          }),
        ],
        (n, s) => (n ? [`${s}:`, n] : []),
      ),
    ),
    section("Or rules", rules),
  );
}

/** @param {Context} context */
function bundle({ element, text, catalog, names }) {
  const runtime = children(element, "docker", "podman")[0];
  const [network, storage] = ["network", "storage"].map((tag) => children(element, tag)[0]);
  const parts = element.children.flatMap((part) => [part, ...part.children]);
  /** The attributes of a part, in the order of the statement. @param {Xml | undefined} own @returns {[string, string][]} */
  const values = (own) => {
    if (!own) return [];
    const number = parts.filter(({ tag }) => tag === own.tag).indexOf(own);
    const rest = text.split(new RegExp(`[<\\s]${own.tag}(?=\\s)`))[number + 1] ?? "";
    const at = (/** @type {string} */ name) => rest.indexOf(` ${name}=`);
    return Object.entries(own.attributes).sort(([a], [b]) => at(a) - at(b));
  };
  /** @param {string} list @returns {Parameter[]} */
  const known = (list) =>
    split(list).map((name) => ({
      name,
      kind: "string",
      required: name === "image",
      default: null,
      short: "",
      long: "",
    }));
  /** @param {string} tag @param {Xml | undefined} parent @param {string} list */
  const mappings = (tag, parent, list) =>
    repeated(tag.replace("-", " "), children(parent, tag), (own) =>
      prefixed(tag, parameters(known(list), values(own))),
    );
  return sequence(
    line(
      [nameInput(element), input("Runtime", runtime?.tag ?? "docker", { choices: ["docker", "podman"] })],
      (id, name) => [id, name],
    ),
    section(
      "Container",
      parameters(known("image replicas replicas-per-host promoted-max network run-command options"), values(runtime)),
    ),
    folded(
      "Network",
      prefixed(
        "network",
        sequence(
          parameters(known("control-port ip-range-start host-interface host-netmask"), values(network)),
          mappings("port-mapping", network, "id port internal-port"),
        ),
      ),
    ),
    folded("Storage", prefixed("storage", mappings("storage-mapping", storage, "id source-dir target-dir options"))),
    line(
      [input("Resource inside", children(element, "primitive")[0]?.attributes.id, { choices: names("primitive") })],
      (id) => (id ? ["primitive", id] : []),
    ),
    meta(element, catalog.resource_meta),
  );
}

/** @param {Xml} element @param {Parameter[]} known */
const settings = (element, known) =>
  sequence(
    { view: null, words: () => (element.attributes.id ? [`${element.attributes.id}:`] : []) },
    parameters(known, pairsOf(element)),
  );

/** @type {Record<string, Form>} */
export const FORMS = {
  primitive: {
    title: "Resource",
    about: "A service, an address or a file system",
    build: (context) => primitive(context, false),
  },
  group: {
    title: "Group",
    about: "Resources that start in order on one node",
    build: ({ element, names, catalog }) =>
      sequence(
        identity(element),
        section("Members, in start order", references("Member", children(element, "primitive"), names("primitive"))),
        description(element),
        meta(element, catalog.resource_meta),
      ),
  },
  clone: {
    title: "Clone",
    about: "A resource on several nodes, optionally promotable",
    build: ({ element, names, catalog }) =>
      sequence(
        line(
          [
            nameInput(element),
            input("Resource", children(element, "primitive", "group")[0]?.attributes.id, {
              required: true,
              choices: names("primitive", "group"),
            }),
          ],
          (id, inner) => [id, inner],
        ),
        description(element),
        section("Meta attributes", set("meta", element, "meta_attributes", catalog.clone_meta)),
      ),
  },
  location: { title: "Location constraint", about: "Prefer or forbid nodes", build: location },
  colocation: {
    title: "Colocation constraint",
    about: "Keep resources together or apart",
    build: (context) =>
      sequence(
        line(
          [
            nameInput(context.element),
            input("Score", shortScore(context.element.attributes.score) ?? "inf", {
              suggestions: ["inf", "-inf"],
              help: "inf: always together; -inf: never.",
            }),
          ],
          (id, score) => [id, `${score}:`],
        ),
        section(
          "Each row follows the one below it",
          members(
            context,
            [
              ["rsc", "rsc-role"],
              ["with-rsc", "with-rsc-role"],
            ],
            "Role",
            ROLES,
            colocationWords,
          ),
        ),
        line(
          [input("Node attribute", context.element.attributes["node-attribute"], { placeholder: "#uname" })],
          (name) => [pair("node-attribute", name)],
        ),
      ),
  },
  order: {
    title: "Order constraint",
    about: "Start one resource after another",
    build: (context) => {
      const { id, kind, symmetrical } = context.element.attributes;
      return sequence(
        line(
          [
            nameInput(context.element),
            input("Kind", id ? kind : "Mandatory", { choices: ["Mandatory", "Optional", "Serialize"] }),
          ],
          (name, own) => [name, own && `${own}:`],
        ),
        section(
          "From first to last",
          members(
            context,
            [
              ["first", "first-action"],
              ["then", "then-action"],
            ],
            "Action",
            ACTIONS,
          ),
        ),
        line(
          [input("Stop in reverse order", symmetrical, { choices: ["true", "false"], placeholder: "true" })],
          (value) => [pair("symmetrical", value)],
        ),
      );
    },
  },
  stonith: {
    title: "Fence device",
    about: "Powers off a node that has failed",
    keyword: "primitive",
    build: (context) => primitive(context, true),
  },
  fencing_topology: {
    title: "Fencing topology",
    about: "Which devices fence a node, in which order",
    build: ({ element, names }) => {
      const levels = children(element, "fencing-level");
      const rows = repeated("level", levels.length ? levels : [undefined], (level) =>
        line(
          [
            input("Node", level?.attributes.target, { choices: names("node") }),
            input("Devices", level?.attributes.devices, {
              suggestions: names("primitive"),
              help: "Separated by commas; all must succeed.",
            }),
          ],
          (node, devices) => (node && devices ? [`${node}:`, devices] : []),
        ),
      );
      // A node is named once, followed by its levels.
      return { ...rows, words: () => rows.words().filter((word, at, all) => at % 2 || word !== all[at - 2]) };
    },
  },
  rsc_ticket: {
    title: "Ticket constraint",
    about: "Run only at the site that holds a ticket",
    build: (context) =>
      sequence(
        line(
          [nameInput(context.element), input("Ticket", context.element.attributes.ticket, { required: true })],
          (id, ticket) => [id, `${ticket}:`],
        ),
        members(context, [["rsc", "rsc-role"]], "Role", ROLES),
        line(
          [
            input("When the ticket is lost", context.element.attributes["loss-policy"], {
              choices: ["stop", "demote", "fence", "freeze"],
            }),
          ],
          (policy) => [pair("loss-policy", policy)],
        ),
      ),
  },
  property: {
    title: "Cluster properties",
    about: "Fencing, quorum and scheduling options",
    build: ({ element, catalog }) => settings(element, catalog.properties),
  },
  rsc_defaults: {
    title: "Resource defaults",
    about: "Meta attributes of all resources",
    build: ({ element, catalog }) => settings(element, catalog.resource_meta),
  },
  op_defaults: {
    title: "Operation defaults",
    about: "Timeouts and options of all operations",
    build: ({ element }) =>
      settings(
        element,
        ["timeout", "on-fail", "record-pending"].map((name) => ({
          name,
          kind: "string",
          required: false,
          default: null,
          short: "",
          long: "",
        })),
      ),
  },
  alert: {
    title: "Alert",
    about: "Run a program when something happens",
    build: ({ element }) =>
      sequence(
        line([nameInput(element), input("Program", element.attributes.path, { required: true })], (id, program) => [
          id,
          program,
        ]),
        folded("Attributes", set("attributes", element, "instance_attributes")),
        meta(element, []),
        folded(
          "Only these events",
          prefixed(
            "select",
            repeated("kind", children(element, "select")[0]?.children ?? [], (own) =>
              line(
                [
                  input("Kind", own?.tag.replace("select_", ""), {
                    choices: ["nodes", "fencing", "resources", "attributes"],
                  }),
                ],
                (kind) => [kind],
              ),
            ),
          ),
        ),
        section(
          "Recipients",
          repeated("recipient", children(element, "recipient"), (own) =>
            line([input("Recipient", own?.attributes.value)], (value) => (value ? ["to", value] : [])),
          ),
        ),
      ),
  },
  role: {
    title: "ACL role",
    about: "Permissions to read and write",
    build: ({ element }) =>
      sequence(
        identity(element),
        repeated("permission", element.children.length ? element.children : [undefined], (own) => {
          const { kind, xpath, reference, "object-type": type, attribute } = own?.attributes ?? {};
          const inputs = [
            input("Access", kind, { choices: ["read", "write", "deny"] }),
            input("Select by", reference ? "ref" : type ? "type" : "xpath", { choices: ["xpath", "ref", "type"] }),
            input("Selection", xpath ?? reference ?? type, { placeholder: "/cib" }),
          ];
          return line(inputs, (access, by, value) =>
            access ? [access, `${by}:${value}`, Boolean(attribute) && `attr:${attribute}`] : [],
          );
        }),
      ),
  },
  acl_target: {
    title: "ACL user",
    about: "Grant roles to a user",
    build: ({ element, names }) =>
      sequence(
        line([input("User", element.attributes.id, { required: true })], (id) => [id]),
        references("Role", element.children, names("role")),
      ),
  },
  tag: {
    title: "Tag",
    about: "A name for several resources",
    build: ({ element, names }) =>
      sequence(identity(element), references("Resource", element.children, names(...RESOURCES))),
  },
  rsc_template: {
    title: "Resource template",
    about: "What several resources have in common",
    build: (context) => primitive(context, false),
  },
  bundle: { title: "Bundle", about: "Containers", build: bundle },
  node: {
    title: "Node",
    about: "Permanent attributes and capacity",
    build: ({ element }) => {
      const { id, uname, type } = element.attributes;
      return sequence(
        line([input("Name", uname, { required: true })], (name) => [
          Boolean(id) && id !== uname && `${id}:`,
          type ? `${name}:${type}` : name,
        ]),
        section("Attributes", set("attributes", element, "instance_attributes")),
        utilization(element),
      );
    },
  },
};
