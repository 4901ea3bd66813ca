//! A crm configuration, and its text.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::net::IpAddr;

/// Lines of the text are broken at about this column.
const WIDTH: usize = 100;

/// Names with values, in the order in which they were set.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Pairs(pub Vec<(String, String)>);

impl Pairs {
    pub(crate) fn of(pairs: &[(&str, &str)]) -> Self {
        Self(pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect())
    }

    /// The value of a name, unless it is empty.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.written(name).filter(|value| !value.is_empty())
    }

    pub(crate) fn set(&mut self, name: &str, value: impl ToString) {
        match self.0.iter_mut().find(|(own, _)| own == name) {
            Some(pair) => pair.1 = value.to_string(),
            None => self.0.push((name.to_owned(), value.to_string())),
        }
    }

    /// Sets a value if there is one and it is not empty.
    pub(crate) fn set_some(&mut self, name: &str, value: Option<impl ToString>) {
        if let Some(value) = value.map(|value| value.to_string()).filter(|value| !value.is_empty())
        {
            self.set(name, value);
        }
    }

    pub(crate) fn take(&mut self, name: &str) -> Option<String> {
        let at = self.0.iter().position(|(own, _)| own == name)?;
        Some(self.0.remove(at).1)
    }

    /// The pairs that have a value, by name: equal for sets that mean the same.
    pub(crate) fn sorted(&self) -> Self {
        let mut pairs: Vec<_> = self.0.iter().filter(|it| !it.1.is_empty()).cloned().collect();
        pairs.sort();
        Self(pairs)
    }

    /// The value of a name, even if it is empty.
    fn written(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_str())
    }

    fn words(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(name, value)| format!("{name}={}", quote(value)))
    }

    /// A continuation line that begins with `head`; nothing if there are no pairs.
    fn clause(&self, head: &str) -> String {
        self.linked_clause(head, None)
    }

    /// The same, with the parameter `addresses` as the source or the user of a shared value.
    fn linked_clause(&self, head: &str, link: Option<&Link>) -> String {
        let words = self.0.iter().zip(self.words()).map(|((name, _), word)| match link {
            Some(Link { id, is_source: true, .. }) if name == "addresses" => {
                format!("${id}:{word}")
            }
            Some(Link { id, .. }) if name == "addresses" => format!("@{id}"),
            _ => word,
        });
        if self.0.is_empty() { String::new() } else { format!(" \\\n\t{}", wrap(head, words)) }
    }
}

fn wrap(head: &str, words: impl Iterator<Item = String>) -> String {
    let (mut out, mut column) = (head.to_owned(), head.len());
    for word in words {
        if column + word.len() > WIDTH && column > head.len() {
            out += " \\\n\t\t";
            column = 8;
        } else {
            out.push(' ');
        }
        column += word.len() + 1;
        out += &word;
    }
    out
}

/// A value as the configuration language reads it back.
pub(crate) fn quote(value: &str) -> String {
    if !value.is_empty() && value.chars().all(|c| c.is_ascii_alphanumeric() || "_.-/,".contains(c))
    {
        return value.to_owned();
    }
    format!(
        "\"{}\"",
        value.replace('\\', "\\\\").replace('"', "\\\"").replace(char::is_control, " ")
    )
}

/// Makes the parameter `addresses` of two resources one value, by the ID of its pair.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Link {
    /// The rule of the set that has the parameter; empty for the common set.
    pub rule: String,
    /// The ID.
    pub id: String,
    /// The value is written here, and not referred to.
    pub is_source: bool,
}

/// A resource with an agent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Primitive {
    /// Its ID.
    pub id: String,
    /// As `class:provider:type`.
    pub agent: String,
    /// Its parameters.
    pub params: Pairs,
    /// Parameters that replace those where a rule holds.
    pub conditional: Vec<(String, Pairs)>,
    /// Which of these share their list of addresses.
    pub links: BTreeSet<Link>,
    /// Its meta attributes.
    pub meta: Pairs,
    /// Its operations, by name.
    pub operations: Vec<(String, Pairs)>,
}

impl Primitive {
    pub(crate) fn new(id: &str, agent: &str) -> Self {
        Self { id: id.to_owned(), agent: agent.to_owned(), ..Self::default() }
    }

    pub(crate) fn monitored(mut self, interval: &str) -> Self {
        self.operations.push(("monitor".into(), Pairs::of(&[("interval", interval)])));
        self
    }

    /// The attributes of an operation, which is added if it is missing.
    pub(crate) fn operation(&mut self, name: &str) -> &mut Pairs {
        let at = self.operations.iter().position(|(own, _)| own == name).unwrap_or_else(|| {
            self.operations.push((name.to_owned(), Pairs::of(&[("interval", "0")])));
            self.operations.len() - 1
        });
        &mut self.operations[at].1
    }

