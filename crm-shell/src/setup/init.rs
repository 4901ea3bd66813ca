//! `cluster init`: the two files that make a first node, and its start.

use std::fs::{File, OpenOptions};
use std::io::{Read, Write};
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use crm_client::failure::{Failure, Outcome};
use crm_client::paths;
use crm_core::rules::Moment;
use crm_language::message::Message;
use crm_messaging::config::keys;

use crate::command::Call;
use crate::daemon;
use crate::editor;
use crate::session::Session;
use crate::setup::cluster_fs::{self, ClusterFs};
use crate::setup::membership::{self, Membership};
use crate::setup::{admin_ip, join, leftovers, options};
use crate::usage::{Given, Operand};

/// Bytes in a new key: as many as corosync-keygen makes, so that Corosync takes it, too ('cluster export').
pub(crate) const KEY_BYTES: usize = 256;

/// The schema with the rules of Pacemaker 3.
const NEWEST: &str = "pacemaker-4.0";
const OLDER: &str = "pacemaker-3.9";

struct Wanted {
    cluster: String,
    node: Option<String>,
    address: Option<IpAddr>,
    admin_ip: Option<IpAddr>,
    transport: Option<String>,
    schema: Option<&'static str>,
    file_system: Option<ClusterFs>,
}

/// The options of crmsh. The flags have no effect here: nothing is asked, notes go to standard error, neither ssh keys nor
/// csync2 are set up, and unicast is the default.
pub const OPTIONS_OF_CRMSH: &str = "[-n|--name <cluster>] [-i|--interface <name>] [-A|--admin-ip <ip>] \
    [-t|--transport <name>] [-g|--gfs2-device <device>] [-o|--ocfs2-device <device>] [-m|--mount-point <directory>] \
    [-y|--yes] [-q|--quiet] [-x|--skip-csync2-sync] [-u|--unicast] [--use-ssh-agent] [--no-overwrite-sshkey]";

/// The setting for which an option stands.
const SETTINGS: [(&str, &str); 6] = [
    ("--name", "name"),
    ("--admin-ip", "--admin-ip"),
    ("--transport", "transport"),
    ("--gfs2-device", "gfs2"),
    ("--ocfs2-device", "ocfs2"),
    ("--mount-point", "mount-point"),
];

fn wanted(call: &Call<'_>) -> Result<Wanted, Failure> {
    let mut out = Wanted {
        cluster: "cluster".into(),
        node: None,
        address: None,
        admin_ip: None,
        transport: None,
        schema: None,
        file_system: None,
    };
    let given = Given::read(call)?;
    match given.values("--interface")[..] {
        [] => {}
        [only] => out.address = Some(options::interface_address(call, only)?),
        [_, second, ..] => return Err(options::unexpected(call, second.at - 1)),
    }

    let mut settings = Vec::new();
    for (option, key) in SETTINGS {
        settings.extend(given.values(option).into_iter().map(|value| (key, value)));
    }
    for word in &given.operands {
        let (key, text) = word.text.split_once('=').unwrap_or_default();
        settings.push((key, Operand { text, ..*word }));
    }

    let mut mount_point = None;
    for (key, Operand { at, text: value }) in settings {
        match (key, value) {
            (_, "") => return Err(options::unexpected(call, at)),
            ("name", _) => out.cluster = value.into(),
            ("node", _) => out.node = Some(value.into()),
            ("address" | "--admin-ip", _) => {
                let wrong = Message::error(format!("'{value}' is not an IP address"));
                let field = if key == "address" { &mut out.address } else { &mut out.admin_ip };
                *field = Some(value.parse().map_err(|_| wrong.at(call.place(at)))?);
            }
            ("transport", "knet" | "udpu" | "udp") => out.transport = Some(value.into()),
            ("schema", OLDER) => out.schema = Some(OLDER),
            ("schema", NEWEST) => out.schema = Some(NEWEST),
            ("gfs2" | "ocfs2", _) if out.file_system.is_none() => {
                let fstype = if key == "gfs2" { "gfs2" } else { "ocfs2" };
                out.file_system = Some(ClusterFs { fstype, device: value.into(), directory: None });
            }
            ("mount-point", _) => mount_point = Some(value.to_owned()),
            _ => return Err(options::unexpected(call, at)),
        }
    }
    match &mut out.file_system {
        Some(file_system) => {
            file_system.directory = mount_point;
            file_system.check(&out.cluster)?;
        }
        None if mount_point.is_some() => return Err(call.usage()),
        None => {}
    }
    check_name(&out.cluster)?;
    Ok(out)
}

