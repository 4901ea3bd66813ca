//! `cibadmin` (O-190 to O-193).

use std::cmp::Ordering;
use std::io::{IsTerminal, Write as _};
use std::process::ExitCode;

use crm_client::access::is_in_group;
use crm_client::files::read_document;
use crm_core::acl::{self, Policy};
use crm_core::cib::schema::Schema;
use crm_core::cib::{Child, Element, PatchError, Version, parse, upgrade_to};
use crm_core::edit::{
    self, SECTIONS, at_mut, empty_configuration, find_same, node_path, objects, remove_at,
};
use crm_core::scheduler::model::{FEATURE_SET, Release};
use crm_core::xpath::{self, XPath};
use crm_lrm::BuiltIn;
use md5::{Digest, Md5};

use super::super::options::commands::{Commands, command, warning};
use super::super::options::{Group, NEWER_FORMS, PLAIN, Value, long, opt};
use super::access_marks::{Form, marked};
use super::mended::mended;
use super::{Cause, Done, Failure, Run, Tool, now, patchset, usage};
use crate::exit::Exit;
use crate::render::report::Style;

/// All members have the same CIB, every call is synchronous, and sums are always expanded.
const IMPLIED: &str = "local sync-call no-bcast node score";
const INPUT: &str = "xml-text xml-file xml-pipe";
const DISPLAY: &str = "node-path no-children show-access";

const COMMANDS: Commands = Commands::last_given(&[
    command("query")
        .by_default()
        .uses("scope xpath node-path no-children show-access user timeout")
        .ignores(&[IMPLIED, INPUT, "allow-create force"]),
    command("create").uses("scope xml-text xml-file xml-pipe user timeout").ignores(&[
        IMPLIED,
        DISPLAY,
        "allow-create force",
    ]),
    command("modify")
        .uses("scope xpath xml-text xml-file xml-pipe allow-create user timeout")
        .ignores(&[IMPLIED, DISPLAY, "force"]),
    command("replace delete")
        .uses("scope xpath xml-text xml-file xml-pipe user timeout")
        .ignores(&[IMPLIED, DISPLAY, "allow-create force"]),
    command("delete-all")
        .uses("scope xpath xml-text xml-file xml-pipe force user timeout")
        .ignores(&[IMPLIED, DISPLAY, "allow-create"]),
    command("patch").uses("xml-text xml-file xml-pipe user timeout").ignores(&[
        IMPLIED,
        DISPLAY,
        "scope xpath allow-create force",
    ]),
    command("erase upgrade").uses("force user timeout").ignores(&[
        IMPLIED,
        INPUT,
        DISPLAY,
        "scope xpath allow-create",
    ]),
    command("bump").uses("user timeout").ignores(&[
        IMPLIED,
        INPUT,
        DISPLAY,
        "scope xpath allow-create force",
    ]),
    command("empty").ignores(&[
        IMPLIED,
        INPUT,
        DISPLAY,
        "scope xpath allow-create force user timeout",
    ]),
    command("md5-sum md5-sum-versioned").uses(INPUT).ignores(&[
        IMPLIED,
        DISPLAY,
        "scope xpath allow-create force user timeout",
    ]),
])
.with(&[
    warning("xpath", "--create adds to the section that --scope names"),
    warning("node-path no-children", "--show-access prints whole elements").beside("show-access"),
]);

