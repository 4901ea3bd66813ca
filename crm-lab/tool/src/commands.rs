//! What each command does on the user's side of the socket.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{ExitCode, Stdio};

use clap::Parser;
use crm_lab::LabError;
use crm_shell::assess::input;
use crm_web::Console;

use crate::arguments::{
    Arguments, CANNOT_RUN, ChaosArguments, Command, Creation, Loading, NodeList, check_nodes,
};
use crate::cluster::settle_limit;
use crate::connection::{Connection, Started, print};
use crate::production::Production;
use crate::protocol::{Chaos, Fencing, HeldRole, NodeStatus, Rehearsal, Request, Setup, Status};
use crate::{Result, changes, server, stand_ins, verify};

/// What chaos runs in a lab without resources.
const EXAMPLE: &str = include_str!("../../../docs/examples/mysql-drbd.crm");

/// The exit status after Ctrl-C.
const INTERRUPTED: u8 = 130;

/// Runs `crm lab`.
pub fn main(arguments: &[String], console: &mut Console) -> ExitCode {
    let words = std::iter::once("crm lab").chain(arguments.iter().map(String::as_str));
    let arguments = match Arguments::try_parse_from(words) {
        Ok(arguments) => arguments,
        Err(error) => {
            let _ = error.print();
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2));
        }
    };
    let outcome = match arguments.command {
        Command::Serve { socket, setup } => serde_json::from_str(&setup)
            .map_err(Into::into)
            .and_then(|setup| server::serve(&socket, setup, console)),
        command => Connection::new(&arguments.name).and_then(|lab| run(&lab, command)),
    };
    outcome.unwrap_or_else(|error| {
        let _ = writeln!(std::io::stderr(), "ERROR: {error}");
        match error.downcast_ref() {
            Some(LabError::Forbidden(_)) => ExitCode::from(CANNOT_RUN),
            _ => ExitCode::FAILURE,
        }
    })
}

fn run(lab: &Connection, command: Command) -> Result<ExitCode> {
    match command {
        Command::Shell { node } => return enter(lab, node, &["crm".to_owned()]),
        Command::Exec { node, program } => return enter(lab, Some(node), &program),
        Command::Chaos(arguments) => return chaos(lab, arguments),
        Command::Up(_) if lab.is_running() => return Err(lab.already_running()),
        Command::Up(creation) => load(lab, Source::Nothing, &Loading::default(), &creation)?,
        Command::Load { file, dry_run: true, options, creation } => {
            let Prepared { rehearsal, notes, .. } =
                prepare(Source::File(&file), None, &options, &creation)?;
            notes.iter().filter_map(|note| note.strip_prefix(stand_ins::WARNING)).for_each(warn);
            let configuration =
                crm_core::cib::parse(&rehearsal.configuration).map_err(|error| error.message)?;
            let mut cib = input::document(configuration);
            rehearsal.schema.inspect(|schema| cib.set_attr("validate-with", schema));
            print(cib.to_pretty().trim_end());
        }
        Command::Load { file, dry_run: false, options, creation } => {
            load(lab, Source::File(&file), &options, &creation)?;
        }
        Command::List => list(lab)?,
        Command::Status { json: true } => {
            print(&serde_json::to_string(&lab.ask::<Status>(&Request::Status)?)?);
        }
        Command::Status { json: false } => {
            print_nodes(lab)?;
            let overview = lab.ask::<String>(&Request::Overview);
            print(&format!("\n{}", overview.unwrap_or_else(|error| error.to_string())));
        }
        Command::Console => {
            print(&lab.ask::<String>(&Request::Console)?);
            if lab.ask::<Status>(&Request::Status)?.nodes.iter().all(|node| node.power != "on") {
                warn("every node is powered off or paused, so the console has no cluster to show");
            }
        }
        Command::Log { node } => print(lab.ask::<String>(&Request::Log(node))?.trim_end()),
        Command::Wait { seconds } => {
            lab.ask::<()>(&Request::Wait { seconds })?;
            print_nodes(lab)?;
        }
        Command::Crash(named) => lab.ask(&Request::Crash(named.nodes))?,
        Command::PowerOn(named) => lab.ask(&Request::PowerOn(named.nodes))?,
        Command::Pause(named) => lab.ask(&Request::Pause(named.nodes))?,
        Command::Resume(named) => lab.ask(&Request::Resume(named.nodes))?,
        Command::Partition(named) => lab.ask(&Request::Partition(named.nodes))?,
        Command::Fencing { behavior } => lab.ask(&Request::Fencing(behavior))?,
        Command::Heal => lab.ask(&Request::Heal)?,
        Command::Fail { resource, node, action } => {
            lab.ask(&Request::Fail { resource, node, action })?
        }
        Command::Upgrade { executable, nodes } => {
            let file = File::open(checked_executable(&executable)?)?;
            let bytes = file.metadata()?.len();
            lab.ask_with::<()>(&Request::Upgrade { nodes, bytes }, file)?;
        }
        Command::Down => match lab.stop()? {
            true => print(&format!("the lab '{}' has been removed", lab.name)),
            false => print(&lab.not_running()),
        },
        Command::Serve { .. } => return Err("a lab cannot serve another".into()),
    }
    Ok(ExitCode::SUCCESS)
}

