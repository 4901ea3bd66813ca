//! `crm_verify` (O-195, O-196).

use std::process::ExitCode;
use std::sync::Arc;

use crm_client::files::read_document;
use crm_core::cib::schema::validate;
use crm_core::cib::{Element, needs_upgrade, parse, upgrade};
use crm_core::model::status;
use crm_core::rules::{Moment, flaws};
use crm_core::scheduler::model::{Options, QuorumPolicy, Release, Severity};
use crm_core::scheduler::{self, Input};
use crm_lrm::BuiltIn;

use super::super::options::commands::{Commands, command};
use super::super::options::{COMMON, Group, Value, opt};
use super::super::{is_unchecked, not_validated};
use super::{Done, Failure, Run, Tool};
use crate::exit::Exit;
use crate::render::report::Style;
use crate::render::transition::note_lines;

pub(super) const CRM_VERIFY: Tool = Tool {
    name: "crm_verify",
    purpose: "Check a configuration for errors and for what probably is one",
    groups: &[
        COMMON,
        Group {
            title: "Sources",
            options: &[
                opt('L', "live-check", Value::None, "The running cluster's"),
                opt('x', "xml-file", Value::Required("FILE"), "A file"),
                opt('X', "xml-text", Value::Required("XML"), "A text"),
                opt('p', "xml-pipe", Value::None, "Standard input"),
                opt('S', "save-xml", Value::Required("FILE"), "Save what was checked"),
                opt('q', "quiet", Value::None, ""),
            ],
        },
    ],
    commands: Commands::last_listed(&[
        command("xml-pipe").uses("save-xml"),
        command("xml-text").uses("save-xml"),
        command("xml-file").uses("save-xml"),
        command("live-check").uses("save-xml"),
    ]),
    style: Style::Plain,
    body: verify,
};

/// What is said of a configuration that has faults.
#[derive(Clone, Copy)]
enum Verdict {
    Invalid,
    Doubtful,
}

impl Verdict {
    fn text(self, release: Release) -> &'static str {
        match (release, self) {
            (Release::V3, Verdict::Invalid) => "Configuration invalid",
            (Release::V3, Verdict::Doubtful) => "Configuration may need attention",
            (_, Verdict::Invalid) => "Errors found during check: config not valid",
            (_, Verdict::Doubtful) => "Warnings found during check: config may not be valid",
        }
    }
}

/// Runs `crm_verify`.
pub(super) fn crm_verify(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    CRM_VERIFY.main(arguments, carried)
}

fn source(run: &mut Run<'_>) -> Result<Element, Failure> {
    let unreadable = |what: String| {
        Failure::new(Exit::ERROR, format!("crm_verify: Couldn't parse input {what}"))
    };
    // For a missing file the message is exactly Pacemaker's.
    let why = |error: &std::io::Error| match error.kind() {
        std::io::ErrorKind::NotFound => String::new(),
        _ => format!(" ({error})"),
    };
    if let Some(path) = run.options.last("xml-file") {
        let text = read_document(Some(path))
            .map_err(|e| unreadable(format!("file: {path}{}", why(&e))))?;
        parse(&text).map_err(|e| unreadable(format!("file: {path} ({e})")))
    } else if let Some(text) = run.options.last("xml-text") {
        parse(text).map_err(|_| unreadable(format!("string: {text}")))
    } else if run.options.has("xml-pipe") {
        let text =
            read_document(None).map_err(|e| unreadable(format!("from STDIN.{}", why(&e))))?;
        parse(&text).map_err(|_| unreadable("from STDIN.".into()))
    } else if run.options.has("live-check") {
        run.cib().map_err(|e| {
            let Failure { text, exit, .. } = e.into();
            Failure::new(exit, format!("crm_verify: CIB query failed: {text}"))
        })
    } else {
        let text =
            "crm_verify: No configuration source specified.  Use --help for usage information.";
        Err(Failure::new(Exit::ERROR, text))
    }
}