pub(super) const CIBADMIN: Tool = Tool {
    name: "cibadmin",
    purpose: "Query and change the CIB",
    groups: &[
        Group {
            title: "Commands",
            options: &[
                opt('Q', "query", Value::None, "Print the CIB or a part of it"),
                opt('C', "create", Value::None, "Add an object"),
                opt('M', "modify", Value::None, "Merge into an existing object"),
                opt('R', "replace", Value::None, "Replace an object or everything"),
                opt('D', "delete", Value::None, "Delete the first object that matches"),
                opt('d', "delete-all", Value::None, "Delete everything that --xpath selects"),
                opt('P', "patch", Value::None, "Apply a patch"),
                opt('E', "erase", Value::None, "Empty the configuration"),
                opt('u', "upgrade", Value::None, "Upgrade the CIB to the newest schema"),
                opt('B', "bump", Value::None, "Raise the epoch"),
                opt('a', "empty", Value::OptionalWord("SCHEMA"), "Print an empty CIB"),
                opt('5', "md5-sum", Value::None, "Print the digest that is kept on disk"),
                opt('6', "md5-sum-versioned", Value::None, "Print the digest of the input"),
            ],
        },
        Group {
            title: "Options",
            options: &[
                opt('o', "scope", Value::Required("SECTION"), "Only this section"),
                opt('A', "xpath", Value::Required("PATH"), "Only what the path selects"),
                opt('e', "node-path", Value::None, "With --xpath: print paths"),
                opt('X', "xml-text", Value::Required("XML"), "Input from the command line"),
                opt('x', "xml-file", Value::Required("FILE"), "Input from a file"),
                opt('p', "xml-pipe", Value::None, "Input from standard input"),
                opt('n', "no-children", Value::None, "Only the selected element"),
                opt('c', "allow-create", Value::None, "With --modify: create what is missing"),
                long(
                    "score",
                    Value::None,
                    "With --modify: expand NAME=\"NAME++\" and NAME=\"NAME+=N\" (always enabled)",
                ),
                opt('f', "force", Value::None, "Force a dangerous operation"),
                opt('l', "local", Value::None, ""),
                opt('s', "sync-call", Value::None, ""),
                opt('b', "no-bcast", Value::None, ""),
                opt('N', "node", Value::Required("NODE"), ""),
                opt('t', "timeout", Value::Required("SECONDS"), "Time to wait for the daemon"),
                opt('S', "show-access", Value::Optional("HOW"), "With --query and --user: rights"),
                opt('U', "user", Value::Required("USER"), ""),
            ],
        },
        NEWER_FORMS,
        PLAIN,
    ],
    commands: COMMANDS,
    style: Style::Plain,
    body: |run| {
        run.follow_newer_in_xml();
        work(run).map_err(|mut failure| {
            match &failure.cause {
                Cause::Call(why) if run.is_newer() => {
                    failure.text = format!("cibadmin: CIB API call failed: {why}")
                }
                // Against a cluster Pacemaker names the call that failed.
                Cause::Call(why) if run.access.is_live() => {
                    failure.text = format!("Call cib_{} failed: {why}", call(run))
                }
                _ => {}
            }
            failure
        })
    },
};

