//! `--list-options`.

use crm_core::scheduler::model::Release;
use crm_language::described::{Described, description, device_parameters, listed};
use crm_language::meta;
use crm_language::properties::PROPERTIES;

use super::{Done, Run, usage};
use crate::exit::Exit;

/// What `--list-options` can list.
pub(super) struct Listing {
    /// The option's value that asks for it.
    word: &'static str,
    /// Its name in XML.
    name: &'static str,
    title: &'static str,
    options: fn() -> Vec<Described>,
}

pub(super) const CLUSTER: Listing = Listing {
    word: "cluster",
    name: "cluster-options",
    title: "Cluster options",
    options: || listed(PROPERTIES),
};
pub(super) const FENCING: Listing = Listing {
    word: "fencing",
    name: "fence-attributes",
    title: "Parameters of all fence devices",
    options: device_parameters,
};
pub(super) const PRIMITIVE: Listing = Listing {
    word: "primitive",
    name: "primitive-meta",
    title: "Meta-attributes of primitives",
    options: || listed(meta::RESOURCE),
};

/// Runs `--list-options`, for a command that has these listings. XML always has all options.
pub(super) fn list(run: &mut Run<'_>, listings: &[Listing]) -> Done {
    run.out.follow(Release::V3);
    let word = run.options.last("list-options").unwrap_or_default();
    let Some(listing) = listings.iter().find(|listing| listing.word == word) else {
        let allowed: Vec<&str> = listings.iter().map(|listing| listing.word).collect();
        let text = format!(
            "Invalid --list-options value '{word}'. Allowed values: {}",
            allowed.join(", ")
        );
        return Err(usage(run.name, &text));
    };
    let options = (listing.options)();
    run.out.element(description(listing.name, listing.title, &options, Release::V3));
    let (deprecated, current): (Vec<_>, Vec<_>) =
        options.iter().partition(|option| option.is_deprecated());
    let (advanced, usual): (Vec<_>, Vec<_>) =
        current.into_iter().partition(|option| option.is_advanced);
    run.say(listing.title);
    usual.iter().for_each(|option: &&Described| run.say(&option.item("  ")));
    for (title, options) in [("ADVANCED OPTIONS", advanced), ("DEPRECATED OPTIONS", deprecated)] {
        if run.options.has("all") && !options.is_empty() {
            run.say(&format!("\n  * {title}:"));
            options.iter().for_each(|option| run.say(&option.item("    ")));
        }
    }
    Ok(Exit::OK)
}
