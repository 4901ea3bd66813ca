//! Reads what earlier imports have put into a cluster. Anything else is known only by its ID.

use std::collections::BTreeMap;

use roxmltree::Node;

use super::merge::Merged;
use super::{ADDRESSES, VRRP};
use crate::Refusal;
use crate::account::At;
use crate::config::{Link, Pairs, Primitive, Statement, host_rule};
use crate::xml::{self, elements, path, tag};

/// The values of the parameters named `addresses`, by the IDs of their pairs.
type Lists<'a> = BTreeMap<&'a str, &'a str>;

fn pairs(set: Node<'_, '_>) -> impl Iterator<Item = (String, String)> {
    let text = |pair: Node<'_, '_>, name| pair.attribute(name).unwrap_or_default().to_owned();
    path(set, &["nvpair"]).into_iter().map(move |pair| (text(pair, "name"), text(pair, "value")))
}

/// The values of a rule that compares nothing but the node's name in this way.
fn hosts_in(owner: Node<'_, '_>, operation: &str) -> Option<Vec<String>> {
    let host = |term: Node<'_, '_>| {
        let fits = term.attribute("attribute") == Some("#uname")
            && term.attribute("operation") == Some(operation);
        term.attribute("value").filter(|_| fits).map(str::to_owned)
    };
    path(owner, &["rule"]).into_iter().flat_map(elements).map(host).collect()
}

/// Reads a set of parameters. Of references to other pairs, only those to a list of addresses can be kept.
fn parameters(
    set: Node<'_, '_>,
    rule: &str,
    lists: &Lists<'_>,
    owner: &mut Primitive,
) -> Option<Pairs> {
    let mut all = Pairs(pairs(set).collect());
    for (node, pair) in path(set, &["nvpair"]).into_iter().zip(&mut all.0) {
        let link =
            |id: &str, is_source| Link { rule: rule.to_owned(), id: id.to_owned(), is_source };
        if let Some(id) = node.attribute("id-ref") {
            let list = lists.get(id).filter(|_| pair.0.is_empty())?;
            *pair = ("addresses".into(), (*list).to_owned());
            owner.links.insert(link(id, false));
        } else if owner.agent == ADDRESSES && pair.0 == "addresses" && !pair.1.is_empty() {
            owner.links.extend(node.attribute("id").map(|id| link(id, true)));
        }
    }
    Some(all)
}

/// `None` for a primitive that has been given something which [`Primitive`] cannot hold.
fn primitive(node: Node<'_, '_>, lists: &Lists<'_>) -> Option<Primitive> {
    let agent: Vec<_> =
        ["class", "provider", "type"].iter().filter_map(|name| node.attribute(*name)).collect();
    let mut primitive = Primitive::new(node.attribute("id")?, &agent.join(":"));
    for child in elements(node) {
        match (tag(child), &hosts_in(child, "eq")?[..]) {
            ("instance_attributes", []) => {
                let pairs = parameters(child, "", lists, &mut primitive)?;
                primitive.params.0.extend(pairs.0);
            }
            ("instance_attributes", [host]) => {
                let pairs = parameters(child, &host_rule(host), lists, &mut primitive)?;
                primitive.conditional.push((host_rule(host), pairs));
            }
            ("meta_attributes", []) => primitive.meta.0.extend(pairs(child)),
            ("operations", _) => {
                for op in elements(child) {
                    let attributes =
                        op.attributes().filter(|it| !matches!(it.name(), "id" | "name"));
                    let attributes =
                        attributes.map(|it| (it.name().to_owned(), it.value().to_owned()));
                    let all = attributes.chain(elements(op).flat_map(pairs)).collect();
                    primitive.operations.push((op.attribute("name")?.to_owned(), Pairs(all)));
                }
            }
            _ => return None,
        }
    }
    Some(primitive)
}

/// A location constraint that is still as [`Statement::Election`] writes it.
fn election(node: Node<'_, '_>) -> Option<Statement> {
    let (id, group) = (node.attribute("id")?, node.attribute("rsc")?);
    let rules = path(node, &["rule"]);
    let (score, bans) = rules.split_first()?;
    let attribute = |(at, ban): (usize, &Node<'_, '_>)| {
        let first = elements(*ban).next()?;
        let fits = ban.attribute("score") == Some("-INFINITY")
            && first.attribute("operation") == Some("not_defined")
            && elements(*ban).count() == if at == 0 { 1 } else { 2 };
        first.attribute("attribute").filter(|_| fits).map(str::to_owned)
    };
    let attributes: Vec<String> = bans.iter().enumerate().map(attribute).collect::<Option<_>>()?;
    let fits = id == format!("{group}-election")
        && score.attribute("score-attribute") == Some(attributes.first()?.as_str());
    fits.then(|| Statement::Election { id: id.to_owned(), group: group.to_owned(), attributes })
}

