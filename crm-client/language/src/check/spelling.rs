//! Misspellings that the schema accepts, because any word can name a node attribute or a parameter of an operation.

use crm_core::cib::Element;

use super::Finding;
use crate::configuration::Object;
use crate::vocabulary::{nearest, nearest_op_attribute, stray_word};
use crate::{Kind, is_member, meta};

/// Puts the object's ID before the findings of this module, whose texts lack it.
pub fn with_id(object: &Object<'_>, findings: Vec<Finding>) -> impl Iterator<Item = Finding> {
    let id = object.id.to_string();
    findings
        .into_iter()
        .map(move |found| Finding { text: format!("{id}: {}", found.text), ..found })
}

/// The scores of an object that were taken for the names of node attributes.
pub fn scores(object: &Object<'_>) -> Vec<Finding> {
    let elements = std::iter::once(object.element).chain(object.element.descendants());
    let finding = |word: &str| {
        let name = word.trim_start_matches(['+', '-']);
        let sign = &word[..word.len() - name.len()];
        let is_infinity =
            matches!(name, "oo" | "∞") || nearest(name, ["inf", "infinity"]).is_some();
        let help = match is_infinity {
            true => format!("write '{sign}inf:'"),
            false if nearest(name, ["mandatory"]).is_some() => "write 'inf:'".into(),
            false if name != word || name.starts_with(|c: char| c.is_ascii_digit()) => {
                "a score is a whole number, inf or -inf".into()
            }
            false => return None,
        };
        let text = format!("'{word}' is not a score, and is read as the name of a node attribute");
        Some(Finding::warning(text).about(word).help(help))
    };
    elements.filter_map(|element| finding(element.attr("score-attribute")?)).collect()
}

/// Ranges such as `hours=22-6`, which do not wrap around.
pub fn date_ranges(object: &Object<'_>) -> Vec<Finding> {
    let own = object.element.children().filter(|it| !is_member(it));
    let specs = own.flat_map(Element::descendants).filter(|it| it.name() == "date_spec");
    let finding = |(name, range): (&str, &str)| {
        let (low, high) = range.split_once('-')?;
        (low.parse::<u32>().ok()? > high.parse().ok()?).then(|| {
            Finding::warning(format!(
                "{name}={range} never matches, because a range does not wrap around"
            ))
            .help(format!("write 'date spec {name}={low}- or date spec {name}=0-{high}'"))
        })
    };
    specs.flat_map(Element::attrs).filter_map(finding).collect()
}

/// An unknown name in an operation is passed to the agent, so a misspelled timeout would silently not apply.
pub fn operations(object: &Object<'_>) -> Vec<Finding> {
    let ops = object.element.children_named("operations").flat_map(|all| all.children_named("op"));
    let mut out = Vec::new();
    for (at, op) in ops.enumerate() {
        let name = op.attr("name").unwrap_or_default();
        for pair in op.children_named("instance_attributes").flat_map(Element::children) {
            let Some(key) = pair.attr("name") else { continue };
            let finding = match (nearest_op_attribute(key), pair.attr("value")) {
                (Some(near), _) => {
                    let text = format!("{name} has no attribute '{key}'; did you mean '{near}'?");
                    Finding { needs_op_params: true, ..Finding::warning(text) }
                }
                (None, None) => match stray_word(key) {
                    Some(mistake) => Finding::warning(format!("{name}: {mistake}")),
                    None => continue,
                },
                (None, Some(_)) => continue,
            };
            out.push(finding.about_operation(at, key));
        }
    }
    out
}

/// Options of pcs, such as `--group`, which would become attributes without an effect.
pub fn options(object: &Object<'_>) -> Vec<Finding> {
    let own = object.element.children().filter(|it| object.kind.is_resource() && !is_member(it));
    let pairs = own.flat_map(Element::descendants).filter(|it| it.name() == "nvpair");
    let finding = |name: &str| {
        let help = match name {
            "--group" => "add it to a group with 'group' or 'modgroup'",
            "--clone" | "--master" | "--promotable" => "clone it with 'clone'",
            "--disabled" => "write 'meta target-role=Stopped'",
            _ => "remove it; statements have no options",
        };
        let text = format!("'{name}' looks like an option of pcs, and is not an attribute");
        Finding::error(text).about_attribute(name).help(help)
    };
    pairs
        .filter_map(|pair| pair.attr("name"))
        .filter(|name| name.starts_with("--"))
        .map(finding)
        .collect()
}

/// The meta attributes of an object whose names resemble a known one.
pub fn meta_attributes(object: &Object<'_>) -> Vec<Finding> {
    let known =
        || [meta::RESOURCE, meta::CLONE, meta::GROUP].into_iter().flatten().map(|it| it.name);
    let defaults = (object.kind == Kind::RscDefaults).then_some(object.element);
    let sets =
        object.element.children_named("meta_attributes").filter(|_| object.kind.is_resource());
    let finding = |name: &str| {
        let near = nearest(name, known()).filter(|near| *near != name)?;
        Some(Finding::warning(format!("'{name}' has no effect; did you mean '{near}'?")))
    };
    sets.chain(defaults)
        .flat_map(Element::children)
        .filter_map(|pair| finding(pair.attr("name")?))
        .collect()
}
