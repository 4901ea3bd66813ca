//! `lvs-realserver`: the address of a virtual service on a real server behind direct routing.
//!
//! The address is on the loopback interface, so that its packets are taken, and must not be answered for
//! by ARP: that is the director's. So the kernel is told first, and the address comes after; at the end it
//! is the other way round.

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io::{Read as _, Seek as _, Write as _};
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use nix::fcntl::{Flock, FlockArg};

use crate::declare::{Action, Agent, Code, Context, Failure, Outcome, Parameter};
use crate::ipaddr2::netlink::{self, Netlink, Plan};

/// The number of the loopback interface in every network.
const LOOPBACK: u32 = 1;
const SWITCHES: &str = "/proc/sys/net/ipv4/conf";
/// Answer only for addresses of the interface that is asked, and never name another one's as the sender.
const WANTED: [(&str, &str); 4] = [
    ("all/arp_ignore", "1"),
    ("all/arp_announce", "2"),
    ("lo/arp_ignore", "1"),
    ("lo/arp_announce", "2"),
];

/// The declaration.
pub const AGENT: Agent = Agent {
    name: "lvs-realserver",
    stands_in_for: &[],
    short: "The address of a virtual service on a real server",
    long: "For direct routing (gate): puts the address on the loopback interface of the real server, where \
           ARP does not answer for it. Run it as a clone on all real servers. Where a director has the \
           address on another interface (IPaddr2 with lvs_support=true) that is left alone.",
    parameters: &[Parameter {
        name: "ip",
        required: true,
        short: "Addresses",
        long: "Those of the virtual services, IPv4 or IPv6, separated by blanks.",
        ..Parameter::OPTIONAL
    }],
    actions: &[Action::once("start", 20), Action::once("stop", 20), Action::monitor(20, 10)],
    run,
};

fn run(context: &Context, action: &str) -> Outcome {
    let addresses = addresses(context.text("ip").unwrap_or_default())?;
    let holders = Holders { file: place(context), switches: SWITCHES.into() };
    match action {
        "start" => start(context, &holders, &addresses),
        "stop" => stop(context, &holders, &addresses),
        "monitor" => monitor(&holders, &addresses),
        _ => Ok(Code::Ok),
    }
}

fn addresses(text: &str) -> Result<BTreeSet<IpAddr>, Failure> {
    let all = text.split_whitespace().map(|word| {
        let ip = word.parse().ok().filter(|ip| netlink::is_usable(*ip));
        let why = || format!("\"ip\" names \"{word}\", which is not an address of a service");
        ip.ok_or_else(|| Failure::new(Code::NotConfigured, why()))
    });
    all.collect()
}

fn place(context: &Context) -> PathBuf {
    let directory = context.variable("HA_RSCTMP").unwrap_or("/run/resource-agents");
    Path::new(directory).join("lvs-realserver.switches")
}

fn doing<T>(result: std::io::Result<T>, what: &str) -> Result<T, Failure> {
    result.map_err(|error| {
        let denied = error.kind() == std::io::ErrorKind::PermissionDenied;
        let code = if denied { Code::Permission } else { Code::Error };
        Failure::new(code, format!("{what}: {error}"))
    })
}

fn start(context: &Context, holders: &Holders, addresses: &BTreeSet<IpAddr>) -> Outcome {
    doing(holders.take(context.instance()), "setting arp_ignore and arp_announce")?;
    let mut netlink = doing(Netlink::open(), "no access to netlink")?;
    for ip in addresses {
        if !doing(there(&mut netlink, *ip), "listing addresses")?.is_empty() {
            continue;
        }
        let link = doing(netlink.link_by_index(LOOPBACK), "looking up lo")?;
        let link =
            link.ok_or_else(|| Failure::new(Code::Error, "there is no loopback interface"))?;
        let plan = Plan::on_loopback(*ip, link);
        doing(netlink.add_address(&plan, (true, false)), &format!("adding {ip} to lo"))?;
    }
    Ok(Code::Ok)
}

/// The interfaces that have an address.
fn there(netlink: &mut Netlink, ip: IpAddr) -> std::io::Result<Vec<netlink::Address>> {
    let all = netlink.addresses(ip)?;
    Ok(all.into_iter().filter(|address| address.ip == ip).collect())
}

fn stop(context: &Context, holders: &Holders, addresses: &BTreeSet<IpAddr>) -> Outcome {
    let mut netlink = doing(Netlink::open(), "no access to netlink")?;
    for ip in addresses {
        let whole = if ip.is_ipv4() { 32 } else { 128 };
        let all = doing(there(&mut netlink, *ip), "listing addresses")?;
        for address in all.iter().filter(|a| a.index == LOOPBACK && a.prefix == whole) {
            doing(netlink.delete_address(address), &format!("taking {ip} from lo"))?;
        }
        let left = doing(there(&mut netlink, *ip), "listing addresses")?;
        if left.iter().any(|a| a.index == LOOPBACK && a.prefix == whole) {
            return Err(Failure::new(
                Code::Error,
                format!("{ip} is still on lo after its removal"),
            ));
        }
    }
    doing(holders.give_back(context.instance()), "restoring arp_ignore and arp_announce")?;
    Ok(Code::Ok)
}

