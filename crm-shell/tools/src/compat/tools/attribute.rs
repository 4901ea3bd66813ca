//! `crm_attribute` and its wrappers `crm_standby` and `crm_master` (O-180 to O-186).

use std::process::ExitCode;

use crm_api::proto::AttributeUpdate;
use crm_core::cib::Element;
use crm_core::cib::attributes::{PairName, set_pair};
use crm_core::edit::counted;
use crm_core::model::attributes::node_id;
use crm_core::model::status;
use crm_lrm::BuiltIn;
use regex::Regex;

use super::super::options::commands::{Commands, command, warning};
use super::super::options::{COMMON, Group, Opt, PLAIN, Value, long, old, opt};
use super::{
    DENIED, Done, Failure, MULTIPLE, NO_RIGHT, Run, Tool, WAIT, check_wait, choices, described,
    usage,
};
use crate::exit::Exit;
use crate::render::report::Style;

const QUERY: Opt = opt('G', "query", Value::None, "Show the value");
const UPDATE: Opt = opt('v', "update", Value::Required("VALUE"), "Set the value");
const DELETE: Opt = opt('D', "delete", Value::None, "Delete the attribute");
const NODE: Opt = opt('N', "node", Value::Required("NODE"), "The node (default: this one)");
const LIFETIME: Opt =
    opt('l', "lifetime", Value::Required("forever|reboot"), "Lifetime of the attribute");
const ID: Opt = opt('i', "id", Value::Required("ID"), "Only the attribute with this id");
const QUIET: Opt = opt('q', "quiet", Value::None, "Show only the value");

/// Spellings that Pacemaker calls deprecated and agents use: DRBD's and Galera's say `crm_master -Q`.
pub(super) const OLD: Group = Group {
    title: "",
    options: &[
        old(Some('U'), "uname", "node", Value::Required("NODE")),
        old(Some('Q'), "quiet", "quiet", Value::None),
        old(None, "get-value", "query", Value::None),
        old(None, "delete-attr", "delete", Value::None),
        old(None, "attr-value", "update", Value::Required("VALUE")),
        old(None, "attr-id", "id", Value::Required("ID")),
    ],
};

const COMMANDS: Group = Group {
    title: "Commands and Options",
    options: &[
        QUERY,
        UPDATE,
        DELETE,
        opt('n', "name", Value::Required("NAME"), "The attribute"),
        opt('P', "pattern", Value::Required("PATTERN"), "All attributes that match"),
        opt('d', "default", Value::Required("VALUE"), "Value to show if the attribute is not set"),
        NODE,
        LIFETIME,
        opt('t', "type", Value::Required("SECTION"), "Section of the CIB"),
        opt('s', "set-name", Value::Required("ID"), "Only in this attribute set"),
        ID,
        opt('z', "utilization", Value::None, "A utilization attribute"),
        opt('p', "promotion", Value::OptionalWord("RSC"), "The promotion score of a resource"),
        opt('L', "list-options", Value::Required("cluster"), "List the options of the cluster"),
        opt('a', "all", Value::None, "With --list-options: advanced and deprecated ones, too"),
        WAIT,
        long("score", Value::None, "Expand value++ and value+=N (always enabled)"),
        opt('!', "inhibit-policy-engine", Value::None, ""),
        QUIET,
        old(None, "attr-name", "name", Value::Required("NAME")),
        old(None, "node-uname", "node", Value::Required("NODE")),
    ],
};

pub(super) const CRM_ATTRIBUTE: Tool = Tool {
    name: NAME,
    purpose: "Query or change node attributes and cluster options",
    groups: &[COMMANDS, COMMON, OLD],
    commands: Commands::last_given(&[
        command("query")
            .by_default()
            .uses("name pattern promotion node lifetime type utilization set-name id wait default")
            .ignores(&["all score inhibit-policy-engine"]),
        command("update delete")
            .uses("name pattern promotion node lifetime type utilization set-name id wait")
            .ignores(&["all score default"]),
        command("list-options").uses("all").ignores(&[
            "name pattern promotion node lifetime type utilization set-name id wait default",
            "score inhibit-policy-engine",
        ]),
    ])
    .with(&[warning("inhibit-policy-engine", "the scheduler sees every change")]),
    style: Style::Plain,
    body: |run| {
        if run.options.has("list-options") {
            return described::list(run, &[described::CLUSTER]);
        }
        check_wait(run)?;
        let target = Target::of(run)?;
        let default = run.options.last("default").map(str::to_string);
        target.work(run, default.as_deref())
    },
};

const NAME: &str = "crm_attribute";