    /// The parameters that hold on a host.
    pub fn params_on(&self, host: &str) -> Pairs {
        let mut params = self.params.clone();
        let own = self.conditional.iter().filter(|(rule, _)| *rule == host_rule(host));
        own.flat_map(|(_, pairs)| &pairs.0).for_each(|(name, value)| params.set(name, value));
        params
    }

    /// Makes exactly `wanted` hold on a host. An empty value unsets a parameter.
    pub(crate) fn set_params_on(&mut self, host: &str, wanted: &Pairs) {
        if self.params_on(host).sorted() == wanted.sorted() {
            return;
        }
        let mut differing = Pairs::default();
        for (name, _) in wanted.0.iter().chain(&self.params.0) {
            if wanted.get(name) != self.params.get(name) {
                differing.set(name, wanted.get(name).unwrap_or_default());
            }
        }
        self.forget(host);
        if !differing.0.is_empty() {
            self.conditional.push((host_rule(host), differing));
        }
    }

    /// Drops the values that are a host's own.
    pub(crate) fn forget(&mut self, host: &str) {
        self.conditional.retain(|(rule, _)| *rule != host_rule(host));
        self.links.retain(|link| link.rule != host_rule(host));
    }

    /// Replaces the common values that none of `hosts` uses by those of the first. No host's values change. Unless the
    /// agent `reloads`, that goes for empty values too, since the loss of one would restart the resource.
    pub(crate) fn rebase(&mut self, hosts: &[String], reloads: bool) {
        let set_of = |host: &String| self.conditional.iter().find(|it| it.0 == host_rule(host));
        let Some(sets) = hosts.iter().map(set_of).collect::<Option<Vec<_>>>() else { return };
        // A rule for another node was written by the administrator, and relies on the common values.
        let Some((_, first)) = sets.first().filter(|_| sets.len() == self.conditional.len()) else {
            return;
        };
        let is_unused = |name: &str| sets.iter().all(|(_, pairs)| pairs.written(name).is_some());
        let unused: Vec<_> = first.0.iter().filter(|(name, _)| is_unused(name)).cloned().collect();
        for pair in unused {
            self.conditional.iter_mut().for_each(|(_, pairs)| pairs.0.retain(|it| *it != pair));
            if pair.1.is_empty() && (reloads || hosts.len() == 1) {
                self.params.take(&pair.0);
            } else {
                self.params.set(&pair.0, pair.1);
            }
        }
        self.conditional.retain(|(_, pairs)| !pairs.0.is_empty());
    }

    /// The common parameters, with an empty rule, and then the conditional ones.
    pub(crate) fn sets(&self) -> impl Iterator<Item = (&str, &Pairs)> {
        let conditional = self.conditional.iter().map(|(rule, pairs)| (rule.as_str(), pairs));
        std::iter::once(("", &self.params)).chain(conditional)
    }
}

/// The addresses in a list of `IP[/PREFIX][,OPTION]...`.
pub(crate) fn listed_addresses(list: &str) -> impl Iterator<Item = IpAddr> {
    list.split_whitespace().filter_map(|word| word.split(['/', ',']).next()?.parse().ok())
}

pub(crate) fn host_rule(host: &str) -> String {
    format!("#uname eq {host}")
}

/// The reverse of [`host_rule`].
pub(crate) fn host_of_rule(rule: &str) -> Option<&str> {
    rule.strip_prefix("#uname eq ")
}

/// A rule that holds on all nodes except these.
pub(crate) fn other_hosts_rule(hosts: &[String]) -> String {
    let terms: Vec<_> = hosts.iter().map(|host| format!("#uname ne {host}")).collect();
    if terms.is_empty() { "defined #uname".to_owned() } else { terms.join(" and ") }
}

/// A statement of the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Statement {
    /// A resource.
    Primitive(Primitive),
    /// A group or a clone.
    Container {
        /// `group` or `clone`.
        kind: &'static str,
        /// Its ID.
        id: String,
        /// What it contains.
        members: Vec<String>,
        /// Its meta attributes.
        meta: Pairs,
    },
    /// A constraint that confines a resource to hosts, and keeps it from being probed on any other.
    Hosts {
        /// The resource.
        resource: String,
        /// The hosts.
        hosts: Vec<String>,
    },
    /// A constraint that places a group by the score attributes of its routers.
    Election {
        /// Its ID.
        id: String,
        /// The group.
        group: String,
        /// The first attribute decides. Each rules out a node on which it is missing or `-INFINITY`.
        attributes: Vec<String>,
    },
    /// Any other statement.
    Other {
        /// Its ID, or what else identifies it.
        id: String,
        /// Its text.
        text: String,
    },
}

