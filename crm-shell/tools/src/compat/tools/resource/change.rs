//! Parameters, and the end of resources.

use crm_client::resources::validation::new_findings;
use crm_core::cib::Element;
use crm_core::cib::attributes::{PairName, set_pair};
use crm_core::edit::remove_matching;
use crm_core::scheduler::model::RscIx;
use crm_core::scheduler::{self, Constraints, Input};
use crm_language::agents::Installed;
use crm_language::configuration::Configuration;

use super::super::{Done, Failure, MULTIPLE, Run, choices, now, usage};
use super::{KINDS, NAME, configured, edit, is_element, named, not_found, resource, set_tag};
use crate::exit::Exit;

/// `--set-parameter` and `--delete-parameter`.
pub(super) fn parameter(run: &mut Run<'_>) -> Done {
    let asked = resource(run)?;
    let set = run.options.last("set-parameter").map(str::to_string);
    let value = run.options.last("parameter-value").map(str::to_string);
    if set.is_some() && value.is_none() {
        return Err(usage(NAME, "You need to supply a value with the -v option"));
    }
    let deleted = run.options.last("delete-parameter").map(str::to_string);
    let parameter = set.clone().or(deleted).unwrap_or_default();
    let value = value.filter(|_| set.is_some());
    let cib = run.cib()?;
    configured(&cib, &asked).ok_or_else(|| not_found("Resource", &asked))?;
    if is_element(run) {
        return change_element(run, &asked, &parameter, value.as_deref());
    }
    let mut names = holders(run, &cib, &asked, &parameter, value.is_some())?;
    if run.options.has("recursive") && value.is_some() && set_tag(run) == "meta_attributes" {
        followers(&cib, &mut names);
    }
    let mut settings = Element::new("resource-settings");
    for name in names {
        change(run, &name, &parameter, value.as_deref())?;
        if value.is_some() && run.is_newer() && run.out.is_xml() {
            let cib = run.cib()?;
            let resource = configured(&cib, &name);
            resource
                .into_iter()
                .for_each(|resource| settings.push(setting(run, resource, &parameter)));
        }
    }
    if !settings.nodes().is_empty() {
        run.out.element(settings);
    }
    Ok(Exit::OK)
}

/// A resource with nothing in it but the pair that has been set.
fn setting(run: &Run<'_>, resource: &Element, parameter: &str) -> Element {
    let bare = |element: &Element| {
        Element::new(element.name()).with("id", element.id().unwrap_or_default())
    };
    let mut shown = bare(resource);
    if let Some(pair) = only_pair(run, resource, set_tag(run), parameter)
        && let Some(set) = resource.children().find(|set| set.children().any(|other| other == pair))
    {
        let pair = bare(pair)
            .with("value", pair.attr("value").unwrap_or_default())
            .with("name", parameter);
        shown.push(bare(set).with_child(pair));
    }
    shown
}

/// `--element`: an attribute of the definition itself.
fn change_element(run: &mut Run<'_>, name: &str, attribute: &str, value: Option<&str>) -> Done {
    let id = name.split(':').next().unwrap_or(name);
    let put = |configuration: &mut Element| {
        let found = configuration.child_mut("resources").and_then(|r| r.find_id_mut(id));
        let resource = found.ok_or_else(|| not_found("Resource", name))?;
        match value {
            Some(value) => resource.set_attr(attribute, value),
            None => drop(resource.remove_attr(attribute)),
        }
        Ok(())
    };
    if !attribute.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c)) {
        return Err(usage(NAME, &format!("'{attribute}' cannot be the name of an XML attribute")));
    }
    edit(run, put, &format!("crm_resource -r {name} --element -p {attribute}"))?;
    run.out.info(&match value {
        Some(value) => format!("Set attribute: name={attribute} value={value}"),
        None => format!("Deleted attribute: {attribute}"),
    });
    Ok(Exit::OK)
}

