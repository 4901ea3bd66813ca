//! `cluster geo-init`, `geo-join` and `geo-init-arbitrator`: clusters at several sites that share tickets.
//!
//! Who has a ticket is agreed on by booth, a daemon of its own that runs once at each site, as a resource, and on an
//! arbitrator. It grants and revokes tickets with `crm_ticket`. These commands write its configuration and key, bring
//! them to all nodes, and make its resources.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;
use std::process::{Command as Process, Stdio};

use crm_api::proto::FileGift;
use crm_language::message::Message;

use crate::change::change;
use crate::levels::configure::load;
use crate::session::{Call, Failure, Outcome, Session};
use crate::setup::init;
use crate::usage::{self, Given};

const CONF: &str = "/etc/booth/booth.conf";
const KEY: &str = "/etc/booth/authkey";
const DAEMONS: [&str; 2] = ["/usr/sbin/boothd", "/usr/bin/boothd"];
/// The unit that runs booth with [`CONF`].
const ARBITRATOR: &str = "booth-arbitrator.service";
/// Most that booth takes as a key.
const KEY_BYTES: usize = 64;
/// Seconds after which a site that does not answer has lost its tickets.
const EXPIRE: u32 = 600;
/// Seconds that a site which lost a ticket gets to stop or fence before another site may acquire it.
const ACQUIRE_AFTER: u32 = 60;
/// booth stores a ticket name in 64 bytes, with a terminating null.
const MAX_TICKET_NAME: usize = 63;

/// What the three commands are called with.
#[derive(Default)]
struct Wanted {
    /// The name of each cluster and the address that booth has there.
    clusters: BTreeMap<String, IpAddr>,
    tickets: Vec<String>,
    arbitrator: Option<IpAddr>,
    acquire_after: Option<u32>,
    /// A machine that has booth's configuration already.
    from: Option<String>,
}

/// Words in one argument.
fn several(text: &str) -> impl Iterator<Item = &str> {
    text.split([' ', ',', ';']).filter(|word| !word.is_empty())
}

fn is_ticket_name(name: &str) -> bool {
    name.len() <= MAX_TICKET_NAME
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "-/".contains(c))
}

/// As in crmsh, each of these commands accepts the options of all.
pub const OPTIONS: &str = "[-s|--clusters <sites>] [-t|--tickets <names>] [-a|--arbitrator <ip>] \
    [-c|--cluster-node <host>] [--acquire-after <seconds>]";

fn address(text: &str) -> Result<IpAddr, String> {
    text.parse().map_err(|_| format!("'{text}' is not an IP address"))
}

fn ticket(name: &str) -> Result<String, String> {
    if is_ticket_name(name) {
        return Ok(name.to_string());
    }
    Err(format!(
        "booth does not accept the ticket name '{name}': use at most {MAX_TICKET_NAME} letters, digits, '-' and '/'"
    ))
}

fn wanted(call: &Call<'_>) -> Result<Wanted, Failure> {
    let given = Given::read(call)?;
    if !given.operands.is_empty() {
        return Err(call.usage());
    }

    let mut wanted = Wanted {
        arbitrator: given.last("--arbitrator", address)?,
        acquire_after: given.last("--acquire-after", usage::seconds)?,
        from: given.value("--cluster-node").map(String::from),
        ..Wanted::default()
    };
    for sites in given.values("--clusters") {
        for site in several(sites.text) {
            let (name, ip) = site.split_once('=').ok_or_else(|| call.usage())?;
            let ip = address(ip).map_err(|text| given.error_at(sites, text))?;
            wanted.clusters.insert(name.to_string(), ip);
        }
    }
    for names in given.values("--tickets") {
        for name in several(names.text) {
            wanted.tickets.push(ticket(name).map_err(|text| given.error_at(names, text))?);
        }
    }
    Ok(wanted)
}

/// booth's configuration for these sites.
fn conf(wanted: &Wanted) -> String {
    let mut text = format!(
        "# The same file belongs to every node of every site, and to the arbitrator.\n\
         transport = UDP\nport = 9929\nauthfile = {KEY}\n"
    );
    for address in wanted.clusters.values() {
        text += &format!("site = {address}\n");
    }
    if let Some(address) = wanted.arbitrator {
        text += &format!("arbitrator = {address}\n");
    }
    let delay = wanted.acquire_after.unwrap_or(ACQUIRE_AFTER);
    for ticket in &wanted.tickets {
        text +=
            &format!("ticket = \"{ticket}\"\n    expire = {EXPIRE}\n    acquire-after = {delay}\n");
    }
    text
}