impl Statement {
    /// Its ID.
    pub fn id(&self) -> String {
        match self {
            Self::Primitive(Primitive { id, .. })
            | Self::Container { id, .. }
            | Self::Election { id, .. }
            | Self::Other { id, .. } => id.clone(),
            Self::Hosts { resource, .. } => format!("{resource}-hosts"),
        }
    }

    fn render(&self) -> String {
        match self {
            Self::Primitive(primitive) => {
                let mut out = format!("primitive {} {}", primitive.id, primitive.agent);
                let has_rules = !primitive.conditional.is_empty();
                let link = |rule: &str| primitive.links.iter().find(|link| link.rule == rule);
                let head = if has_rules { "params 1:" } else { "params" };
                out += &primitive.params.linked_clause(head, link(""));
                for (number, (rule, pairs)) in (2..).zip(&primitive.conditional) {
                    let id = format!("{}-params-{number}", primitive.id);
                    out += &pairs
                        .linked_clause(&format!("params $id={id} 2: rule {rule}"), link(rule));
                }
                out += &primitive.meta.clause("meta");
                out.extend(
                    primitive
                        .operations
                        .iter()
                        .map(|(name, pairs)| pairs.clause(&format!("op {name}"))),
                );
                out
            }
            Self::Container { kind, id, members, meta } => {
                wrap(&format!("{kind} {id}"), members.iter().cloned()) + &meta.clause("meta")
            }
            Self::Hosts { resource, hosts } => {
                let rule = other_hosts_rule(hosts);
                format!(
                    "location {} {resource} resource-discovery=never \\\n\trule -inf: {rule}",
                    self.id()
                )
            }
            Self::Election { id, group, attributes } => {
                let mut out = format!("location {id} {group}");
                for (at, name) in attributes.iter().enumerate() {
                    out += &match at {
                        0 => format!(
                            " \\\n\trule {name}: defined {name} \\\n\trule -inf: not_defined {name}"
                        ),
                        _ => format!(" \\\n\trule -inf: not_defined {name} or {name} eq -INFINITY"),
                    };
                }
                out
            }
            Self::Other { text, .. } => text.clone(),
        }
    }
}

/// A configuration.
#[derive(Clone, Debug, Default)]
pub struct Config {
    /// Resources and constraints, each after what it refers to.
    pub statements: Vec<Statement>,
    /// Cluster properties.
    pub properties: Pairs,
    /// Defaults of meta attributes.
    pub resource_defaults: Pairs,
    /// Defaults of operations.
    pub operation_defaults: Pairs,
    /// The IDs of the cluster's objects that the files no longer ask for. Delete them in the same commit: the groups
    /// before the statements are loaded, since other groups may get their members, and the rest afterwards.
    pub removed: Vec<String>,
    /// What the files no longer ask for, but stays in the cluster: one sentence each, with the reason.
    pub left_behind: Vec<String>,
    claimed: BTreeSet<String>,
}

/// The statements of a configuration, by ID.
pub(crate) struct Index<'a>(BTreeMap<String, &'a Statement>);

impl<'a> Index<'a> {
    pub(crate) fn get(&self, id: &str) -> Option<&'a Statement> {
        self.0.get(id).copied()
    }

    pub(crate) fn primitive(&self, id: &str) -> Option<&'a Primitive> {
        match self.get(id)? {
            Statement::Primitive(primitive) => Some(primitive),
            _ => None,
        }
    }

    /// The hosts to which a group or clone is confined.
    pub(crate) fn hosts(&self, resource: &str) -> Option<&'a [String]> {
        match self.get(&format!("{resource}-hosts"))? {
            Statement::Hosts { hosts, .. } => Some(hosts),
            _ => None,
        }
    }
}

/// A valid ID that resembles a name.
pub(crate) fn identifier(name: &str) -> String {
    let id = name.replace(|c: char| !c.is_ascii_alphanumeric() && !"_.-".contains(c), "_");
    let reserved =
        ["meta", "params", "op", "rule", "xml", "description", "utilization", "operations"];
    let is_valid =
        id.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') && !reserved.contains(&&*id);
    if is_valid { id } else { format!("r-{id}") }
}

impl Config {
    /// An ID that resembles `name`, and that no earlier call has returned.
    pub(crate) fn claim(&mut self, name: &str) -> String {
        let base = identifier(name);
        let mut id = base.clone();
        // The number of claims so far is almost always free, which keeps many equal names from taking quadratic time.
        let mut numbers = (2..10).chain(self.claimed.len()..);
        while !self.claimed.insert(id.clone()) {
            id = format!("{base}-{}", numbers.next().unwrap_or_default());
        }
        id
    }