/// The name of Pacemaker's call behind the command.
fn call(run: &Run<'_>) -> &'static str {
    match run.options.command() {
        "patch" => "apply_diff",
        "delete-all" => "delete",
        command => command,
    }
}

/// Runs `cibadmin`.
pub(super) fn cibadmin(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    CIBADMIN.main(arguments, carried)
}

fn no_such() -> Failure {
    Failure::call(Exit::NO_SUCH, "No such device or address")
}

fn work(run: &mut Run<'_>) -> Done {
    if let Some(user) = run.options.last("user").filter(|_| !run.options.has("show-access")) {
        let user = user.to_string();
        run.access.act_as(&user);
    }
    run.limit_requests();
    let asked = |name: &str| run.options.has(name);
    if !run.options.operands.is_empty() {
        let extra = run.options.operands.join(" ");
        run.say(&format!("non-option ARGV-elements: {extra} "));
        return Ok(CIBADMIN.usage(run));
    }
    if asked("md5-sum") || asked("md5-sum-versioned") {
        let input = input(run)?;
        let version = input.attr("crm_feature_set").filter(|_| asked("md5-sum-versioned"));
        let title = match asked("md5-sum-versioned") {
            true => format!("Versioned ({}) digest: ", version.unwrap_or("(null)")),
            false => "Digest: ".into(),
        };
        run.out.follow(Release::of(&input));
        if !run.is_newer() {
            run.out.title(&title);
        }
        let digest = digest(&input, version);
        run.say(&digest);
        run.out.element(Element::new("md5-sum").with("digest", digest));
        return Ok(Exit::OK);
    }
    if asked("empty") {
        let empty = empty(run, "empty")?;
        run.print("output", &empty.to_pretty());
        return Ok(Exit::OK);
    }
    let ways = ["auto", "color", "namespace", "text"];
    let other = run.options.values("show-access").find(|way| !ways.contains(way));
    if let Some(text) = other.map(|w| format!("Unrecognized value for --show-access: \"{w}\"")) {
        run.out.error(&text);
        return Ok(CIBADMIN.usage(run));
    }
    if (asked("erase") || asked("delete-all") || asked("upgrade")) && !asked("force") {
        let text = "The supplied command is considered dangerous.  To prevent accidental destruction of \
                    the cluster, the --force flag is required in order to proceed.";
        return Err(Failure::new(Exit(107), text));
    }
    if run.options.command() == "query" {
        // Pacemaker 2 reports the forgotten command of a change, and so does a CIB with its rules.
        let has_input = INPUT.split(' ').any(asked);
        if !asked("query") && (run.cib().is_err() || (has_input && !run.is_newer())) {
            return Ok(CIBADMIN.usage(run));
        }
        let asked = |name: &str| run.options.has(name);
        return match asked("show-access") {
            true => show_access(run),
            false => query(run),
        };
    }
    let change: fn(&mut Run<'_>, &mut Element) -> Result<(), Failure> = if asked("create") {
        create
    } else if asked("modify") {
        modify
    } else if asked("replace") {
        replace
    } else if asked("delete") || asked("delete-all") {
        delete
    } else if asked("patch") {
        patch
    } else if asked("erase") {
        erase
    } else if asked("upgrade") {
        bring_up
    } else {
        run.access.bump()?;
        return Ok(Exit::OK);
    };
    let attempt = |run: &mut Run<'_>| {
        let base = run.cib()?;
        let mut cib = base.clone();
        change(run, &mut cib)?;
        if run.options.has("upgrade") && run.access.is_live() && cib == base {
            run.say("Upgrade unnecessary: Schema is already the latest available");
        }
        let same = |part: &str| base.child(part) == cib.child(part);
        if run.access.is_live() && same("configuration") && !same("status") {
            let text = "Operation not permitted\ncibadmin: the cluster itself writes the status; \
                        'crm_resource --cleanup' and 'crm_attribute -l reboot' change it";
            return Err(Failure::call(Exit(4), text));
        }
        store(run, &base, &cib)
    };
    // A replacement or patch names the version it is for; standard input can be read only once.
    if ["replace", "patch", "xml-pipe"].into_iter().any(asked) {
        attempt(run)?;
    } else {
        run.outlasting_fence_race(attempt)?;
    }
    Ok(Exit::OK)
}

fn store(run: &mut Run<'_>, base: &Element, cib: &Element) -> Result<(), Failure> {
    let admin_epoch = Version::of(cib).admin_epoch;
    if !run.options.has("modify") || admin_epoch == Version::of(base).admin_epoch {
        let done = run.access.replace(base, cib, "cibadmin");
        return done.map_err(|error| run.refused(error));
    }

    let done = run.access.raise_admin_epoch(base, cib, "cibadmin");
    done.map_err(|error| run.refused(error))?;
    // From users who are subject to access control, the daemon takes only the configuration.
    if run.access.is_live() && Version::of(&run.access.cib()?).admin_epoch < admin_epoch {
        let text = "Operation not permitted\ncibadmin: admin_epoch is unchanged; raise it as root on a member";
        return Err(Failure::call(Exit(4), text));
    }
    Ok(())
}

fn erase(run: &mut Run<'_>, cib: &mut Element) -> Result<(), Failure> {
    *cib.child_or_insert("configuration") = empty_configuration();
    if Release::of(cib) == Release::V3 && !run.access.is_live() {
        // Nobody is to bring back what was there.
        let version = Version::of(cib);
        Version { admin_epoch: version.admin_epoch + 1, ..version }.write(cib);
    }
    Ok(())
}