/// Runs `crm_attribute`.
pub(super) fn crm_attribute(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    CRM_ATTRIBUTE.main(arguments, carried)
}

pub(super) const CRM_STANDBY: Tool = Tool {
    name: "crm_standby",
    purpose: "Query or change the standby state of a node",
    groups: &[
        Group {
            title: "Commands and Options",
            options: &[QUERY, UPDATE, DELETE, NODE, LIFETIME, ID, QUIET],
        },
        PLAIN,
        OLD,
    ],
    commands: Commands::last_given(&[command("query update delete")
        .by_default()
        .uses("node lifetime id")]),
    style: Style::Plain,
    body: standby,
};

/// Runs `crm_standby`.
pub(super) fn crm_standby(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    CRM_STANDBY.main(arguments, carried)
}

fn standby(run: &mut Run<'_>) -> Done {
    let node = run.node()?;
    let id = run.options.last("id").map(str::to_string);
    let of = |transient| Target {
        id: id.clone(),
        ..Target::node(node.clone(), "standby".into(), transient)
    };
    if let Some(lifetime) = lifetime(run)? {
        return of(lifetime == Lifetime::Reboot).work(run, None);
    }
    if run.options.has("update") {
        return of(false).work(run, None);
    }
    if run.options.has("delete") {
        of(false).change(run, None)?;
        return of(true).change(run, None);
    }
    let cib = run.cib_without_history()?;
    let permanent = of(false);
    permanent.check_node(&cib)?;
    if permanent.pairs(&cib).next().is_some() {
        return permanent.query(run, None);
    }
    of(true).query(run, Some("off"))
}

pub(super) const CRM_MASTER: Tool = Tool {
    name: "crm_master",
    purpose: "Query or change the promotion score of a resource",
    groups: &[
        Group {
            title: "Commands and Options",
            options: &[
                QUERY,
                UPDATE,
                DELETE,
                NODE,
                LIFETIME,
                ID,
                QUIET,
                opt('r', "resource", Value::Required("RSC"), "The resource"),
            ],
        },
        PLAIN,
        OLD,
    ],
    commands: Commands::last_given(&[command("query update delete")
        .by_default()
        .uses("node lifetime id resource")]),
    style: Style::Plain,
    body: |run| {
        let name = promotion_name(run.options.last("resource"))
            .ok_or_else(|| Failure::new(Exit::ERROR, "error: No resource specified"))?;
        let transient = lifetime(run)? == Some(Lifetime::Reboot);
        let node = run.attribute_node()?;
        // Transient attributes have no choice of ID.
        let id = run.options.last("id").filter(|_| !transient).map(str::to_string);
        Target { id, ..Target::node(node, name, transient) }.work(run, None)
    },
};

/// Runs `crm_master`.
pub(super) fn crm_master(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    CRM_MASTER.main(arguments, carried)
}

/// The attribute of a promotion score.
fn promotion_name(given: Option<&str>) -> Option<String> {
    let variable = |name| std::env::var(name).ok().filter(|it| !it.is_empty());
    let own = variable("OCF_RESOURCE_INSTANCE");
    let other = given.filter(|id| !id.is_empty() && Some(*id) != own.as_deref()).map(String::from);
    Some(format!("master-{}", other.or_else(|| variable(crm_core::scalar::RENAMED_TO)).or(own)?))
}

/// Until when a node attribute holds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Lifetime {
    Forever,
    Reboot,
}

fn lifetime(run: &Run<'_>) -> Result<Option<Lifetime>, Failure> {
    match run.options.last("lifetime") {
        None => Ok(None),
        Some("forever" | "nodes") => Ok(Some(Lifetime::Forever)),
        Some("reboot" | "status") => Ok(Some(Lifetime::Reboot)),
        Some(_) => Err(unknown_section()),
    }
}

fn unknown_section() -> Failure {
    let text = format!("{NAME}: Error performing operation: No message of desired type");
    Failure::new(Exit::PROTOCOL, text)
}

fn no_such() -> Failure {
    let text = format!("{NAME}: Error performing operation: No such device or address");
    Failure::new(Exit::NO_SUCH, text)
}

/// Which attributes are meant.
enum Which {
    Any,
    Named(String),
    Matching(Regex),
}

/// Where an attribute lives.
pub(super) struct Target {
    which: Which,
    place: Place,
    set: Option<String>,
    id: Option<String>,
}

enum Place {
    /// `crm_config`, `rsc_defaults`, `op_defaults`.
    Section {
        name: &'static str,
        tag: &'static str,
        default_set: &'static str,
    },
    Node {
        node: String,
        transient: bool,
        utilization: bool,
    },
}