/// The resources that run booth at a site, at the address of the site.
fn resources(clusters: &BTreeMap<String, IpAddr>) -> String {
    let address = |(name, ip): (&String, &IpAddr)| {
        format!("params rule '#cluster-name' eq '{name}' ip={ip} ")
    };
    format!(
        "primitive booth-ip ocf:heartbeat:IPaddr2 {}op monitor interval=10s\n\
         primitive booth-site ocf:pacemaker:booth-site params config=booth op monitor interval=10s \
         meta resource-stickiness=INFINITY\n\
         group g-booth booth-ip booth-site meta target-role=Stopped\n",
        clusters.iter().map(address).collect::<String>()
    )
}

/// Refuses where booth is not installed, before anything is changed.
fn is_installed(session: &mut Session, needs_agent: bool) -> Outcome {
    let daemon = DAEMONS.iter().any(|file| Path::new(file).exists());
    let mut agent = || session.agents.metadata("ocf", Some("pacemaker"), "booth-site").is_some();
    if daemon && (!needs_agent || agent()) {
        return Ok(());
    }
    Err(Message::error("booth, which decides who has a ticket, is not installed here")
        .help(
            "install the packages booth and booth-pacemaker on every node (Debian; elsewhere booth and \
             booth-site), and booth on the arbitrator",
        )
        .into())
}

/// Asks before booth's files are replaced.
fn may_write(session: &mut Session) -> Outcome {
    let taken = [CONF, KEY].into_iter().find(|file| Path::new(file).exists());
    match taken {
        Some(file) if !session.ask(&format!("{file} exists. Replace it")) => {
            Err(Message::error(format!("{file} exists already; nothing was changed"))
                .help("-F or -y replaces it")
                .into())
        }
        _ => Ok(()),
    }
}

fn write(conf: &[u8], key: &[u8]) -> Outcome {
    for (file, mode, content) in [(CONF, 0o644, conf), (KEY, 0o600, key)] {
        if Path::new(file).exists() {
            std::fs::remove_file(file).map_err(|e| Failure::from(format!("{file}: {e}")))?;
        }
        init::make(Path::new(file), mode, content)?;
    }
    Ok(())
}

/// Brings the files to the other nodes of this cluster, and makes the resources.
fn set_up(session: &mut Session, clusters: &BTreeMap<String, IpAddr>) -> Outcome {
    for (file, mode) in [(CONF, 0o644), (KEY, 0o600)] {
        let content = std::fs::read(file).map_err(|e| Failure::from(format!("{file}: {e}")))?;
        let gift = FileGift { path: file.into(), content: content.into(), mode, nodes: Vec::new() };
        for answer in session.access.give_file(&gift)? {
            if !answer.trouble.is_empty() {
                session.warn(format!("{} has no {file}: {}", answer.node, answer.trouble));
            }
        }
    }
    let text = resources(clusters);
    change(session, |session| load::load_text(session, "booth", text, false))?;
    session.note(
        "g-booth runs booth at this site; 'crm resource start g-booth' starts it when all sites and the arbitrator \
         have their configuration",
    );
    Ok(())
}

/// The name of this cluster must be one of those that were named: its address hangs on it.
fn is_named(session: &mut Session, wanted: &Wanted, call: &Call<'_>) -> Outcome {
    let own = session.access.state(None)?.cluster_name;
    if wanted.clusters.contains_key(&own) {
        return Ok(());
    }
    let named: Vec<&str> = wanted.clusters.keys().map(String::as_str).collect();
    let text = format!("this cluster is called {own}, and not {}", named.join(" or "));
    Err(Message::error(text)
        .at(call.place(0))
        .help("'crm cluster rename' gives it another name")
        .into())
}

/// `cluster geo-init --clusters "NAME=IP NAME=IP" [--tickets "NAME ..."] [--arbitrator IP]`
pub fn init(session: &mut Session, call: &Call<'_>) -> Outcome {
    let wanted = wanted(call)?;
    if wanted.clusters.len() < 2 || wanted.from.is_some() {
        return Err(call.usage());
    }
    is_named(session, &wanted, call)?;
    is_installed(session, true)?;
    may_write(session)?;
    write(conf(&wanted).as_bytes(), &init::random::<KEY_BYTES>()?)?;
    if !wanted.tickets.is_empty() {
        session.note(format!(
            "a site that loses a ticket has {} s to stop or fence before another site takes over; 'acquire-after' in \
             {CONF} must be longer than the longest stop",
            wanted.acquire_after.unwrap_or(ACQUIRE_AFTER)
        ));
    }
    if wanted.arbitrator.is_none() && wanted.clusters.len() % 2 == 0 {
        session.warn(
            "without an arbitrator no site can get a ticket while another one is offline: granting needs a majority",
        );
    }
    set_up(session, &wanted.clusters)
}