/// Brings the document to the newest schema of its generation: programs that call this, such as pcs, would not
/// understand the next one. `crm configure upgrade` goes on to that.
fn bring_up(run: &mut Run<'_>, cib: &mut Element) -> Result<(), Failure> {
    let schema = cib.attr("validate-with").and_then(Schema::named);
    let newest = match (Release::of(cib), schema.filter(|s| *s > Schema::SECOND)) {
        (Release::V2_1_8 | Release::V2_1_9, Some(last @ Schema::Release(3, _))) => last,
        (Release::V3, _) | (_, Some(_)) => Schema::CURRENT,
        (_, None) => Schema::SECOND,
    };
    let upgraded = upgrade_to(cib, newest, now())
        .map_err(|error| Failure::new(Exit::CONFIG, error.to_string()))?;
    for text in &upgraded.lost {
        run.out.error(&format!("WARNING: {text}"));
    }
    let is_new = upgraded.document.attr("validate-with") != cib.attr("validate-with");
    *cib = upgraded.document;
    if is_new && !run.access.is_live() {
        // Nobody is to bring the older one back. The change itself adds one to the epoch.
        let version = Version::of(cib);
        Version { admin_epoch: version.admin_epoch + 1, epoch: 1, num_updates: 0 }.write(cib);
    }
    Ok(())
}

/// A document with nothing in it, of the schema that an option names. Without one it has the newest schema that goes
/// with the CIB in use, so that it can take the place of that one.
pub(super) fn empty(run: &mut Run<'_>, option: &str) -> Result<Element, Failure> {
    let named = run.options.last(option).map(str::to_string);
    // Only `run.cib()` also selects the forms of the output.
    let cib = if named.is_none() { run.cib().ok() } else { run.access.cib().ok() };
    let in_use = cib.map(|cib| Release::of(&cib));
    let schema = match &named {
        Some(name) => Schema::named(name)
            .ok_or_else(|| usage(run.name, &format!("there is no schema '{name}'")))?,
        None if in_use == Some(Release::V3) => Schema::CURRENT,
        None => Schema::SECOND,
    };
    let is_newer = run.is_newer() || schema > Schema::SECOND && schema != Schema::Unchecked;
    let older = in_use.filter(|release| *release < Release::V3).unwrap_or_default();
    let cib = Element::new("cib")
        .with("crm_feature_set", if is_newer { FEATURE_SET } else { older.feature_set() })
        .with("validate-with", named.unwrap_or_else(|| schema.to_string()));
    let counters = if is_newer {
        ["admin_epoch", "epoch", "num_updates"]
    } else {
        ["epoch", "num_updates", "admin_epoch"]
    };
    let cib = counters
        .into_iter()
        .fold(cib, |cib, name| cib.with(name, if name == "epoch" { "1" } else { "0" }));
    Ok(cib.with_child(empty_configuration()).with_child(Element::new("status")))
}

/// The input. Of a whole CIB only the section counts that `--scope` names.
fn input(run: &Run<'_>) -> Result<Element, Failure> {
    let whole = document(run)?;
    let scope = run.options.last("scope").unwrap_or("all");
    let part = match scope {
        _ if whole.name() != "cib" => None,
        "configuration" | "status" => Some(whole.child(scope)),
        section if SECTIONS.contains(&section) => Some(whole.at(&["configuration", section])),
        _ => None,
    };
    match part {
        None => Ok(whole),
        Some(Some(part)) => Ok(part.clone()),
        Some(None) => {
            let text = format!("Invalid argument\ncibadmin: the input has no section {scope}");
            Err(Failure::call(Exit::SOFTWARE, &text))
        }
    }
}