const SECTIONS: [Place; 3] = [
    Place::Section {
        name: "crm_config",
        tag: "cluster_property_set",
        default_set: "cib-bootstrap-options",
    },
    Place::Section {
        name: "rsc_defaults",
        tag: "meta_attributes",
        default_set: "rsc_defaults-options",
    },
    Place::Section {
        name: "op_defaults",
        tag: "meta_attributes",
        default_set: "op_defaults-options",
    },
];

impl Place {
    fn scope(&self) -> &'static str {
        match self {
            Place::Section { name, .. } => name,
            Place::Node { transient: true, .. } => "status",
            Place::Node { transient: false, .. } => "nodes",
        }
    }

    fn tag(&self) -> &'static str {
        match self {
            Place::Section { tag, .. } => tag,
            Place::Node { utilization: true, .. } => "utilization",
            Place::Node { utilization: false, .. } => "instance_attributes",
        }
    }

    /// The element that holds the sets.
    fn owner<'a>(&self, cib: &'a Element) -> Option<&'a Element> {
        match self {
            Place::Section { name, .. } => cib.at(&["configuration", name]),
            Place::Node { node, transient, .. } => {
                let id = node_id(cib, node)?;
                let is = |e: &&Element| e.id() == Some(&id);
                if *transient {
                    status::node_state(cib, &id)?.attribute_owner()
                } else {
                    cib.at(&["configuration", "nodes"])?.children().find(is)
                }
            }
        }
    }

    fn owner_mut<'a>(&self, cib: &'a mut Element) -> Option<&'a mut Element> {
        match self {
            Place::Section { name, .. } => {
                Some(cib.child_or_insert("configuration").child_or_insert(name))
            }
            Place::Node { node, .. } => {
                let id = node_id(cib, node)?;
                if status::remote_state::is_node(cib, &id) {
                    crm_core::cib::remote::add_entry(cib.child_mut("configuration")?, &id);
                }
                cib.at_mut(&["configuration", "nodes"])?.find_child_mut(|n| n.id() == Some(&id))
            }
        }
    }
}

impl Target {
    /// An attribute of a node, by name.
    pub(super) fn node(node: String, name: String, transient: bool) -> Target {
        let place = Place::Node { node, transient, utilization: false };
        Target { which: Which::Named(name), place, set: None, id: None }
    }

    /// An option of the cluster.
    pub(super) fn option(name: &str) -> Target {
        let [place, ..] = SECTIONS;
        Target { which: Which::Named(name.into()), place, set: None, id: None }
    }

    /// The transient attributes of a node whose names match.
    pub(super) fn matching(node: String, pattern: Regex) -> Target {
        let place = Place::Node { node, transient: true, utilization: false };
        Target { which: Which::Matching(pattern), place, set: None, id: None }
    }

    fn of(run: &mut Run<'_>) -> Result<Target, Failure> {
        let text = |name: &str| run.options.last(name).map(str::to_string);
        let which = if let Some(pattern) = run.options.last("pattern") {
            let pattern = Regex::new(pattern)
                .map_err(|e| usage(NAME, &format!("'{pattern}' is not a pattern: {e}")))?;
            Which::Matching(pattern)
        } else if run.options.last_of(&["name", "promotion"]) == Some("promotion") {
            Which::Named(promotion_name(run.options.last("promotion")).ok_or_else(|| {
                usage(NAME, "-p/--promotion must be called from an OCF resource agent or with a resource ID specified")
            })?)
        } else {
            text("name").map_or(Which::Any, Which::Named)
        };
        let (set, id) = (text("set-name"), text("id"));
        let place = Target::place(run)?;
        let changes = run.options.has("update") || run.options.has("delete");
        let transient = matches!(place, Place::Node { transient: true, .. });
        if run.options.has("name")
            && run.options.has("pattern")
            && run.cib_without_history().is_ok()
            && run.is_newer()
        {
            return Err(usage(NAME, "Error: --name and --pattern cannot be used at the same time"));
        }
        let is_permanent_pattern = matches!(which, Which::Matching(_)) && changes && !transient;
        if is_permanent_pattern && (run.cib_without_history().is_err() || !run.is_newer()) {
            let text =
                "Error: pattern can only be used with query, or with till-reboot update or delete";
            return Err(usage(NAME, text));
        }
        Ok(Target { which, place, set, id })
    }

