//! Clusters for the comparison with Pacemaker 3.0.2: with its names and forms, and without what we read
//! otherwise on purpose (`docs/reference/scheduler/release-3.md`).

use crm_core::cib::Element;
use crm_core::model::properties::newer_name;

use super::{Draft, NOW, Sample, sample};

/// Makes the cluster of a seed; the same one every time.
pub fn sample_of_release_3(seed: u64) -> Sample {
    let mut sample = sample(seed);
    sample.features.remove("lifetime");
    sample.question.words.retain(|word| word != "--text-fancy");
    // Its XML ends after the list of injected events.
    let injects = |word: &String| "-u -d -f -i -w -g -r -b -e".split(' ').any(|it| it == word);
    if sample.question.words.iter().any(injects) {
        sample.question.words.retain(|word| word != "--output-as=xml");
    }
    drop_what_it_misreads(&mut sample.cib);

    let mut draft = Draft::new(!seed);
    if let Some(options) =
        sample.cib.at_mut(&["configuration", "crm_config", "cluster_property_set"])
    {
        newer_options(&mut draft, options);
    }
    if let Some(status) = sample.cib.child_mut("status")
        && draft.feature(40, "times of membership")
    {
        status.children_mut().for_each(|state| membership_times(&mut draft, state));
    }
    sample.features.extend(draft.features);
    sample
}

/// Pacemaker 3.0.2 loses the score of a location with a `lifetime`, takes every `moon` for true, does not
/// find the sets of attributes that a resource refers to, and forgets the tags in a location with several rules.
fn drop_what_it_misreads(element: &mut Element) {
    let refers =
        |set: &Element| set.name().ends_with("_attributes") && set.attr("id-ref").is_some();
    element.retain(|child| child.name() != "lifetime" && !refers(child));
    if element.name() == "rsc_location" && element.child("resource_set").is_some() {
        let mut rules = 0;
        element.retain(|child| {
            rules += usize::from(child.name() == "rule");
            child.name() != "rule" || rules == 1
        });
    }
    if element.remove_attr("moon").is_some() {
        element.set_attr("months", "10-12");
    }
    element.children_mut().for_each(drop_what_it_misreads);
}

fn newer_options(draft: &mut Draft, options: &mut Element) {
    if draft.feature(40, "newer names") {
        for pair in options.children_mut() {
            if let Some(name) = pair.attr("name").and_then(newer_name) {
                pair.set_attr("name", name);
            }
        }
    }
    for (name, value) in [("node-pending-timeout", "2min"), ("fence-remote-without-quorum", "true")]
    {
        if draft.feature(15, name) {
            options.push(draft.element("option").with("name", name).with("value", value));
        }
    }
    options.children_mut().filter(|it| it.name() == "option").for_each(|it| it.rename("nvpair"));
}

fn membership_times(draft: &mut Draft, state: &mut Element) {
    if state.attr("remote_node").is_some() {
        return;
    }
    for name in ["in_ccm", "crmd"] {
        let since = match state.attr(name) {
            Some("true" | "online") => NOW - draft.pick(&[10, 120, 5000]),
            Some("false" | "offline") => 0,
            _ => continue,
        };
        state.set_attr(name, since.to_string());
    }
}