fn document(run: &Run<'_>) -> Result<Element, Failure> {
    let unreadable =
        |from: &str| Failure::new(Exit::CONFIG, format!("Couldn't parse input {from}."));
    let read = |text: &str, from: &str| match (
        parse(text),
        mended(text, !run.options.has("delete")),
    ) {
        (Ok(document), _) => Ok(document),
        (Err(_), None) => Err(unreadable(from)),
        (Err(error), Some(mended)) => {
            let text = format!(
                "warning: the input {from} is not an XML ({error}); it was read as far as it makes sense"
            );
            let _ = writeln!(std::io::stderr(), "{text}");
            parse(&mended).map_err(|_| unreadable(from))
        }
    };
    if let Some(path) = run.options.last("xml-file") {
        let from = format!("from {path}");
        let text = read_document(Some(path)).map_err(|_| unreadable(&from))?;
        read(&text, &from)
    } else if let Some(text) = run.options.last("xml-text") {
        read(text, "from input string")
    } else if run.options.has("xml-pipe") {
        let text = read_document(None).map_err(|_| unreadable("from STDIN"))?;
        read(&text, "from STDIN")
    } else {
        let text = "Invalid argument\ncibadmin: --xml-text, --xml-file or --xml-pipe is needed";
        Err(Failure::call(Exit::SOFTWARE, text))
    }
}

/// Shows the document with what a user may do with its parts.
fn show_access(run: &mut Run<'_>) -> Done {
    let Some(user) = run.options.last("user").map(str::to_string) else {
        return Err(Failure::new(Exit::USAGE, "The supplied command requires -U user specified."));
    };
    if acl::is_exempt(&user) {
        let text = format!(
            "Could not evaluate access per request ({user}, error: Already in requested state)"
        );
        return Err(Failure::new(Exit::CONFIG, text));
    }
    let form = match run.options.last("show-access") {
        Some("color") => Form::Color,
        Some("namespace") => Form::Namespace,
        Some("text") => Form::Text,
        _ if std::io::stdout().is_terminal() => Form::Color,
        _ => Form::Text,
    };
    let cib = run.cib()?;
    let accesses = Policy::written(&cib, &user, |group| is_in_group(&user, group)).accesses(&cib);
    let parts: Vec<&Element> = match run.options.last("xpath") {
        Some(path) => selected(path, &cib)?.iter().filter_map(|at| xpath::at(&cib, at)).collect(),
        None => vec![section(run, &cib)?],
    };
    if parts.is_empty() {
        return Err(no_such());
    }
    let marked: String =
        parts.into_iter().map(|part| marked(&cib, part, &accesses, form)).collect();
    run.print("output", &format!("<!-- ACLs as evaluated for user {user} -->\n{marked}"));
    Ok(Exit::OK)
}

/// The digest of a document. Those of today's feature sets digest the bare text without who changed it when;
/// before, all of it with a blank in front and the line's end.
pub(super) fn digest(document: &Element, feature_set: Option<&str>) -> String {
    let part = |text: &str| text.split('.').map(|n| n.parse().unwrap_or(0)).collect::<Vec<u32>>();
    let text = match feature_set {
        Some(version) if part(version) >= part("3.0.5") => {
            let mut bare = document.clone();
            remove_origin(&mut bare);
            escaped(&bare.to_string())
        }
        Some(_) | None => format!(" {}\n", escaped(&document.to_string())),
    };
    Md5::digest(text).iter().map(|byte| format!("{byte:02x}")).collect()
}

fn remove_origin(element: &mut Element) {
    let origin =
        ["crm-debug-origin", "cib-last-written", "update-origin", "update-client", "update-user"];
    for name in origin {
        element.remove_attr(name);
    }
    element.nodes_mut().retain(|node| !matches!(node, Child::Text(_)));
    element.children_mut().for_each(remove_origin);
}

/// A document's text as Pacemaker's tools write it: they also escape the single quote.
pub(super) fn escaped(text: &str) -> String {
    text.replace('\'', "&apos;")
}