    /// What `--type`, `--node` and `--lifetime` say, as Pacemaker combines them.
    fn place(run: &mut Run<'_>) -> Result<Place, Failure> {
        // The two are one setting, which a later `--utilization` also overrides unless it is about a node.
        let kind = run.options.among(&["type", "lifetime"]).next_back().and_then(|(_, kind)| kind);
        let is_utilization =
            run.options.last_of(&["type", "lifetime", "utilization"]) == Some("utilization");
        let kind = kind.map(str::to_ascii_lowercase);
        let promotion = run.options.has("promotion");
        let of_node = promotion || run.options.has("node");
        let known = |name: &str| {
            SECTIONS.into_iter().find(|p| matches!(p, Place::Section { name: n, .. } if *n == name))
        };
        let section = match kind.as_deref() {
            _ if is_utilization => None,
            None if !of_node => known("crm_config"),
            None | Some("nodes" | "forever" | "status" | "reboot") => None,
            Some("tickets") => return Err(no_such()),
            Some(name) => Some(known(name).ok_or_else(unknown_section)?),
        };
        if let Some(section) = section {
            return Ok(section);
        }
        let mut node = run.attribute_node()?;
        // Only a name in capitals is worth reading the CIB for: agents call this often.
        if node != node.to_ascii_lowercase()
            && let Ok(cib) = run.cib_without_history()
            && node_id(&cib, &node).is_none()
        {
            let entries =
                cib.at(&["configuration", "nodes"]).into_iter().flat_map(Element::children);
            let mut names = entries.filter_map(|entry| entry.attr("uname"));
            node = names
                .find(|name| name.eq_ignore_ascii_case(&node))
                .map_or(node.clone(), Into::into);
        }
        let transient = kind.map_or(promotion, |kind| matches!(&*kind, "status" | "reboot"));
        Ok(Place::Node { node, transient, utilization: run.options.has("utilization") })
    }

    fn work(&self, run: &mut Run<'_>, default: Option<&str>) -> Done {
        let update = run.options.last("update").map(str::to_string);
        match (update, run.options.has("delete")) {
            (Some(value), _) => self.change(run, Some(&value)),
            (None, true) => self.change(run, None),
            (None, false) => self.query(run, default),
        }
    }

    /// Refuses a node that is not in the configuration.
    pub(super) fn check_node(&self, cib: &Element) -> Result<(), Failure> {
        match &self.place {
            Place::Node { node, .. } if node_id(cib, node).is_none() => Err(Failure::new(
                Exit::NO_SUCH,
                format!("{NAME}: Could not map name={node} to a UUID"),
            )),
            Place::Node { .. } | Place::Section { .. } => Ok(()),
        }
    }

    /// The pairs that are meant.
    pub(super) fn pairs<'a>(&'a self, cib: &'a Element) -> impl Iterator<Item = &'a Element> {
        let sets = self.place.owner(cib).into_iter().flat_map(Element::children);
        sets.filter(|s| s.name() == self.place.tag())
            .filter(|s| self.set.is_none() || s.id() == self.set.as_deref())
            .flat_map(Element::children)
            .filter(|p| self.id.is_none() || p.id() == self.id.as_deref())
            .filter(|p| match (&self.which, p.attr("name")) {
                (Which::Any, name) => name.is_some(),
                (Which::Named(wanted), name) => name == Some(wanted),
                (Which::Matching(pattern), name) => name.is_some_and(|n| pattern.is_match(n)),
            })
    }

    fn query(&self, run: &mut Run<'_>, default: Option<&str>) -> Done {
        let cib = run.cib_without_history()?;
        self.check_node(&cib)?;
        let text = |p: &Element, name: &str| p.attr(name).unwrap_or_default().to_string();
        let mut found: Vec<(String, String)> =
            self.pairs(&cib).map(|p| (text(p, "name"), text(p, "value"))).collect();
        if let (true, Some(value)) = (found.is_empty(), default) {
            let name = match &self.which {
                Which::Named(name) => name,
                Which::Matching(pattern) => pattern.as_str(),
                Which::Any => "",
            };
            found.push((name.to_string(), value.to_string()));
        }
        if found.is_empty() {
            return Err(no_such());
        }
        let (quiet, scope) = (run.quiet(), self.place.scope());
        let id = match &self.id {
            Some(id) => format!("id={id} "),
            None if run.is_newer() => String::new(),
            None => " ".into(),
        };
        for (name, value) in found {
            let key = if name.is_empty() { "" } else { "name=" };
            let line = format!("scope={scope} {id}{key}{name} value={value}");
            run.say(if quiet { &value } else { &line });
            let mut element = Element::new("attribute").with("name", name).with("value", value);
            element.set_attr("scope", scope);
            if let Some(id) = &self.id {
                element.set_attr("id", id);
            }
            run.out.element(element);
        }
        Ok(Exit::OK)
    }