/// The one pair of a resource that is meant by the options, if there is exactly one.
fn only_pair<'a>(
    run: &Run<'_>,
    resource: &'a Element,
    tag: &str,
    name: &str,
) -> Option<&'a Element> {
    let (set, id) = (run.options.last("set-name"), run.options.last("nvpair"));
    let pair = PairName { tag, set, default_set: "", id, name };
    let sets = resource.children().filter(|set| pair.is_in(set));
    let mut found = sets.flat_map(Element::children).filter(|p| pair.is(p));
    found.next().filter(|_| found.next().is_none())
}

/// Whose attribute it is. An attribute that a clone and its resource could both have is changed where it is; a new
/// one belongs to the clone. What the members of a group have of their own follows the group.
fn holders(
    run: &mut Run<'_>,
    cib: &Element,
    name: &str,
    parameter: &str,
    sets: bool,
) -> Result<Vec<String>, Failure> {
    let base = name.split(':').next().unwrap_or(name).to_string();
    let resources = cib.at(&["configuration", "resources"]);
    let mut all = resources.into_iter().flat_map(Element::children);
    let outermost = all.find(|top| top.id() == Some(&base) || top.find_id(&base).is_some());
    let (Some(top), Some(own)) = (outermost, configured(cib, &base)) else {
        return Ok(vec![base]);
    };
    if run.options.has("force") {
        return Ok(vec![base]);
    }
    if run.options.last("nvpair").is_none() {
        let is = |e: &&Element| e.name() == "nvpair" && e.attr("name") == Some(parameter);
        if top.descendants().filter(is).nth(1).is_some() {
            run.out.info(&format!("{}\n", choices(parameter, top.descendants().filter(is))));
        }
    }
    let tag = set_tag(run);
    if tag == "instance_attributes" {
        let id = only_pair(run, top, "meta_attributes", parameter).and_then(Element::id);
        let (Some(id), true) = (id, sets) else { return Ok(vec![base]) };
        let top = top.id().unwrap_or_default();
        run.out.error(&format!(
            "WARNING: There is already a meta attribute for '{top}' called '{parameter}' (id={id})\n         \
             Delete '{id}' first or use the force option to override"
        ));
        return Err(Failure::performing(NAME, MULTIPLE));
    }
    let is_clone = |e: &Element| matches!(e.name(), "clone" | "master");
    let has = |run: &Run<'_>, e: &Element| only_pair(run, e, tag, parameter).is_some();
    let verb = if sets { "update" } else { "delete" };
    let mut parts = own.children().filter(|c| KINDS.contains(&c.name()));
    if is_clone(own) {
        let part = parts.next().filter(|c| c.name() == "primitive" && has(run, c));
        let Some(part) = part.and_then(Element::id) else { return Ok(vec![base]) };
        run.out.info(&format!(
            "A value for '{parameter}' already exists in child '{part}', performing {verb} on that instead of '{name}'"
        ));
        return Ok(vec![part.to_string()]);
    }
    if is_clone(top) && top.children().any(|c| c.id() == Some(&base)) && !has(run, own) {
        let clone = top.id().unwrap_or_default();
        run.out.info(&format!(
            "Performing {verb} of '{parameter}' on '{clone}', the parent of '{name}'"
        ));
        return Ok(vec![clone.to_string()]);
    }
    let one = ["set-name", "nvpair"].iter().any(|option| run.options.has(option));
    let parts = parts.filter(|part| !one && !is_clone(top) && has(run, part));
    Ok(parts.filter_map(Element::id).chain([&*base]).map(str::to_string).collect())
}

/// Adds what is placed with the first name by a positive score, and so on.
fn followers(cib: &Element, names: &mut Vec<String>) {
    let cluster = scheduler::check(&Input::new(cib, now()));
    let mut at = 0;
    while let Some(name) = names.get(at).cloned() {
        at += 1;
        let Some(rsc) = named(&cluster, &name).first().copied() else { continue };
        for dependent in dependents(&cluster, rsc) {
            let id = cluster[cluster.top_of(dependent)].xml_id.to_string();
            if !names.contains(&id) {
                names.push(id);
            }
        }
    }
}