/// The order in which the root's attributes are always printed: dumps are compared.
const ROOT_ORDER: [&str; 10] = [
    "crm_feature_set",
    "validate-with",
    "epoch",
    "num_updates",
    "admin_epoch",
    "cib-last-written",
    "update-origin",
    "update-client",
    "update-user",
    "have-quorum",
];

fn in_usual_order(mut cib: Element) -> Element {
    let mut attributes: Vec<(String, String)> =
        cib.attrs().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    attributes.sort_by_key(|(name, _)| {
        ROOT_ORDER.iter().position(|known| known == name).unwrap_or(ROOT_ORDER.len())
    });
    for (name, value) in attributes {
        cib.remove_attr(&name);
        cib.set_attr(&name, value);
    }
    cib
}

/// The part of a document that `--scope` names.
fn section<'a>(run: &Run<'_>, cib: &'a Element) -> Result<&'a Element, Failure> {
    edit::section(cib, run.options.last("scope").unwrap_or_default()).ok_or_else(no_such)
}

fn query(run: &mut Run<'_>) -> Done {
    let no_children = run.options.has("no-children");
    let scope = run.options.last("scope").unwrap_or_default();
    let is_configuration = scope == "configuration" || SECTIONS.contains(&scope);
    let shows_history = run.options.has("xpath") || !(is_configuration || no_children);
    let mut cib = if shows_history { run.cib()? } else { run.cib_without_history()? };
    if run.access.is_live() {
        cib = in_usual_order(cib);
    }
    let shown = |e: &Element| if no_children { edit::without_children(e) } else { e.clone() };
    if let Some(path) = run.options.last("xpath").map(str::to_string) {
        let found = selected(&path, &cib)?;
        if found.is_empty() {
            return Err(no_such());
        }
        if run.options.has("node-path") {
            let paths: String = found.iter().map(|p| node_path(&cib, p) + "\n").collect();
            run.print("output", &paths);
            return Ok(Exit::OK);
        }
        let elements: Vec<Element> =
            found.iter().filter_map(|p| xpath::at(&cib, p)).map(shown).collect();
        let whole = edit::query_result(elements);
        run.print("output", &whole.to_pretty());
        return Ok(Exit::OK);
    }
    let text = shown(section(run, &cib)?).to_pretty();
    run.print("output", &text);
    Ok(Exit::OK)
}

/// What a path selects. One that is no XPath selects nothing, as in Pacemaker; the reason is
/// said.
fn selected(path: &str, cib: &Element) -> Result<Vec<Vec<usize>>, Failure> {
    match XPath::parse(path) {
        Ok(parsed) => Ok(parsed.select(cib)),
        Err(why) => {
            let text = format!(
                "No such device or address\ncibadmin: the XPath expression is invalid: {why}"
            );
            Err(Failure::call(Exit::NO_SUCH, &text))
        }
    }
}

/// The part of the document that `--scope` names; without it all of it.
fn scoped<'a>(run: &Run<'_>, cib: &'a mut Element) -> Result<&'a mut Element, Failure> {
    edit::section_mut(cib, run.options.last("scope").unwrap_or("all")).ok_or_else(no_such)
}

fn create(run: &mut Run<'_>, cib: &mut Element) -> Result<(), Failure> {
    let input = input(run)?;
    if run.options.last("scope").is_none() {
        return Err(no_such());
    }
    for object in objects(&input) {
        let section = scoped(run, cib)?;
        if find_same(section, &object).is_some() {
            let update = Element::new("failed_update")
                .with("id", object.id().unwrap_or_default())
                .with(if run.is_newer() { "object-type" } else { "object_type" }, object.name())
                .with("operation", "cib_create")
                .with("reason", "File exists")
                .with_child(object);
            let report = Element::new("failed").with_child(update).to_pretty();
            run.print("output", &report);
            return Err(Failure::call(Exit(108), "File exists"));
        }
        section.push(object);
    }
    Ok(())
}