    /// The first of these IDs that no call of this or of [`Config::claim`] has returned.
    pub(crate) fn claim_any<'a>(
        &mut self,
        ids: impl IntoIterator<Item = &'a str>,
    ) -> Option<String> {
        ids.into_iter().map(str::to_owned).find(|id| self.claimed.insert(id.clone()))
    }

    pub(crate) fn index(&self) -> Index<'_> {
        Index(self.statements.iter().map(|statement| (statement.id(), statement)).collect())
    }

    pub(crate) fn add(&mut self, primitive: Primitive) -> String {
        let id = primitive.id.clone();
        self.statements.push(Statement::Primitive(primitive));
        id
    }

    pub(crate) fn contain(
        &mut self,
        kind: &'static str,
        id: &str,
        members: Vec<String>,
        meta: Pairs,
    ) {
        self.statements.push(Statement::Container { kind, id: id.to_owned(), members, meta });
    }

    /// Adds a primitive and a clone of it, and returns the clone's ID.
    pub(crate) fn add_clone(&mut self, primitive: Primitive, meta: &[(&str, &str)]) -> String {
        let id = self.claim(&format!("{}-clone", primitive.id));
        let member = self.add(primitive);
        self.contain("clone", &id, vec![member], Pairs::of(meta));
        id
    }

    /// Adds a constraint, and returns its ID.
    pub(crate) fn constrain(&mut self, kind: &str, name: &str, rest: impl AsRef<str>) -> String {
        let id = self.claim(name);
        self.statements.push(Statement::Other {
            text: format!("{kind} {id} {}", rest.as_ref()),
            id: id.clone(),
        });
        id
    }

    /// Adds a promotable clone for a DRBD resource, and returns the clone's ID.
    pub(crate) fn add_drbd(&mut self, resource: &str) -> String {
        let mut drbd = Primitive::new(&self.claim(&format!("drbd-{resource}")), "ocf:crm:drbd");
        drbd.params.set("drbd_resource", resource);
        for (name, timeout) in [
            ("start", "240s"),
            ("stop", "100s"),
            ("promote", "90s"),
            ("demote", "90s"),
            ("notify", "90s"),
        ] {
            drbd.operation(name).set("timeout", timeout);
        }
        for (role, interval) in [("Promoted", "20s"), ("Unpromoted", "30s")] {
            drbd.operations
                .push(("monitor".into(), Pairs::of(&[("interval", interval), ("role", role)])));
        }
        self.add_clone(drbd, &[("promotable", "true"), ("clone-max", "2"), ("notify", "true")])
    }

    /// Makes a resource run with and after a clone, or its promoted instance.
    pub(crate) fn depend(&mut self, resource: &str, clone: &str, is_promoted: bool) {
        let (role, action) = if is_promoted { (":Promoted", "promote") } else { ("", "start") };
        self.constrain(
            "colocation",
            &format!("{resource}-with-{clone}"),
            format!("inf: {resource} {clone}{role}"),
        );
        let order = format!("Mandatory: {clone}:{action} {resource}:start");
        self.constrain("order", &format!("{resource}-after-{clone}"), order);
    }

    /// All primitives.
    pub fn primitives(&self) -> impl Iterator<Item = &Primitive> {
        self.statements.iter().filter_map(|statement| match statement {
            Statement::Primitive(primitive) => Some(primitive),
            _ => None,
        })
    }

    /// The IP addresses that the resources manage, on any host.
    pub fn addresses(&self) -> BTreeSet<IpAddr> {
        let sets = self.primitives().flat_map(Primitive::sets).map(|(_, pairs)| pairs);
        let lists =
            sets.flat_map(|set| ["ip", "addresses", "more_addresses"].map(|it| set.get(it)));
        lists.flatten().flat_map(listed_addresses).collect()
    }

    /// The members of a group or clone.
    pub fn members(&self, container: &str) -> Option<&[String]> {
        self.statements.iter().find_map(|statement| match statement {
            Statement::Container { id, members, .. } if id == container => Some(&members[..]),
            _ => None,
        })
    }

    /// The text, for `crm configure load`.
    pub fn render(&self) -> String {
        let mut out = String::new();
        let rank = |statement: &&Statement| match statement {
            Statement::Primitive(_) => 0,
            Statement::Container { kind: "group", .. } => 1,
            Statement::Container { .. } => 2,
            Statement::Election { .. } | Statement::Other { .. } => 3,
            Statement::Hosts { .. } => 4,
        };
        let mut statements: Vec<_> = self.statements.iter().collect();
        statements.sort_by_key(rank);
        for statement in statements {
            let _ = writeln!(out, "{}", statement.render());
        }
        let sets = [
            ("property", &self.properties),
            ("rsc_defaults", &self.resource_defaults),
            ("op_defaults", &self.operation_defaults),
        ];
        for (keyword, pairs) in sets.into_iter().filter(|(_, pairs)| !pairs.0.is_empty()) {
            let _ = writeln!(out, "{}", wrap(keyword, pairs.words()));
        }
        out
    }
}