fn verify(run: &mut Run<'_>) -> Done {
    let saved = run.options.last("save-xml").map(str::to_string);
    let mut cib = source(run)?;
    if cib.name() != "cib" {
        let text = "crm_verify: This tool can only check complete configurations (i.e. those starting with <cib>).";
        return Err(Failure::new(Exit::PROTOCOL, text));
    }
    // Who does not say how the cluster is wants to know about the configuration alone.
    let configured_only = status::section(&cib).is_none() && !run.options.has("live-check");
    status::add_section(&mut cib);
    if let Some(path) = &saved {
        crm_client::files::write_private(path.as_ref(), cib.to_pretty().as_bytes())
            .map_err(|e| Failure::new(Exit::CANNOT_CREATE, format!("crm_verify: {path}: {e}")))?;
    }
    let release = Release::of(&cib);
    run.out.follow(release);
    let wrong = misfits(&cib);
    if !wrong.is_empty() {
        wrong.iter().for_each(|line| run.out.error(&format!("crm_verify: {line}")));
        return Ok(refuse(run, release, Verdict::Invalid));
    }
    if is_unchecked(&cib) {
        run.out.error(not_validated(release));
    }
    let now = Moment::now();
    let input = Input::new(&cib, now);
    let cluster = Arc::new(scheduler::status(&input));
    let said = if configured_only {
        scheduler::constraints(cluster.clone(), &input).run
    } else {
        scheduler::decide(cluster.clone(), &input).plan.run
    };
    for line in said.notes.iter().flat_map(|note| note_lines(&cluster, note)) {
        run.out.info(&line);
    }
    let messages = &said.messages;
    let level = run.options.among(&["verbose"]).count();
    if level > 0 {
        for flaw in cib.child("configuration").into_iter().flat_map(flaws) {
            log(run, "error", &format!("'{}': {}", flaw.id, flaw.text));
        }
    }
    for message in messages {
        let (least, word) = match message.severity {
            Severity::ConfigError | Severity::Error => (1, "error"),
            Severity::ConfigWarning | Severity::Warning => (2, "warning"),
            Severity::Notice => (3, "notice"),
        };
        let is_of_configuration =
            matches!(message.severity, Severity::ConfigError | Severity::ConfigWarning);
        if is_of_configuration && run.is_newer() && (level > 0 || run.out.is_xml()) {
            run.out.error(&format!("{word}: {}", message.text));
        } else if level >= least {
            log(run, word, &message.text);
        }
    }
    if level >= 2 {
        warn_of_options(run, &cluster.options);
    }
    let any = |bad: [Severity; 2]| messages.iter().any(|m| bad.contains(&m.severity));
    let verdict = if any([Severity::ConfigError, Severity::Error]) {
        Verdict::Invalid
    } else if any([Severity::ConfigWarning, Severity::Warning]) {
        Verdict::Doubtful
    } else {
        return Ok(Exit::OK);
    };
    Ok(refuse(run, release, verdict))
}

/// A line as Pacemaker's library logs it, with the function that would have. Tools show these lines
/// as they are; of sentences that are ours alone the program is named.
fn log(run: &mut Run<'_>, level: &str, text: &str) {
    const UNPACK_RESOURCES: [&str; 3] =
        ["Resource start-up disabled", "Either configure some", "NOTE: Clusters with shared data"];
    let from = match text {
        _ if UNPACK_RESOURCES.iter().any(|begin| text.starts_with(begin)) => "unpack_resources",
        BLIND_FAITH => "unpack_config",
        NO_QUORUM => "cluster_status",
        _ => "crm_verify",
    };
    run.out.error(&format!("({from}) \t{level}: {text}"));
}

const BLIND_FAITH: &str = "Blind faith: not fencing unseen nodes";
const NO_QUORUM: &str = "Fencing and resource management disabled due to lack of quorum";

/// What is worth a warning and held against nobody.
fn warn_of_options(run: &mut Run<'_>, options: &Options) {
    if !options.fencing || !options.startup_fencing {
        log(run, "warning", BLIND_FAITH);
    }
    if !options.have_quorum && options.quorum_policy != QuorumPolicy::Ignore {
        log(run, "warning", NO_QUORUM);
    }
}

/// What does not fit the schema that the document claims, or stands in the way of its upgrade.
fn misfits(cib: &Element) -> Vec<String> {
    if let Err(error) = upgrade(cib) {
        return vec![error.to_string()];
    }
    let violations = if needs_upgrade(cib) { Ok(Vec::new()) } else { validate(cib) };
    match violations {
        Ok(violations) => violations.iter().map(ToString::to_string).collect(),
        Err(name) => vec![format!("there is no schema '{name}'")],
    }
}

fn refuse(run: &mut Run<'_>, release: Release, verdict: Verdict) -> Exit {
    if run.out.is_quiet() && release == Release::V3 {
        return Exit::CONFIG;
    }
    let text = verdict.text(release);
    let hint = !run.options.has("verbose");
    match release {
        Release::V3 if hint && !run.out.is_xml() => {
            run.out.error(&format!("{text} (-V may provide more detail)"))
        }
        Release::V3 => run.out.error(text),
        _ => {
            run.out.error(&format!("crm_verify: {text}"));
            if hint {
                run.out.error("-V may provide more details");
            }
        }
    }
    Exit::CONFIG
}