/// `cluster geo-join --clusters "NAME=IP NAME=IP" [--cluster-node HOST]`
pub fn join(session: &mut Session, call: &Call<'_>) -> Outcome {
    let wanted = wanted(call)?;
    if wanted.clusters.len() < 2 || wanted.acquire_after.is_some() {
        return Err(call.usage());
    }
    is_named(session, &wanted, call)?;
    is_installed(session, true)?;
    fetch(session, wanted.from.as_deref())?;
    set_up(session, &wanted.clusters)
}

/// `cluster geo-init-arbitrator [--cluster-node HOST]`
pub fn arbitrator(session: &mut Session, call: &Call<'_>) -> Outcome {
    let wanted = wanted(call)?;
    is_installed(session, false)?;
    fetch(session, wanted.from.as_deref())?;
    if Path::new("/run/systemd/system").is_dir() {
        // Debian's template cannot be enabled: it has an alias without an instance.
        let has_own_unit = crm_lrm::systemd::is_installed(ARBITRATOR);
        let unit = if has_own_unit { ARBITRATOR } else { "booth@booth.service" };
        systemctl(&["enable", "--now", unit])?;
        return systemctl(&["is-active", "--quiet", unit]).map_err(|_| {
            let text = format!("{unit} is enabled, but is not running");
            Message::error(text).help(format!("'journalctl -u {unit}' shows why")).into()
        });
    }
    session.note("there is no systemd here: have your init system run 'boothd daemon -c booth'");
    Ok(())
}

fn systemctl(words: &[&str]) -> Outcome {
    match Process::new("systemctl").args(words).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("systemctl {}: {status}", words.join(" ")).into()),
        Err(error) => Err(format!("systemctl: {error}").into()),
    }
}

/// Takes booth's files from another machine by ssh; without one, those that were copied here count.
fn fetch(session: &mut Session, from: Option<&str>) -> Outcome {
    let Some(host) = from else {
        if [CONF, KEY].into_iter().all(|file| Path::new(file).exists()) {
            return Ok(());
        }
        let text = format!("there is no {CONF} with {KEY} here");
        return Err(Message::error(text)
            .help("copy both from a node of the first site, or name one with --cluster-node: ssh fetches them")
            .into());
    };
    may_write(session)?;
    // One connection, so that a password is asked for once. The text of the configuration has no zero byte.
    let script = format!("cat {CONF} && printf '\\0' && cat {KEY}");
    let host = if host.contains('@') { host.to_string() } else { format!("root@{host}") };
    let output = Process::new("ssh")
        .args(["--", &host, &script])
        .stderr(Stdio::inherit())
        .output()
        .map_err(|e| Failure::from(format!("ssh: {e}")))?;
    let end = output.stdout.iter().position(|byte| *byte == 0);
    let Some(end) = end.filter(|_| output.status.success()) else {
        return Err(Message::error(format!("{host} has not given its configuration of booth"))
            .help(format!("copy {CONF} and {KEY} here by hand, and leave --cluster-node out"))
            .into());
    };
    write(&output.stdout[..end], &output.stdout[end + 1..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_site_and_the_arbitrator_have_a_line_and_each_ticket_its_time() {
        let clusters = [("north", [10, 0, 0, 9]), ("south", [10, 1, 0, 9])];
        let wanted = Wanted {
            clusters: clusters.map(|(name, ip)| (name.to_string(), IpAddr::from(ip))).into(),
            tickets: vec!["shop".into()],
            arbitrator: Some(IpAddr::from([10, 2, 0, 9])),
            acquire_after: None,
            from: None,
        };
        let text = conf(&wanted);
        for line in
            ["site = 10.0.0.9", "site = 10.1.0.9", "arbitrator = 10.2.0.9", "ticket = \"shop\""]
        {
            assert!(text.lines().any(|l| l == line), "no '{line}' in {text}");
        }
        assert!(text.ends_with("    acquire-after = 60\n"), "{text}");
        assert!(
            is_ticket_name("shop-eu/1") && !is_ticket_name("shop_eu") && !is_ticket_name("a\"b")
        );
        assert!(resources(&wanted.clusters).contains("eq 'south' ip=10.1.0.9"));
    }

    #[test]
    fn several_words_may_have_any_separator() {
        assert_eq!(several("a=1, b=2;c=3 ").collect::<Vec<_>>(), ["a=1", "b=2", "c=3"]);
    }
}