fn statement(node: Node<'_, '_>, id: &str, lists: &Lists<'_>) -> Option<Statement> {
    match tag(node) {
        "primitive" => primitive(node, lists).map(Statement::Primitive),
        kind @ ("group" | "clone") => Some(Statement::Container {
            kind: if kind == "group" { "group" } else { "clone" },
            id: id.to_owned(),
            members: path(node, &["primitive"])
                .iter()
                .filter_map(|it| it.attribute("id"))
                .map(str::to_owned)
                .collect(),
            meta: Pairs(path(node, &["meta_attributes"]).into_iter().flat_map(pairs).collect()),
        }),
        "rsc_location" => match node.attribute("rsc").filter(|it| id == format!("{it}-hosts")) {
            Some(resource) => Some(Statement::Hosts {
                resource: resource.to_owned(),
                hosts: hosts_in(node, "ne")?,
            }),
            None => election(node),
        },
        _ => None,
    }
}

/// The resources that a constraint names.
fn named(constraint: Node<'_, '_>) -> Vec<String> {
    let direct = ["rsc", "with-rsc", "first", "then"].map(|name| constraint.attribute(name));
    let in_sets = path(constraint, &["resource_set", "resource_ref"]);
    let all = direct.into_iter().chain(in_sets.iter().map(|it| it.attribute("id")));
    all.flatten().map(str::to_owned).collect()
}

/// The files of all hosts, translated together, confine nothing: such resources are on every node.
fn assume_hosts(all: &mut Merged, nodes: &[String]) {
    let is_imported = |id: &String| match all.members(id) {
        [member] if *id == format!("{member}-clone") => {
            let agents = [VRRP, "ocf:crm:check", "ocf:crm:ipvs"];
            all.primitive(member).is_some_and(|it| agents.contains(&&*it.agent))
        }
        [] => false,
        _ => all.get(&format!("{id}-election")).is_some(),
    };
    let ids = all.config.statements.iter().map(Statement::id).filter(is_imported);
    let ids: Vec<String> = ids.filter(|id| all.get(&format!("{id}-hosts")).is_none()).collect();
    for resource in ids {
        all.unconfined.insert(resource.clone());
        all.push(Statement::Hosts { resource, hosts: nodes.to_vec() });
    }
}

/// Reads a CIB.
pub fn read(cib: &str) -> Result<Merged, Refusal> {
    let document = xml::parse_text("the cluster's configuration", cib)?;
    let section = |name| path(document.root_element(), &["configuration", name]);
    let sections = [section("resources"), section("constraints")].concat();
    let nodes = || sections.iter().flat_map(Node::descendants);
    let lists: Lists<'_> = nodes()
        .filter(|it| tag(*it) == "nvpair" && it.attribute("name") == Some("addresses"))
        .filter_map(|it| it.attribute("id").zip(it.attribute("value")))
        .collect();
    let mut all = Merged::default();
    for node in nodes() {
        let id = node.attribute("id").unwrap_or_default().to_owned();
        match tag(node) {
            "primitive" | "group" | "clone" => {}
            "rsc_location" | "rsc_order" | "rsc_colocation" | "rsc_ticket" => {
                for resource in named(node) {
                    all.constraints.entry(resource).or_default().push(id.clone());
                }
                all.references.insert(id.clone(), named(node));
            }
            _ => continue,
        }
        all.push(
            statement(node, &id, &lists).unwrap_or(Statement::Other { id, text: String::new() }),
        );
    }
    let members = section("nodes").into_iter().flat_map(elements);
    let names: Vec<String> =
        members.filter_map(|it| it.attribute("uname").map(str::to_owned)).collect();
    assume_hosts(&mut all, &names);
    Ok(all)
}

/// Refuses a cluster in which an imported group has a resource for each address, instead of a set. The import would
/// give each of those addresses a second resource.
pub fn refuse_single_addresses(all: &Merged, at: &At) -> Result<(), Refusal> {
    let is_single_address = |member: &&Primitive| {
        let is_named = member.id.starts_with("ip-") || member.id.contains("-ip-");
        member.agent == "ocf:crm:IPaddr2" && is_named
    };

    let mut singles: Vec<&str> = Vec::new();
    for statement in &all.config.statements {
        let Statement::Container { kind: "group", id, members, .. } = statement else { continue };
        let members = members.iter().filter_map(|member| all.primitive(member));

        let is_imported = !all.hosts(id).is_empty();
        let has_set = members.clone().any(|member| member.agent == ADDRESSES);
        if is_imported && !has_set {
            singles.extend(members.filter(is_single_address).map(|member| &*member.id));
        }
    }
    if singles.is_empty() {
        return Ok(());
    }

    Err(at.refuse(format!(
        "the cluster has a resource for each address, as release 0.2.0 imported it. To convert it without removing \
         an address, run 'crm maintenance on' and 'crm -F configure delete {}', and import the file of each host. \
         Then restore any constraints of your own on their groups, and run 'crm maintenance off'",
        singles.join(" ")
    )))
}
