//! The command line of `crm lab`.

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, value_parser};

use crate::protocol::{Action, Fencing};
use crate::stand_ins::{ACTIONS, Duration};

/// The exit status where the machine forbids namespaces, as for `crm demo`.
pub const CANNOT_RUN: u8 = 77;
const MAX_NODES: usize = 32;

/// A cluster on this machine, for rehearsing failures, changes and upgrades. It needs no root.
#[derive(Parser)]
#[command(name = "crm lab", bin_name = "crm lab")]
pub struct Arguments {
    /// The lab to use, if you run several
    #[arg(long, global = true, env = "CRM_LAB", default_value = "lab", value_parser = lab_name)]
    pub name: String,
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Subcommand)]
pub enum Command {
    /// Start a lab with an empty configuration and a fence device
    Up(Creation),
    /// Run a production configuration with stand-in agents; starts a lab if none is running
    Load {
        /// CIB XML, crm syntax, or the directory of 'crm import --output'; '-' is standard input
        file: String,
        /// Check the file and print the CIB that a new lab would run, without starting one
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        options: Loading,
        #[command(flatten)]
        creation: Creation,
    },
    /// List your running labs
    List,
    /// Show the power, network and stand-ins of each node, and the cluster's status
    Status {
        /// Print the nodes as JSON
        #[arg(long)]
        json: bool,
    },
    /// Open the crm shell on a node
    Shell {
        /// [default: a node of the largest partition]
        node: Option<String>,
    },
    /// Run a program on a node, and exit with its status
    Exec {
        node: String,
        #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
        program: Vec<String>,
    },
    /// Print a link to the web console
    Console,
    /// Print a node's log, even while the node is off
    Log { node: String },
    /// Wait until the cluster has reacted to all faults and is idle
    Wait {
        /// Fail after this time, as in 90, 90s or 5m
        #[arg(value_name = "TIME", default_value_t = crate::cluster::SETTLE_LIMIT, value_parser = seconds)]
        seconds: u64,
    },
    /// Cut the power of nodes
    Crash(Nodes),
    /// Boot nodes that are off
    PowerOn(Nodes),
    /// Freeze all processes of nodes
    Pause(Nodes),
    /// Continue paused nodes
    Resume(Nodes),
    /// Separate nodes from the others; they still reach each other and the fence devices
    Partition(Nodes),
    /// Make the fence devices fail, hang or work
    Fencing { behavior: Fencing },
    /// End all partitions, repair the fence devices, and cancel pending action failures
    Heal,
    /// Make a stand-in resource fail
    Fail {
        /// The ID of a primitive
        resource: String,
        /// [default: wherever it runs; for start and promote, all nodes]
        node: Option<String>,
        /// 'monitor' stops the stand-in now; any other action fails the next time that it runs
        #[arg(long, default_value = "monitor")]
        action: Action,
    },
    /// Install another crm executable and restart the daemons, one node at a time
    Upgrade {
        executable: PathBuf,
        /// [default: all nodes]
        nodes: Vec<String>,
    },
    /// Inject random faults and check the cluster's guarantees; uses a temporary lab if none is running
    Chaos(ChaosArguments),
    /// Remove the lab and everything in it
    Down,
    #[command(hide = true)]
    Serve { socket: PathBuf, setup: String },
}

#[derive(Args)]
pub struct Nodes {
    #[arg(required = true, value_name = "NODE")]
    pub nodes: Vec<String>,
}

/// Options that apply only when a lab is started.
#[derive(Args, Default, PartialEq)]
pub struct Creation {
    /// The number of nodes, or their names separated by commas [default: those of the configuration, or 2]
    #[arg(long, value_name = "N|NAMES", value_parser = node_list)]
    pub nodes: Option<NodeList>,
    /// The failure detection timeout (totem.token); raise it on a busy machine [default: 3300]
    #[arg(long, value_name = "MS", value_parser = value_parser!(u32).range(100..=60_000))]
    pub token: Option<u32>,
    /// The crm executable that the nodes run [default: this one]
    #[arg(long, value_name = "FILE")]
    pub executable: Option<PathBuf>,
    /// The loopback port of the web console [default: any free port]
    #[arg(long)]
    pub port: Option<u16>,
}

