//! `crm_mon`: the state of the cluster, once or again and again.

mod agent;
mod background;
mod facts;
pub(super) mod fencing;
mod html;
mod options;
mod sections;
mod simple;
mod text;
mod xml;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use crm_api::proto::Version;
use crm_client::access::{self, Access, FileAccess};
use crm_client::problems;
use crm_core::cib::Element;
use crm_core::rules::Moment;
use crm_core::scheduler::model::{Cluster, Location, NodeIx, RscIx};
use crm_core::scheduler::{self, Configured, Input};
use options::{Form, Options, Request};
use sections::Section;

use super::console::{Console, Process, Sink};
use super::health;
use super::output::{ToFile, request};
use super::{is_unchecked, not_validated};
use crate::exit::Exit;
use crate::render::report::{Style, write_text};
use crate::render::status::{Counts, View, counts};

/// The program's name in messages.
const NAME: &str = "crm_mon";

/// Everything that one display needs.
pub(super) struct Scene<'a> {
    cib: &'a Element,
    cluster: &'a Cluster,
    /// Location constraints, if bans are shown.
    locations: &'a [Location],
    /// How many resources there are, before constraints block any.
    counts: Counts,
    view: View,
    options: &'a Options,
    /// The wall clock, in seconds of the epoch.
    now: i64,
    /// It is what a running daemon says, and no file.
    live: bool,
}

/// Runs the command on the process's own streams.
pub fn main(arguments: &[String]) -> ExitCode {
    run(arguments, &mut Process).into()
}

/// Runs the command; everything it says goes to `sink`.
pub fn run(arguments: &[String], sink: &mut dyn Sink) -> Exit {
    let options = match options::read(arguments) {
        Ok(Request::Go(options)) => options,
        Ok(Request::Print(text)) => return say(sink, &text),
        Err((text, exit)) => {
            Console::new(sink).error(&text);
            return exit;
        }
    };
    if options.daemonize && !background::is_this() {
        return background::start(arguments, &options, sink);
    }
    let mut access: Box<dyn Access> = match &options.file {
        Some(file) => Box::new(FileAccess::new(file.into())),
        None => access::open(),
    };
    if options.web && !access.is_live() {
        say(sink, &html::refusal(&options, &format!("{NAME}: CGI mode used with CIB file")));
        return Exit::USAGE;
    }
    let request = request(NAME, arguments);
    let mut teller = agent::Teller::new(&options);
    // Whatever happens after the first display is news.
    if !options.once {
        tell(teller.as_mut(), &mut *access);
    }
    loop {
        let shown = options.redraws().then(|| version(&mut *access));
        let exit = show(&options, &mut *access, &request, sink);
        // Nobody starts it again in the background: it waits for the cluster to come back.
        let patient = background::is_this() && exit == Exit::DISCONNECTED;
        if options.once || (exit != Exit::OK && !patient) {
            return exit;
        }

        let next_display = Instant::now() + Duration::from_millis(options.interval_ms.max(100));
        while let Some(left) = next_display.checked_duration_since(Instant::now()) {
            std::thread::sleep(left.min(NEWS));
            tell(teller.as_mut(), &mut *access);
            if shown.is_some_and(|shown| shown != version(&mut *access)) {
                break;
            }
        }
    }
}

/// `crm_mon -s` for the cluster or file behind `access`.
pub fn simple_status(access: &mut dyn Access, sink: &mut dyn Sink) -> Exit {
    let arguments = ["-1", "-s"].map(str::to_string);
    match options::read(&arguments) {
        Ok(Request::Go(options)) => show(&options, access, &request(NAME, &arguments), sink),
        Ok(Request::Print(_)) | Err(_) => Exit::USAGE,
    }
}

/// How often the cluster is looked at for news, however seldom it is shown.
const NEWS: Duration = Duration::from_millis(250);

/// Calls the external agent, if there is one, for what has happened since the last look.
fn tell(teller: Option<&mut agent::Teller>, access: &mut dyn Access) {
    if let Some(teller) = teller {
        // A daemon that is unreachable now is asked again.
        let _ = teller.look(access);
    }
}

/// The version of the daemon's CIB, which changes with its status; none if the daemon does not answer.
fn version(access: &mut dyn Access) -> Option<Version> {
    access.state(None).ok()?.version
}

fn say(sink: &mut dyn Sink, text: &str) -> Exit {
    let mut console = Console::new(sink);
    console.buffered(text);
    console.finish();
    Exit::OK
}