fn warn(text: &str) {
    let _ = writeln!(std::io::stderr(), "WARNING: {text}");
}

fn list(lab: &Connection) -> Result {
    let labs = lab.all();
    if labs.is_empty() {
        print("no lab is running");
    }
    for lab in labs {
        let nodes = lab.ask::<Status>(&Request::Status)?.nodes;
        let nodes =
            Vec::from_iter(nodes.iter().map(|node| format!("{} ({})", node.name, node.power)));
        print(&format!("{}: {}", lab.name, nodes.join(", ")));
    }
    Ok(())
}

fn enter(lab: &Connection, node: Option<String>, program: &[String]) -> Result<ExitCode> {
    let host = lab.ask(&Request::Enter(node))?;
    let program: Vec<&str> = program.iter().map(String::as_str).collect();
    Ok(crm_lab::run_from_outside(lab.server()?, host, &program)?)
}

/// Where a configuration comes from.
#[derive(Clone, Copy)]
enum Source<'a> {
    Nothing,
    Example,
    File(&'a str),
}

fn load(lab: &Connection, source: Source<'_>, options: &Loading, creation: &Creation) -> Result {
    let before: Option<Vec<HeldRole>> =
        lab.is_running().then(|| lab.ask(&Request::Roles)).transpose()?;
    if let Some(started) = configure(lab, source, options, creation)? {
        started.keep()?;
    }
    let nodes = lab.ask::<Status>(&Request::Status)?.nodes.len();
    lab.ask::<()>(&Request::Wait { seconds: settle_limit(nodes) })?;
    if let Some(before) = before {
        let actions = changes::actions(&before, &lab.ask::<Vec<HeldRole>>(&Request::Roles)?);
        if actions.is_empty() {
            print("no resource was started, stopped, promoted or demoted");
        }
        actions.iter().for_each(|action| print(action));
    }
    print_nodes(lab)
}

/// A configuration that is ready for a lab with these nodes.
struct Prepared {
    nodes: Vec<String>,
    rehearsal: Rehearsal,
    notes: Vec<String>,
}