fn modify(run: &mut Run<'_>, cib: &mut Element) -> Result<(), Failure> {
    let input = input(run)?;
    let before = cib.clone();
    let path = run.options.last("xpath");
    let part = match path {
        Some(path) => {
            let found = selected(path, cib)?;
            found.first().and_then(|first| at_mut(cib, first)).ok_or_else(no_such)?
        }
        None => scoped(run, cib)?,
    };
    // What is inside is made where it is missing; only the outermost element must be there.
    match find_same(part, &input) {
        Some(old) => edit::update(old, &input),
        None if run.options.has("allow-create") && path.is_none() => part.push(input),
        None => return Err(no_such()),
    }
    not_older(cib, &before)
}

/// Refuses a document that says of itself that it is older than the one in force.
fn not_older(input: &Element, cib: &Element) -> Result<(), Failure> {
    if Version::of(input) < Version::of(cib) {
        return Err(Failure::call(Exit(103), "Update was older than existing configuration"));
    }
    Ok(())
}

fn replace(run: &mut Run<'_>, cib: &mut Element) -> Result<(), Failure> {
    let input = input(run)?;
    if let Some(path) = run.options.last("xpath") {
        let found = selected(path, cib)?;
        let first = found.first().ok_or_else(no_such)?;
        *at_mut(cib, first).ok_or_else(no_such)? = input;
        return Ok(());
    }
    match input.name() {
        "cib" => {
            not_older(&input, cib)?;
            if input.child("configuration").is_none() {
                return Err(Failure::call(Exit::CONFIG, "no configuration"));
            }
            // With the schema that it names: it is valid by that one, and upgraded when asked to.
            *cib = input;
        }
        name @ ("configuration" | "status") => *cib.child_or_insert(name) = input.clone(),
        name if SECTIONS.contains(&name) => {
            let scope = run.options.last("scope").unwrap_or(name);
            if scope != name && (scope == "status" || SECTIONS.contains(&scope)) {
                return Err(no_such());
            }
            *cib.child_or_insert("configuration").child_or_insert(name) = input.clone();
        }
        _ => {
            let old = find_same(scoped(run, cib)?, &input).ok_or_else(no_such)?;
            *old = input;
        }
    }
    Ok(())
}

fn delete(run: &mut Run<'_>, cib: &mut Element) -> Result<(), Failure> {
    if let Some(path) = run.options.last("xpath") {
        let found = selected(path, cib)?;
        let wanted = if run.options.has("delete-all") { found.len() } else { 1 };
        // From the end, so that the positions before stay what they are.
        for path in found.iter().take(wanted).rev() {
            remove_at(cib, path);
        }
        return Ok(());
    }
    let object = input(run)?;
    let all = match run.options.last("scope") {
        Some(scope) if scope == object.name() => object.children().cloned().collect(),
        _ => vec![object],
    };
    let is_known = |scope: &str| {
        ["all", "configuration", "status"].contains(&scope) || SECTIONS.contains(&scope)
    };
    // The object says where it is; Pacemaker overlooks a section that does not exist.
    let part = match run.options.last("scope").is_none_or(is_known) {
        true => scoped(run, cib)?,
        false => cib,
    };
    for object in all {
        edit::remove_matching(part, &object);
    }
    Ok(())
}

fn patch(run: &mut Run<'_>, cib: &mut Element) -> Result<(), Failure> {
    let input = input(run)?;
    if let Some(source) = input.at(&["version", "source"]) {
        match Version::of(source).cmp(&Version::of(cib)) {
            Ordering::Less => not_older(source, cib)?,
            Ordering::Greater => {
                let text = "Application of update diff failed, requesting full refresh";
                return Err(Failure::call(Exit::ERROR, text));
            }
            Ordering::Equal => {}
        }
    }
    *cib = patchset::apply(&input, cib).map_err(|error| match error {
        PatchError::Malformed(_) => Failure::call(Exit::CONFIG, &error.to_string()),
        PatchError::Missing(_) => Failure::call(Exit(103), &error.to_string()),
    })?;
    Ok(())
}