#[derive(Clone, PartialEq)]
pub enum NodeList {
    Count(usize),
    Names(Vec<String>),
}

#[derive(Args, Default)]
pub struct Loading {
    /// Load the configuration even if the checks find errors
    #[arg(long)]
    pub force: bool,
    /// How long an action takes, instead of its recorded duration, as in db:start=20s; may be repeated
    #[arg(long = "duration", value_name = "RESOURCE:ACTION=TIME", value_parser = duration)]
    pub durations: Vec<Duration>,
}

#[derive(Args)]
pub struct ChaosArguments {
    /// How long to inject faults [default: 5]
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=10_080))]
    pub minutes: Option<u64>,
    /// Inject exactly this many faults instead
    #[arg(long, value_name = "N", conflicts_with = "minutes", value_parser = value_parser!(u64).range(1..))]
    pub rounds: Option<u64>,
    /// Selects the faults [default: the current time]
    #[arg(long, value_name = "S")]
    pub seed: Option<u64>,
    /// Inject no faults on this node, so that its daemon's memory can be followed through the whole run
    #[arg(long, value_name = "NODE")]
    pub spare: Option<String>,
    /// Load this configuration first [default: the lab's, or MySQL on DRBD if it has no resources]
    #[arg(long, value_name = "FILE")]
    pub load: Option<String>,
    /// Save the nodes' logs here [default: a new temporary directory, after a violation only]
    #[arg(long, value_name = "DIR")]
    pub logs: Option<PathBuf>,
    #[command(flatten)]
    pub options: Loading,
    #[command(flatten)]
    pub creation: Creation,
}

fn is_name(name: &str, limit: usize) -> bool {
    name.len() <= limit
        && name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
}

fn lab_name(name: &str) -> Result<String, String> {
    let rule = "use at most 32 letters, digits, '.', '_' and '-', beginning with a letter or digit";
    is_name(name, 32).then(|| name.to_owned()).ok_or_else(|| rule.to_owned())
}

/// Checks that a lab can have nodes with these names.
pub fn check_nodes(names: &[String]) -> Result<(), String> {
    check_count(names.len())?;
    for (at, name) in names.iter().enumerate() {
        if !is_name(name, 64) {
            return Err(format!("'{name}' is not a valid host name"));
        }
        if names[..at].iter().any(|other| other.eq_ignore_ascii_case(name)) {
            return Err(format!("the node {name} is named twice"));
        }
    }
    Ok(())
}

fn check_count(count: usize) -> Result<(), String> {
    let fits = (1..=MAX_NODES).contains(&count);
    fits.then_some(()).ok_or_else(|| format!("a lab has 1 to {MAX_NODES} nodes, not {count}"))
}

fn node_list(text: &str) -> Result<NodeList, String> {
    if let Ok(count) = text.parse() {
        return check_count(count).map(|()| NodeList::Count(count));
    }
    let names: Vec<String> = text.split(',').map(str::to_owned).collect();
    check_nodes(&names).map(|()| NodeList::Names(names))
}

fn duration(text: &str) -> Result<Duration, String> {
    let form = "expected RESOURCE:ACTION=TIME, as in db:start=20s";
    let (operation, time) = text.split_once('=').ok_or(form)?;
    let (resource, action) = operation.rsplit_once(':').ok_or(form)?;
    if !ACTIONS.contains(&action) {
        return Err(format!("the action must be one of {}", ACTIONS.join(", ")));
    }
    Ok((resource.to_owned(), action.to_owned(), milliseconds(time)?))
}

fn milliseconds(time: &str) -> Result<u64, String> {
    let is_whole = !time.contains(['.', ',', '-']);
    let ms = crm_scalar::milliseconds(time).filter(|_| is_whole);
    ms.ok_or_else(|| format!("'{time}' is not a time such as 20s or 1500ms"))
}

fn seconds(time: &str) -> Result<u64, String> {
    milliseconds(time).map(|ms| ms.div_ceil(1000))
}