    /// Sets, or without a value deletes, the attribute.
    pub(super) fn change(&self, run: &mut Run<'_>, value: Option<&str>) -> Done {
        let cib = run.cib_without_history()?;
        self.check_node(&cib)?;
        let names: Vec<String> = match &self.which {
            Which::Named(name) => vec![name.clone()],
            Which::Matching(_) => {
                self.pairs(&cib).filter_map(|p| p.attr("name")).map(str::to_string).collect()
            }
            Which::Any => {
                let verb = if value.is_some() { "update" } else { "delete" };
                let text = format!("Error: must specify attribute name or pattern to {verb}");
                return Err(usage(NAME, &text));
            }
        };
        for name in names {
            run.until_current(|run| self.change_one(run, &name, value))?;
        }
        Ok(Exit::OK)
    }

    fn change_one(
        &self,
        run: &mut Run<'_>,
        name: &str,
        value: Option<&str>,
    ) -> Result<(), Failure> {
        let cib = run.cib_without_history()?;
        let text = |p: &Element, name: &str| p.attr(name).unwrap_or_default().to_string();
        let is = |p: &&Element| p.attr("name") == Some(name);
        let transient = matches!(self.place, Place::Node { transient: true, .. });
        if !transient && self.pairs(&cib).filter(is).nth(1).is_some() {
            run.say(&choices(name, self.pairs(&cib).filter(is)));
            let text = format!(
                "{NAME}: Please choose from one of the matches below and supply the 'id' with --attr-id"
            );
            return Err(Failure::new(MULTIPLE, text));
        }
        let old = self.pairs(&cib).find(is).map(|p| (text(p, "id"), text(p, "value")));
        let value = value.map(|v| arithmetic(v, old.as_ref().map(|(_, o)| o.as_str())));
        if value.is_none() && old.is_none() {
            return Ok(());
        }
        match &self.place {
            Place::Node { node, transient, utilization }
                if self.id.is_none() && (*transient || !utilization) =>
            {
                run.access.update_attribute(&AttributeUpdate {
                    node: node.clone(),
                    name: name.to_string(),
                    value: value.clone(),
                    transient: *transient,
                    set: self.set.clone().unwrap_or_default(),
                    utilization: *utilization,
                    ..AttributeUpdate::default()
                })?;
            }
            Place::Node { transient: true, .. } => {
                return Err(usage(NAME, "--id is for permanent attributes"));
            }
            Place::Node { .. } | Place::Section { .. } => {
                self.commit(run, &cib, name, value.as_deref())?;
            }
        }
        // The original has its daemon delete these, which says nothing.
        let silent = transient && run.access.is_live();
        if let (None, Some((id, _))) = (&value, &old)
            && !run.quiet()
            && !silent
        {
            let scope = self.place.scope();
            let what = if scope == "crm_config" { "option" } else { "attribute" };
            // The original does not repeat an id that it was given.
            let id = if self.id.is_some() { "(null)" } else { id };
            run.say(&format!("Deleted {scope} {what}: id={id} name={name}"));
        }
        Ok(())
    }

    fn commit(
        &self,
        run: &mut Run<'_>,
        cib: &Element,
        name: &str,
        value: Option<&str>,
    ) -> Result<(), Failure> {
        let default_set = match &self.place {
            Place::Section { default_set, .. } => (*default_set).to_string(),
            Place::Node { node, utilization, .. } => {
                let id = node_id(cib, node).unwrap_or_default();
                format!("nodes-{id}{}", if *utilization { "-utilization" } else { "" })
            }
        };
        let pair = PairName {
            tag: self.place.tag(),
            set: self.set.as_deref(),
            default_set: &default_set,
            id: self.id.as_deref(),
            name,
        };
        let mut changed = cib.clone();
        let owner = self.place.owner_mut(&mut changed).ok_or_else(no_such)?;
        set_pair(owner, &pair, value);
        let command = format!("{} -n {name} -v {}", run.name, value.unwrap_or("(deleted)"));
        let done = run.commit(cib, &changed, &command);
        if done.as_ref().is_err_and(|failure| failure.exit == DENIED) {
            let (value, section) = (value.unwrap_or_default(), self.place.scope());
            let set = self.set.as_deref().unwrap_or("<null>");
            run.out.error(&format!(
                "Error setting {name}={value} (section={section}, set={set}): {NO_RIGHT}"
            ));
        }
        done
    }
}

/// `value++` and `value+=N` count from the old number (O-183).
pub(super) fn arithmetic(text: &str, old: Option<&str>) -> String {
    counted("value", text, old)
}