fn monitor(holders: &Holders, addresses: &BTreeSet<IpAddr>) -> Outcome {
    let mut netlink = doing(Netlink::open(), "no access to netlink")?;
    let mut missing = Vec::new();
    for ip in addresses {
        if doing(there(&mut netlink, *ip), "listing addresses")?.is_empty() {
            missing.push(ip.to_string());
        }
    }
    if missing.len() == addresses.len() {
        return Ok(Code::NotRunning);
    }
    if !missing.is_empty() {
        return Err(Failure::new(Code::Error, format!("{} is missing", missing.join(", "))));
    }
    // Without them every client may find this host instead of the director.
    match holders.wrong() {
        Some(switch) if !holders.is_free() => {
            let why = format!("{switch} was changed: this host may answer for the address by ARP");
            Err(Failure::new(Code::Error, why))
        }
        // The address is there, but nobody started this resource: a director has it.
        Some(_) => Ok(Code::NotRunning),
        None => Ok(Code::Ok),
    }
}

/// The kernel's switches, what they were before, and the resources that need them.
struct Holders {
    file: PathBuf,
    switches: PathBuf,
}

impl Holders {
    fn read(&self, switch: &str) -> std::io::Result<String> {
        Ok(fs::read_to_string(self.switches.join(switch))?.trim().to_owned())
    }

    /// The first switch that is not as it must be. A stronger value is as good.
    fn wrong(&self) -> Option<String> {
        let number = |text: &str| text.parse::<u32>().unwrap_or(0);
        let wrong = |(switch, wanted): &&(&str, &str)| {
            self.read(switch).map_or(0, |now| number(&now)) < number(wanted)
        };
        WANTED
            .iter()
            .find(wrong)
            .map(|(switch, _)| self.switches.join(switch).display().to_string())
    }

    /// Nobody needs the switches. The note stays, empty: others may wait for its lock.
    fn is_free(&self) -> bool {
        fs::metadata(&self.file).map_or(true, |metadata| metadata.len() == 0)
    }

    /// The note, which nobody else changes meanwhile: its lines are `was SWITCH VALUE` and `for RESOURCE`.
    fn note(&self) -> std::io::Result<(Flock<File>, Vec<String>)> {
        if let Some(directory) = self.file.parent() {
            fs::create_dir_all(directory)?;
        }
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&self.file)?;
        let mut file = Flock::lock(file, FlockArg::LockExclusive).map_err(|(_, errno)| errno)?;
        let mut text = String::new();
        file.read_to_string(&mut text)?;
        Ok((file, text.lines().map(str::to_owned).collect()))
    }

    fn take(&self, resource: &str) -> std::io::Result<()> {
        let (mut file, mut lines) = self.note()?;
        if lines.is_empty() {
            for (switch, _) in WANTED {
                lines.push(format!("was {switch} {}", self.read(switch)?));
            }
        }
        let own = format!("for {resource}");
        if !lines.contains(&own) {
            lines.push(own);
        }
        write(&mut file, &lines)?;
        for (switch, value) in WANTED {
            if self.read(switch)?.parse::<u32>().unwrap_or(0) < value.parse().unwrap_or(0) {
                fs::write(self.switches.join(switch), value)?;
            }
        }
        Ok(())
    }

    fn give_back(&self, resource: &str) -> std::io::Result<()> {
        if self.is_free() {
            return Ok(());
        }
        let (mut file, mut lines) = self.note()?;
        lines.retain(|line| *line != format!("for {resource}"));
        if lines.iter().any(|line| line.starts_with("for ")) {
            return write(&mut file, &lines);
        }
        // The last one out. In the reverse order, as everything here.
        for line in lines.iter().rev() {
            let words: Vec<&str> = line.split(' ').collect();
            if let ["was", switch, value] = words[..]
                && WANTED.iter().any(|(known, _)| *known == switch)
            {
                fs::write(self.switches.join(switch), value)?;
            }
        }
        write(&mut file, &[])
    }
}

fn write(file: &mut File, lines: &[String]) -> std::io::Result<()> {
    file.rewind()?;
    file.set_len(0)?;
    file.write_all(lines.iter().map(|line| format!("{line}\n")).collect::<String>().as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn switches_go_back_when_the_last_resource_ends() {
        let place = tempfile::tempdir().unwrap();
        let switches = place.path().join("conf");
        let before = [("all", "0", "1"), ("lo", "0", "0")];
        for (nic, ignore, announce) in before {
            fs::create_dir_all(switches.join(nic)).unwrap();
            fs::write(switches.join(nic).join("arp_ignore"), ignore).unwrap();
            fs::write(switches.join(nic).join("arp_announce"), format!("{announce}\n")).unwrap();
        }
        let holders = Holders { file: place.path().join("note"), switches };
        let all = || WANTED.map(|(switch, _)| holders.read(switch).unwrap());
        assert!(holders.wrong().unwrap().ends_with("all/arp_ignore"));
        holders.take("a").unwrap();
        holders.take("b").unwrap();
        holders.take("b").unwrap();
        assert_eq!((all(), holders.wrong()), (["1", "2", "1", "2"].map(str::to_owned), None));
        holders.give_back("a").unwrap();
        holders.give_back("a").unwrap();
        assert_eq!(holders.wrong(), None);
        holders.give_back("b").unwrap();
        assert_eq!((all(), holders.is_free()), (["0", "1", "0", "0"].map(str::to_owned), true));
    }

    #[test]
    fn only_addresses_of_services_are_taken() {
        assert_eq!(addresses("10.0.0.1 fd00::1").unwrap().len(), 2);
        for wrong in ["10.0.0", "10.0.0.1/24", "0.0.0.0"] {
            assert_eq!(addresses(wrong).unwrap_err().code, Code::NotConfigured);
        }
    }
}