fn dependents(cluster: &Constraints, rsc: RscIx) -> Vec<RscIx> {
    let with = cluster.colocations.iter().filter(|c| c.primary == rsc && c.internal.is_none());
    with.filter(|c| c.score.value() > 0).map(|c| c.dependent).collect()
}

fn change(
    run: &mut Run<'_>,
    name: &str,
    parameter: &str,
    value: Option<&str>,
) -> Result<(), Failure> {
    let tag = set_tag(run);
    let default_set = format!("{name}-{tag}");
    let (set, id) = (run.options.last("set-name"), run.options.last("nvpair"));
    let (set, id) = (set.map(str::to_string), id.map(str::to_string));
    let pair = PairName {
        tag,
        set: set.as_deref(),
        default_set: &default_set,
        id: id.as_deref(),
        name: parameter,
    };
    let cib = run.cib()?;
    let element = configured(&cib, name).ok_or_else(|| not_found("Resource", name))?;
    let sets = element.children().filter(|set| pair.is_in(set));
    let found: Vec<&Element> = sets.flat_map(Element::children).filter(|p| pair.is(p)).collect();
    if found.len() > 1 {
        run.say(&choices(parameter, found.into_iter()));
        return Err(Failure::performing(NAME, MULTIPLE));
    }
    let old = found.first().copied();
    let old = old.and_then(Element::id).map(str::to_string);
    if value.is_none() && old.is_none() {
        return Ok(());
    }
    let put = |configuration: &mut Element| {
        let found = configuration.child_mut("resources").and_then(|r| r.find_id_mut(name));
        set_pair(found.ok_or_else(|| not_found("Resource", name))?, &pair, value);
        Ok(())
    };
    if value.is_some() && run.access.is_live() && !run.options.has("force") {
        let mut changed = cib.clone();
        put(changed.child_or_insert("configuration"))?;
        validate(run, &cib, &changed, name)?;
    }
    edit(run, put, &format!("crm_resource -r {name} -p {parameter}"))?;
    let (set, id) = pair.new_ids();
    let line = match (value, &old) {
        (Some(value), Some(old)) => {
            format!("Set '{name}' option: id={old} name={parameter} value={value}")
        }
        (Some(value), None) => {
            format!("Set '{name}' option: id={id} set={set} name={parameter} value={value}")
        }
        (None, old) => {
            let old = old.as_deref().unwrap_or(&id);
            format!("Deleted '{name}' option: id={old} name={parameter}")
        }
    };
    if !run.quiet() {
        run.say(&line);
    }
    Ok(())
}

/// Refuses a value that `crm configure` would refuse.
fn validate(run: &mut Run<'_>, before: &Element, after: &Element, id: &str) -> Result<(), Failure> {
    let (before, after) = (Configuration::new(before), Configuration::new(after));
    let findings = new_findings(&before, &after, id, &mut Installed::new(run.carried));
    match findings.iter().find(|finding| finding.blocks) {
        Some(finding) => Err(usage(NAME, &format!("{} (use --force to override)", finding.text))),
        None => {
            let tolerated = findings.iter().filter(|finding| finding.is_tolerated_alone);
            tolerated
                .for_each(|finding| run.out.error(&format!("{NAME}: warning: {}", finding.text)));
            Ok(())
        }
    }
}

/// `--delete`.
pub(super) fn delete(run: &mut Run<'_>) -> Done {
    let name = resource(run)?;
    let cib = run.cib()?;
    if !run.is_newer() {
        configured(&cib, &name).ok_or_else(|| not_found("Resource", &name))?;
    }
    let kind = run.options.last("resource-type").map(str::to_string).ok_or_else(|| {
        let text = format!("{NAME}: You need to specify a resource type with -t\nError performing operation: No such object");
        Failure::new(Exit::NO_SUCH, text)
    })?;
    let remove = |configuration: &mut Element| {
        let wanted = Element::new(kind.as_str()).with("id", &name);
        remove_matching(configuration.child_or_insert("resources"), &wanted);
        Ok(())
    };
    edit(run, remove, &format!("crm_resource --delete -r {name}"))?;
    Ok(Exit::OK)
}