/// One look at the cluster.
fn show(options: &Options, access: &mut dyn Access, request: &str, sink: &mut dyn Sink) -> Exit {
    let mut cib = match access.cib() {
        Ok(cib) => cib,
        Err(error) if access.is_live() => {
            let reason = error.to_string();
            let mut console = Console::new(sink);
            if options.simple {
                let line = "CLUSTER CRIT: Connection to cluster failed";
                console.error(&format!("{NAME}: {line}: {reason}"));
                return Exit(2);
            }
            console.error(&format!("error: {reason}"));
            console.error(&format!("{NAME}: Connection to cluster failed: Connection refused"));
            return Exit::DISCONNECTED;
        }
        Err(error) => return say(sink, &format!("Could not connect to the CIB: {error}\n")),
    };
    fencing::add_pending(&mut cib, access);
    let wants_text = matches!(options.form, Form::Console | Form::Text);
    // Text has "Stack: unknown" then, as in Pacemaker.
    if !wants_text {
        facts::add_missing(&mut cib, access);
    }
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let now = i64::try_from(now).unwrap_or(i64::MAX);
    // Whatever the document says of its own time: what is shown is how things stand now.
    let given = Input::new(&cib, Moment::local(now));
    let mut cluster = scheduler::status(&given);
    let (counts, mut locations) = (counts(&cluster), Vec::new());
    if options.sections.has(Section::Bans) || options.sections.has(Section::Tickets) {
        // Constraints forbid, and name tickets that have no state yet. What they make of resources
        // and nodes whose ticket is lost shows, too.
        // While the cluster is shared, its constraints leave it the nodes that it knows.
        let read = Arc::new(cluster);
        let configured = Configured::new(scheduler::constraints(Arc::clone(&read), &given));
        cluster = configured.shown();
        locations.clone_from(&configured.locations);
    }
    let view = View { descriptions: View::descriptions(&cib), ..view(&cluster, options) };
    let (cluster, locations) = (&cluster, &locations);
    let scene =
        Scene { cib: &cib, view, cluster, locations, counts, options, now, live: access.is_live() };
    if is_unchecked(&cib) {
        Console::new(sink).error(not_validated(cluster.release));
    }
    let problems = match (options.simple && scene.live).then(|| problems::of_document(&cib, access))
    {
        Some(Err(error)) => {
            Console::new(sink).error(&format!("{NAME}: CLUSTER CRIT: {error}"));
            return Exit(2);
        }
        assessed => assessed.and_then(Result::ok),
    };
    let verdict = options.simple.then(|| simple::verdict(&scene, problems.as_deref()));
    let (text, exit) = match verdict {
        Some((line, exit)) if wants_text || !scene.live => (line, exit),
        Some((_, exit)) => (page(&scene, request), exit),
        None => (page(&scene, request), Exit::OK),
    };
    let printed = match &options.output_to {
        None => {
            if options.redraws() && crm_client::stdout::clear_screen().is_err() {
                return Exit::ERROR;
            }
            say(sink, &text)
        }
        Some(path) => match ToFile::create(path, sink) {
            Ok(mut file) => say(&mut file, &text),
            Err(error) => {
                Console::new(sink).error(&format!("{NAME}: {path}: {error}"));
                Exit::ERROR
            }
        },
    };
    if printed == Exit::OK { exit } else { printed }
}

/// The display in the form that was asked for.
fn page(scene: &Scene<'_>, request: &str) -> String {
    // Whoever asks for the daemon alone gets it even where nothing else is wanted.
    let daemon = match scene.live {
        true => format!("{}\n", health::line(scene.now)),
        false => String::new(),
    };
    match scene.options.form {
        Form::Console | Form::Text => {
            let mut out = daemon;
            for part in text::parts(scene) {
                write_text(&mut out, &part, Style::Fancy, 0);
            }
            out
        }
        Form::Html => html::page(scene),
        Form::Xml => xml::document(scene, request).to_pretty(),
        Form::OldXml => xml::old_document(scene).to_pretty(),
        Form::None => String::new(),
    }
}

fn view(cluster: &Cluster, options: &Options) -> View {
    View {
        inactive: options.inactive,
        pending: true,
        detail: options.detail,
        described: options.described,
        brief: options.brief,
        grouped: options.by_node,
        individual_nodes: options.by_node || options.detail,
        only_nodes: options.node.as_deref().map(|name| nodes(cluster, name)),
        only_resources: options.resource.as_deref().map(|name| resources(cluster, name)),
        ..View::default()
    }
}

fn tagged<'a>(cluster: &'a Cluster, tag: &str) -> impl Iterator<Item = &'a str> {
    let found = cluster.tags.iter().find(|(id, _)| **id == *tag);
    found.into_iter().flat_map(|(_, ids)| ids.iter().map(|id| &**id))
}

fn nodes(cluster: &Cluster, name: &str) -> Vec<NodeIx> {
    match cluster.node_named(name) {
        Some(node) => vec![node],
        None => {
            let is = |node: &NodeIx, id: &str| {
                [&*cluster[*node].id, &*cluster[*node].name].contains(&id)
            };
            let node = |id: &str| cluster.node_order.iter().copied().find(|node| is(node, id));
            tagged(cluster, name).filter_map(node).collect()
        }
    }
}

fn resources(cluster: &Cluster, name: &str) -> Vec<RscIx> {
    let named = |id: &str| -> Vec<RscIx> {
        let is_it = |r: &RscIx| *cluster[*r].id == *id || *cluster[*r].xml_id == *id;
        cluster.all_resources().filter(is_it).collect()
    };
    match &named(name)[..] {
        [] => tagged(cluster, name).flat_map(named).collect(),
        found => found.to_vec(),
    }
}

/// Reads a document for the tests.
#[cfg(test)]
fn cluster_of(text: &str) -> (Element, Cluster) {
    let cib = crm_core::cib::parse(text).unwrap();
    let now = Moment { epoch: 0, offset: 0 };
    let cluster = scheduler::status(&Input::new(&cib, now));
    (cib, cluster)
}
