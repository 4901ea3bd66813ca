//! Writes `docs/reference/properties.md` from the tables that the program uses.

use std::fmt::Write as _;

use crate::meta;
use crate::properties::{Kind, PROPERTIES, Property};

fn values(kind: Kind) -> String {
    match kind {
        Kind::Boolean => "`true`, `false`".into(),
        Kind::Integer => "a number".into(),
        Kind::Score => "a number or `INFINITY`".into(),
        Kind::Time => "a duration".into(),
        Kind::OneOf(words) => words.iter().map(|w| format!("`{w}`")).collect::<Vec<_>>().join(", "),
        Kind::Text => "text".into(),
        Kind::Internal => "written by the cluster".into(),
    }
}

fn table(title: &str, about: &str, all: &[Property]) -> String {
    let mut out = format!("\n## {title}\n\n{about}\n\n| name | values | default | meaning |\n");
    out.push_str("| --- | --- | --- | --- |\n");
    for p in all {
        let default = if p.default.is_empty() { String::new() } else { format!("`{}`", p.default) };
        let _ = writeln!(out, "| `{}` | {} | {default} | {} |", p.name, values(p.kind), p.about);
    }
    out
}

/// The whole page.
pub fn page() -> String {
    let mut out = String::from(
        "# Properties and meta attributes\n\n\
         A duration is a number of seconds, or has a \
         unit:\n`500ms`, `20s`, `5min`, `1h`, or ISO 8601 as in `PT5M`.\n",
    );
    out += &table(
        "Cluster properties",
        "Set with `crm configure property NAME=VALUE`; `crm configure get_property` shows the current values.",
        PROPERTIES,
    );
    out += &table(
        "Meta attributes of resources",
        "Set with `meta NAME=VALUE` on a resource, or for all resources with `crm configure rsc_defaults`.",
        meta::RESOURCE,
    );
    out += &table("Meta attributes of clones", "In addition to those of resources.", meta::CLONE);
    out += &table("Meta attributes of groups", "In addition to those of resources.", meta::GROUP);
    out += &table("Meta attributes of imports", "`crm import` maintains these.", meta::IMPORT);
    out
}
