//! The real servers of a stack: their addresses, and the files that they need.

use std::net::{IpAddr, SocketAddr};

use crm_lvs::config::names::{Names, split_port};
use crm_lvs::table::Family;

use crate::request::Request;

/// Replaces the host names in the parameter `real` by addresses, so that no failover depends on name resolution.
/// Returns the addresses of all real servers.
pub fn resolve(request: &mut Request) -> Result<Vec<IpAddr>, String> {
    let family = Family::of(request.parsed("ip")?);
    let names = Names::of_this_host();

    let mut addresses = Vec::new();
    let mut words = Vec::new();
    for word in request.text("real").split_whitespace() {
        let (ip, resolved) = resolve_one(word, family, &names).map_err(|reason| {
            format!("real: {reason}; expected HOST[:PORT][*WEIGHT], separated by blanks")
        })?;
        addresses.push(ip);
        words.push(resolved);
    }

    request.set("real", words.join(" "));
    Ok(addresses)
}

/// The address in `HOST[:PORT][*WEIGHT]`, and the same word with that address.
fn resolve_one(word: &str, family: Family, names: &Names) -> Result<(IpAddr, String), String> {
    let (endpoint, weight) = word.split_at(word.find('*').unwrap_or(word.len()));
    if weight.get(1..).is_some_and(|number| number.parse::<u16>().is_err()) {
        return Err(format!("'{word}' has no valid weight"));
    }

    let (host, port) = split_port(endpoint);
    let ip = match family {
        Family::V4 if !host.contains(':') => names.strict_host(host)?,
        _ => names.host(host, family)?,
    };
    if ip.is_loopback() {
        return Err(format!("{host} is {ip} on this node, so give its address"));
    }

    let endpoint = match port {
        Some(port) => SocketAddr::new(ip, names.port(port)?).to_string(),
        None => ip.to_string(),
    };
    Ok((ip, endpoint + weight))
}

/// The commands for a real server that replies to the clients directly, without NAT.
pub fn direct_reply_commands(id: &str, ip: IpAddr, forward: &str) -> Vec<String> {
    if ip.is_ipv6() {
        return enabled_unit(id, &[format!("ip address replace {ip}/128 dev lo")]);
    }

    let mut settings = vec!["all.arp_ignore=1", "all.arp_announce=2"];
    let mut steps = Vec::new();
    let mut interface = "lo";
    if forward == "ipip" {
        settings.extend(["all.rp_filter=0", "tunl0.rp_filter=0"]);
        steps.extend(["modprobe ipip".into(), "ip link set tunl0 up".into()]);
        interface = "tunl0";
    }

    // The address comes last, because the host would otherwise answer ARP requests for it.
    let file = format!("/etc/sysctl.d/60-{id}-real-server.conf");
    steps.push(format!("sysctl -p {file}"));
    steps.push(format!("ip address replace {ip}/32 dev {interface}"));

    let settings = format!("printf 'net.ipv4.conf.%s\\n' {} > {file}", settings.join(" "));
    [vec![settings], enabled_unit(id, &steps)].concat()
}

/// The commands for a real server behind NAT.
pub fn routing_commands(id: &str, router: IpAddr) -> Vec<String> {
    enabled_unit(id, &[format!("ip route replace default via {router}")])
}

/// The commands that write a systemd unit with these steps, and start it. A unit works with any network manager.
fn enabled_unit(id: &str, steps: &[String]) -> Vec<String> {
    let unit = format!("{id}-real-server.service");

    let mut lines = vec![
        r"printf '%s\n' '[Unit]' Wants=network-online.target After=network-online.target \".into(),
        r"    '[Service]' Type=oneshot RemainAfterExit=yes \".into(),
    ];
    lines.extend(steps.iter().map(|step| format!(r"    'ExecStart={step}' \")));
    lines.push(format!("    '[Install]' WantedBy=multi-user.target > /etc/systemd/system/{unit}"));
    lines.push(format!("systemctl enable --now {unit}"));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_becomes_its_address_and_keeps_its_port_and_weight() {
        let names = Names::given("http 80/tcp", |host| match host {
            "web1" => vec!["fd00::1".parse().unwrap(), "192.0.2.21".parse().unwrap()],
            "own" => vec!["127.0.1.1".parse().unwrap()],
            _ => Vec::new(),
        });
        let resolved = |word, family| resolve_one(word, family, &names).map(|(_, word)| word);

        assert_eq!(resolved("web1:http*3", Family::V4).unwrap(), "192.0.2.21:80*3");
        assert_eq!(resolved("web1:80", Family::V6).unwrap(), "[fd00::1]:80");
        assert_eq!(resolved("fd00::2*2", Family::V6).unwrap(), "fd00::2*2");
        for word in ["web2", "own", "web1*", "web1*x", "192.0.2", "fd00::2"] {
            assert!(resolved(word, Family::V4).is_err(), "{word}");
        }
    }

    #[test]
    fn the_commands_write_a_unit_that_suppresses_arp_before_it_adds_the_address() {
        let root = tempfile::tempdir().unwrap();
        let script = direct_reply_commands("lvs", "192.0.2.100".parse().unwrap(), "gate")
            .join("\n")
            .replace("> /etc/sysctl.d/", "> ")
            .replace("> /etc/systemd/system/", "> ")
            .replace("systemctl", ":");
        let mut shell = std::process::Command::new("sh");
        assert!(shell.args(["-ec", &script]).current_dir(&root).status().unwrap().success());

        let read = |name| std::fs::read_to_string(root.path().join(name)).unwrap();
        assert!(read("60-lvs-real-server.conf").starts_with("net.ipv4.conf.all.arp_ignore=1\n"));
        assert!(read("lvs-real-server.service").contains(
            "ExecStart=sysctl -p /etc/sysctl.d/60-lvs-real-server.conf\n\
             ExecStart=ip address replace 192.0.2.100/32 dev lo\n[Install]\n"
        ));
    }
}