fn check_name(name: &str) -> Outcome {
    match name.chars().all(|c| c.is_alphanumeric() || "._-".contains(c)) {
        true => Ok(()),
        false => Err("Invalid name: expected letters, digits, '.', '-' and '_'".into()),
    }
}

/// `init` on a member: succeeds if the cluster has the name and every setting that was given.
fn repeat(session: &mut Session, wanted: &Wanted, own: &Membership) -> Outcome {
    let help = format!("'crm cluster rename' changes it; {}", membership::LEAVE);
    own.require("name", Some(&wanted.cluster), &own.conf.totem.cluster_name, &help)?;
    own.require_node(wanted.node.as_deref(), wanted.address.map(|it| it.to_string()).as_slice())?;
    let transport = keys(own.conf.text()).into_iter().find(|(path, _)| path == "totem.transport");
    let transport = transport.map_or("knet".into(), |(_, value)| value);
    let help = "'crm corosync set totem.transport' changes it";
    own.require("transport", wanted.transport.as_ref(), &transport, help)?;
    if wanted.schema.is_some() || wanted.file_system.is_some() {
        let cib = session.access.cib()?;
        let schema = cib.attr("validate-with").unwrap_or_default();
        own.require("schema", wanted.schema, schema, "'crm configure schema' changes it")?;
        wanted.file_system.iter().try_for_each(|file_system| file_system.require_in(&cib))?;
    }
    if let Some(address) = wanted.admin_ip {
        admin_ip::require(session, own, address)?;
    }
    own.report_unchanged(session)
}

pub(crate) fn make(path: &Path, mode: u32, content: &[u8]) -> Outcome {
    let wrong = |e: std::io::Error| Failure::from(format!("{}: {e}", path.display()));
    if let Some(dir) = path.parent() {
        std::fs::create_dir_all(dir).map_err(wrong)?;
    }
    let mut file =
        OpenOptions::new().write(true).create_new(true).mode(mode).open(path).map_err(wrong)?;
    file.write_all(content).and_then(|()| file.sync_all()).map_err(wrong)
}

/// Bytes that nobody can guess.
pub(crate) fn random<const N: usize>() -> Result<[u8; N], Failure> {
    let mut bytes = [0; N];
    File::open("/dev/urandom")
        .and_then(|mut f| f.read_exact(&mut bytes))
        .map_err(|e| Failure::from(format!("/dev/urandom: {e}")))?;
    Ok(bytes)
}

/// Makes a new key of a cluster.
pub(crate) fn make_key(path: &Path) -> Outcome {
    make(path, 0o600, &random::<KEY_BYTES>()?)
}

/// Refuses on a machine that has a cluster already.
pub(crate) fn belongs_to_none() -> Outcome {
    refuse_existing(&[
        paths::cluster_conf(),
        paths::authkey(),
        crm_remoted::enrollment::conf_path(),
    ])
}

/// The same, except that the machine may have been given a key.
pub(crate) fn has_no_cluster_conf() -> Outcome {
    refuse_existing(&[paths::cluster_conf(), crm_remoted::enrollment::conf_path()])
}

/// Refuses on a machine whose daemon would start with the configuration of an earlier cluster.
pub(super) fn has_no_state() -> Outcome {
    let old = paths::state().join("cib");
    if !old.exists() {
        return Ok(());
    }
    Err(Message::error(format!("{} has the state of another cluster", old.display()))
        .help(format!("move {} away, or remove what is in it", paths::state().display()))
        .into())
}

/// Writes the key and cluster.conf, and starts the daemon, also at boot.
pub(super) fn start_with(session: &mut Session, key: &[u8], conf: &str) -> Outcome {
    let (config, key_file) = (paths::cluster_conf(), paths::authkey());
    make(&key_file, 0o600, key)?;
    make(&config, 0o644, conf.as_bytes())?;
    session.note(format!("wrote {} and {}", config.display(), key_file.display()));
    if let Err(failure) = daemon::start_here(session) {
        // Otherwise a second attempt would find this machine in a cluster.
        if std::fs::remove_file(&config).and_then(|()| std::fs::remove_file(&key_file)).is_ok() {
            session.note("removed them again, because the daemon did not start");
        }
        return Err(failure);
    }
    daemon::start_at_boot(session);
    Ok(())
}