/// Reads and checks a configuration, for the `nodes` of a running lab or for a new one.
fn prepare(
    source: Source<'_>,
    nodes: Option<Vec<String>>,
    options: &Loading,
    creation: &Creation,
) -> Result<Prepared> {
    let file = if let Source::File(path) = source { Some(input::resolve(path)) } else { None };
    let production = match (&file, source) {
        (Some(file), _) => match crm_client::files::read_text(file)? {
            text if text.trim().is_empty() => return Err(format!("{file} is empty").into()),
            text => Production::parse(file, &text)?,
        },
        (None, Source::Example) => Production::parse("mysql-drbd.crm", EXAMPLE)?,
        (None, _) => Production::parse("", "")?,
    };
    let nodes = match nodes {
        Some(nodes) => nodes,
        None => choose_nodes(&production, file.as_deref(), creation.nodes.as_ref())?,
    };
    let (mut rehearsal, notes) = stand_ins::translate(&production, &nodes, &options.durations)?;
    if let Some(file) = &file {
        if !verify::verify(production, &nodes) {
            if !options.force {
                return Err(
                    format!("{file} was not loaded; correct the errors, or use --force").into()
                );
            }
            rehearsal.source.push("--force".into());
        }
        let path = if file == "-" { file.into() } else { std::path::absolute(file)? };
        rehearsal.source.push(format!("--load={}", path.display()));
    }
    let durations = options.durations.iter();
    rehearsal
        .source
        .extend(durations.map(|(id, action, ms)| format!("--duration={id}:{action}={ms}ms")));
    Ok(Prepared { nodes, rehearsal, notes })
}

/// Loads a configuration, and first starts the lab if it is not running.
fn configure(
    lab: &Connection,
    source: Source<'_>,
    options: &Loading,
    creation: &Creation,
) -> Result<Option<Started>> {
    let is_running = lab.is_running();
    let mut nodes = None;
    if is_running {
        refuse_creation(lab, creation)?;
        nodes = Some(
            lab.ask::<Status>(&Request::Status)?.nodes.into_iter().map(|node| node.name).collect(),
        );
    }
    let Prepared { nodes, rehearsal, notes } = prepare(source, nodes, options, creation)?;
    let mut started = None;
    if !is_running {
        let executable = creation.executable.as_deref().map(checked_executable).transpose()?;
        print(&format!("starting the lab '{}' with the nodes {}", lab.name, nodes.join(", ")));
        let (name, token, port) = (lab.name.clone(), creation.token, creation.port.unwrap_or(0));
        started = Some(lab.start(&Setup { name, nodes, token, executable, port })?);
        if !lab.is_confined()? {
            warn(
                "this machine forbids user namespaces, so programs on the nodes have all of root's privileges",
            );
        }
    }
    for note in &notes {
        match (source, note.strip_prefix(stand_ins::WARNING)) {
            (Source::File(_), Some(warning)) => warn(warning),
            (Source::File(_) | Source::Example, None) => print(&format!("INFO: {note}")),
            _ => {}
        }
    }
    lab.ask::<()>(&Request::Load(rehearsal))?;
    Ok(started)
}

fn refuse_creation(lab: &Connection, creation: &Creation) -> Result {
    if *creation == Creation::default() {
        return Ok(());
    }
    let options = "--nodes, --token, --executable and --port apply only to a new lab";
    Err(format!("{options}, but {}", lab.already_running()).into())
}

/// The production nodes, with `node1`, `node2` and so on added to reach the wanted number.
fn choose_nodes(
    production: &Production,
    file: Option<&str>,
    wanted: Option<&NodeList>,
) -> Result<Vec<String>> {
    let mut names = production.declared_nodes();
    let mut count = names.len();
    if names.is_empty() {
        names = match file.and_then(input::imported_conf) {
            Some(conf) => conf.nodes.into_iter().map(|node| node.name).collect(),
            None => input::mentioned_nodes(&production.cib),
        };
        count = names.len().max(2);
    }
    match wanted {
        Some(NodeList::Names(names)) => return Ok(names.clone()),
        Some(NodeList::Count(wanted)) if *wanted < names.len() => {
            let names = names.join(", ");
            return Err(
                format!("--nodes {wanted} is too few: the configuration names {names}").into()
            );
        }
        Some(NodeList::Count(wanted)) => count = *wanted,
        None => {}
    }
    input::fill_nodes(&mut names, count);
    check_nodes(&names)?;
    Ok(names)
}

