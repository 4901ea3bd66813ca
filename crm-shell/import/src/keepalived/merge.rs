//! Joins the resources of several hosts, whose files are imported together or one after the other.

use roxmltree::Node;

use super::stickiness;
use crate::Refusal;
use crate::account::At;
use crate::config::{Config, Pairs, Primitive, Statement, host_rule};
use crate::xml::{self, elements, path, tag};

/// Adds one host's resources. What differs from the first host's becomes parameters under a rule for this one.
pub fn merge(all: &mut Config, host: &str, part: Config, at: &At) -> Result<(), Refusal> {
    for statement in part.statements {
        let id = statement.id();
        let Some(known) = all.statements.iter_mut().find(|known| known.id() == id) else {
            all.statements.push(statement);
            continue;
        };
        match (known, statement) {
            (Statement::Primitive(known), Statement::Primitive(own))
                if known.agent == own.agent =>
            {
                // The administrator's decision to end VRRP holds for a new host too.
                let mut params = own.params;
                params.set_some("advertise", known.params.get("advertise"));
                known.set_params_on(host, &params);
            }
            (
                Statement::Container { kind, members, meta, .. },
                Statement::Container { kind: own_kind, members: own, .. },
            ) if *kind == own_kind => {
                let new: Vec<_> =
                    own.into_iter().filter(|member| !members.contains(member)).collect();
                if !new.is_empty() {
                    members.extend(new);
                    meta.set("resource-stickiness", stickiness(members.len()));
                }
            }
            (Statement::Hosts { hosts, .. }, Statement::Hosts { .. }) => {
                if !hosts.iter().any(|known| known == host) {
                    hosts.push(host.to_owned());
                }
            }
            (Statement::Other { .. }, Statement::Other { .. }) => {}
            _ => {
                let reason = format!(
                    "the name {id} is already used for something else in the cluster; rename one of them"
                );
                return Err(at.refuse(reason));
            }
        }
    }
    Ok(())
}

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

/// `None` for a primitive that has been given something which [`Primitive`] cannot hold.
fn primitive(node: Node<'_, '_>) -> Option<Primitive> {
    let agent: Vec<_> =
        ["class", "provider", "type"].iter().filter_map(|name| node.attribute(*name)).collect();
    let mut primitive = Primitive::new(node.attribute("id")?, &agent.join(":"));
    for child in elements(node) {
        match (tag(child), &hosts_in(child, "eq")?[..]) {
            ("instance_attributes", []) => primitive.params.0.extend(pairs(child)),
            ("instance_attributes", [host]) => {
                primitive.conditional.push((host_rule(host), Pairs(pairs(child).collect())))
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

/// Reads what earlier imports have put into a cluster. Anything else is known only by its ID.
pub fn existing(cib: &str) -> Result<Config, Refusal> {
    let document = xml::parse_text("the cluster's configuration", cib)?;
    let root = document.root_element();
    let sections = [
        path(root, &["configuration", "resources"]),
        path(root, &["configuration", "constraints"]),
    ];
    let mut config = Config::default();
    for node in sections.iter().flatten().flat_map(|section| section.descendants()) {
        let id = node.attribute("id").unwrap_or_default().to_owned();
        let statement = match tag(node) {
            "primitive" => primitive(node).map(Statement::Primitive),
            kind @ ("group" | "clone") => Some(Statement::Container {
                kind: if kind == "group" { "group" } else { "clone" },
                id: id.clone(),
                members: path(node, &["primitive"])
                    .iter()
                    .filter_map(|it| it.attribute("id"))
                    .map(str::to_owned)
                    .collect(),
                meta: Pairs(path(node, &["meta_attributes"]).into_iter().flat_map(pairs).collect()),
            }),
            "rsc_location" => {
                let resource =
                    node.attribute("rsc").filter(|resource| id == format!("{resource}-hosts"));
                resource.zip(hosts_in(node, "ne")).map(|(resource, hosts)| Statement::Hosts {
                    resource: resource.to_owned(),
                    hosts,
                })
            }
            "rsc_order" | "rsc_colocation" => None,
            _ => continue,
        };
        config.statements.push(statement.unwrap_or(Statement::Other { id, text: String::new() }));
    }
    Ok(config)
}