fn refuse_existing(files: &[std::path::PathBuf]) -> Outcome {
    // `pcs cluster destroy` leaves a dangling link.
    let existing = files.iter().filter(|file| file.exists() || file.is_symlink());
    let existing: Vec<_> = existing.map(|file| file.display().to_string()).collect();
    let Some(first) = existing.first() else { return Ok(()) };
    let state = paths::state().join("cib");
    let state = state.exists().then(|| paths::state().display().to_string());
    let all: Vec<_> = existing.iter().cloned().chain(state).collect();
    Err(Message::error(format!("{first} already exists; nothing was changed"))
        .help(format!(
            "this node belongs to a cluster, or did; if it has left it, move these away first: {}",
            all.join(" ")
        ))
        .into())
}

/// A daemon without a configuration begins with the schema that every release and tool knows, since it may
/// be about to join them. This one is known to be alone.
fn use_newest_schema(session: &mut Session) -> Outcome {
    daemon::wait_idle(session)?;
    let now = Moment::now();
    editor::open(session)?.now.upgrade(now).map_err(|error| Message::error(error.to_string()))?;
    let editor = editor::open(session)?;
    editor.pending = Some(editor.now.clone());
    editor::flush(session)
}

/// `cluster init [name=NAME] [node=NAME] [address=IP] ...`
pub fn init(session: &mut Session, call: &Call<'_>) -> Outcome {
    let wanted = wanted(call)?;
    if let Some(own) = Membership::read()? {
        return repeat(session, &wanted, &own);
    }
    belongs_to_none()?;
    let (host, own) = membership::this_machine()?;
    let node = wanted.node.unwrap_or(host);
    check_name(&node)?;
    let address = wanted.address.or_else(|| options::own_address(None)).ok_or_else(|| {
        Failure::from("this machine has no address that others can reach; specify address=IP")
    })?;
    if !address.is_loopback() && !own.contains(&address) {
        let help = options::own_address(None)
            .map_or("'ip address' lists its addresses".into(), |own| format!("try address={own}"));
        let text = format!("{address} is not an address of this machine; nothing was changed");
        return Err(Message::error(text).help(help).into());
    }
    if let Some(taken) = wanted.admin_ip.filter(|floating| own.contains(floating)) {
        let text = format!("{taken} is an address of this machine; nothing was changed");
        return Err(Message::error(text).help("-A needs an unused address").into());
    }
    let transport = wanted.transport.map(|it| format!("    transport: {it}\n")).unwrap_or_default();
    let text = format!(
        "totem {{\n    version: 2\n    cluster_name: {}\n{transport}}}\n\nnodelist {{\n    node {{\n        \
         ring0_addr: {address}\n        name: {}\n        nodeid: 1\n    }}\n}}\n\nquorum {{\n    \
         provider: corosync_votequorum\n    \
         # Of two nodes one is enough; ignored with more.\n    two_node: 1\n}}\n",
        wanted.cluster, node
    );
    let text = if wanted.file_system.is_some() { text + cluster_fs::CONF } else { text };
    leftovers::clear(session)?;
    start_with(session, &random::<KEY_BYTES>()?, &text)?;
    let has_leftovers = crm_client::neighbours::has_leftover_schemas();
    if wanted.schema.map_or(!has_leftovers, |schema| schema == NEWEST) {
        use_newest_schema(session)?;
    } else if has_leftovers {
        session.note(
            "the cluster uses schema pacemaker-3.9: pcs and crmsh validate against the schemas of Pacemaker 2 in \
             /usr/share/pacemaker. For 4.0, remove the package pacemaker-common, then run 'crm cluster restart' and \
             'crm configure upgrade'",
        );
    }
    if let Some(file_system) = &wanted.file_system {
        file_system.configure(session, &wanted.cluster)?;
    }
    if let Some(address) = wanted.admin_ip {
        admin_ip::configure(session, address)?;
    }
    crate::setup::founding::mark_provisional(session);
    let token = join::make_token()?;
    session.note(format!(
        "{} is the first node of the cluster {}. On each other machine ('crm cluster token' here makes more \
         tokens, each is good once):\n  crm cluster join {address} --token {token}",
        node, wanted.cluster
    ));
    session.note(super::NEXT_STEP);
    membership::report_new(session)
}