/// The absolute path of a file that is a crm executable.
fn checked_executable(path: &Path) -> Result<PathBuf> {
    let cannot_run = |error| format!("cannot run {}: {error}", path.display());
    let absolute = path.canonicalize().map_err(cannot_run)?;
    let mut command = std::process::Command::new(&absolute);
    let output = command.arg("--version").stdin(Stdio::null()).output().map_err(cannot_run)?;
    if !output.stdout.starts_with(b"crm ") {
        return Err(format!("{} is not a crm executable", path.display()).into());
    }
    Ok(absolute)
}

fn print_nodes(lab: &Connection) -> Result {
    let status: Status = lab.ask(&Request::Status)?;
    let width = status.nodes.iter().map(|node| node.name.len()).fold(4, usize::max);
    let row = |[name, power, network, daemon, roles]: [&str; 5]| {
        print(format!("{name:width$}  {power:6}  {network:12}  {daemon:7}  {roles}").trim_end());
    };
    row(["NODE", "POWER", "NETWORK", "DAEMON", "STAND-INS"]);
    for NodeStatus { name, power, partition, daemon, started, promoted } in &status.nodes {
        let network = match partition {
            None => "cable pulled".to_owned(),
            Some(0) => "connected".to_owned(),
            Some(number) => format!("partition {number}"),
        };
        let role = |id: &String| match promoted.contains(id) {
            true => format!("{id} (promoted)"),
            false => id.clone(),
        };
        let roles = started.iter().map(role).collect::<Vec<_>>().join(", ");
        row([name, power, &network, if *daemon { "running" } else { "stopped" }, &roles]);
    }
    if status.fencing != Fencing::Works {
        print(status.fencing.describe());
    }
    Ok(())
}

fn chaos(lab: &Connection, arguments: ChaosArguments) -> Result<ExitCode> {
    let ChaosArguments { minutes, rounds, seed, spare, load, logs, options, creation } = arguments;
    if let Some(logs) = &logs {
        std::fs::create_dir_all(logs)
            .map_err(|e| format!("cannot create {}: {e}", logs.display()))?;
    }
    let _temporary = match &load {
        Some(file) => configure(lab, Source::File(file), &options, &creation)?,
        None if lab.is_running() && lab.ask(&Request::HasResources)? => {
            refuse_creation(lab, &creation)?;
            if !options.durations.is_empty() {
                return Err("--duration needs --load in a lab that already has resources".into());
            }
            None
        }
        None => configure(lab, Source::Example, &options, &creation)?,
    };
    let seed = seed.unwrap_or(std::time::UNIX_EPOCH.elapsed()?.as_secs());
    let seconds = rounds.is_none().then(|| 60 * minutes.unwrap_or(5));
    let request = Request::Chaos(Chaos { seed, seconds, rounds, spare });
    let status = match lab.ask_interruptibly(&request, "interrupted; repairing the lab")? {
        (false, _) => ExitCode::FAILURE,
        (true, true) => ExitCode::from(INTERRUPTED),
        (true, false) => ExitCode::SUCCESS,
    };
    let directory = match logs {
        Some(directory) => directory,
        None if status != ExitCode::FAILURE => return Ok(status),
        None => tempfile::Builder::new().prefix("crm-chaos-").tempdir()?.keep(),
    };
    for node in lab.ask::<Status>(&Request::Status)?.nodes {
        let file = directory.join(format!("{}.log", node.name));
        let log: String = lab.ask(&Request::Log(node.name))?;
        std::fs::write(&file, log).map_err(|e| format!("cannot write {}: {e}", file.display()))?;
    }
    print(&format!("the nodes' logs are in {}", directory.display()));
    Ok(status)
}
