//! `crm_diff`: the difference between two documents, and a document with a difference applied.

use std::cmp::Ordering;
use std::process::ExitCode;

use crm_client::files::read_text;
use crm_core::cib::{Element, Version, parse};
use crm_core::scheduler::model::Release;
use crm_lrm::BuiltIn;

use super::super::options::commands::{Commands, command};
use super::super::options::{Group, NEWER_FORMS, PLAIN, Value, opt};
use super::cibadmin::{digest, escaped};
use super::{Done, Failure, Run, STALE, Tool, patchset};
use crate::exit::Exit;
use crate::render::report::Style;

pub(super) const CRM_DIFF: Tool = Tool {
    name: "crm_diff",
    purpose: "Compare two XML documents, or apply a patch to one",
    groups: &[
        Group {
            title: "The original",
            options: &[
                opt('o', "original", Value::Required("FILE"), "A file"),
                opt('O', "original-string", Value::Required("XML"), "A text"),
            ],
        },
        Group {
            title: "What to do with it",
            options: &[
                opt('n', "new", Value::Required("FILE"), "Compare it with a file"),
                opt('N', "new-string", Value::Required("XML"), "Compare it with a text"),
                opt('p', "patch", Value::Required("FILE"), "Apply the patch in a file"),
                opt('c', "cib", Value::None, "The documents are CIBs: with versions and digest"),
                opt('u', "no-version", Value::None, "Omit version numbers"),
                opt('s', "stdin", Value::None, ""),
            ],
        },
        NEWER_FORMS,
        PLAIN,
    ],
    commands: Commands::last_given(&[
        command("").uses("original original-string new new-string patch cib no-version stdin")
    ]),
    style: Style::Plain,
    body: work,
};

/// Runs `crm_diff`.
pub(super) fn crm_diff(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    CRM_DIFF.main(arguments, carried)
}

/// One of the two documents: the last option that names it counts.
fn document(run: &Run<'_>, files: &[&str], text: &str, which: &str) -> Result<Element, Failure> {
    let names = [files, &[text]].concat();
    let given = run.options.among(&names).next_back();
    let content = match given {
        Some((name, Some(value))) if name == text => Some(value.to_string()),
        Some((_, Some(path))) => read_text(path).ok(),
        Some((_, None)) | None if run.options.has("stdin") => read_text("-").ok(),
        Some((_, None)) | None => None,
    };
    let unreadable =
        || Failure::new(Exit::DATA, format!("Could not parse the {which} XML fragment"));
    parse(&content.ok_or_else(unreadable)?).map_err(|_| unreadable())
}

/// Refuses a patch that was made for another version of the document.
fn check_version(patch: &Element, document: &Element) -> Result<(), Failure> {
    let Some(source) = patch.at(&["version", "source"]) else { return Ok(()) };
    let (exit, why) = match Version::of(source).cmp(&Version::of(document)) {
        Ordering::Equal => return Ok(()),
        Ordering::Less => (STALE, "Update was older than existing configuration"),
        Ordering::Greater => {
            (Exit::ERROR, "Application of update diff failed, requesting full refresh")
        }
    };
    Err(Failure::new(exit, format!("Could not apply patch: {why}")))
}

fn work(run: &mut Run<'_>) -> Done {
    run.follow_newer_in_xml();
    let applies = run.options.has("patch");
    let without_versions = run.options.has("no-version");
    if applies && without_versions && !(run.is_newer() && run.options.has("cib")) {
        run.out.error("warning: -u/--no-version ignored with -p/--patch");
    } else if without_versions && run.options.has("cib") {
        let text = "error: -u/--no-version incompatible with -c/--cib";
        return Err(Failure::new(Exit::USAGE, text));
    }
    let old = document(run, &["original"], "original-string", "first")?;
    let mut new = document(run, &["new", "patch"], "new-string", "second")?;
    run.out.follow(Release::of(&old));
    // Older releases escape the single quote.
    let is_newer = run.is_newer();
    let written = |document: &Element| {
        if is_newer { document.to_pretty() } else { escaped(&document.to_pretty()) }
    };
    if applies {
        if run.options.has("cib") {
            check_version(&new, &old)?;
        }
        let changed = patchset::apply(&new, &old);
        let changed = changed
            .map_err(|why| Failure::new(Exit::ERROR, format!("Could not apply patch: {why}")))?;
        run.print("updated", &written(&changed));
        return Ok(Exit::OK);
    }
    if without_versions {
        for name in ["admin_epoch", "epoch", "num_updates"] {
            match old.attr(name) {
                Some(value) => new.set_attr(name, value),
                None => drop(new.remove_attr(name)),
            }
        }
    }
    let Some(mut diff) = patchset::between(&old, &new) else { return Ok(Exit::OK) };
    if run.options.has("cib") {
        diff.set_attr("digest", digest(&new, old.attr("crm_feature_set")));
    }
    if without_versions {
        diff.retain(|child| child.name() != "version");
    }
    run.print("patchset", &written(&diff));
    Ok(Exit::ERROR)
}
