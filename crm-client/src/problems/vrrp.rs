//! Problems of VRRP. The agent `ocf:crm:vrrp` names them in the last word of its node attribute `NAME-state`:
//! `deaf=KIND,SUBJECT` or `mismatch=KIND,ROUTER`.

use crm_core::cib::Element;
use crm_core::model::status;
use crm_core::scalar::step::Step;
use crm_serving::routers;

use super::{Assessment, Code, Problem, steps};

pub(super) fn check(it: &Assessment) -> Vec<Problem> {
    let is_online =
        |name: &str| it.cluster.nodes.iter().any(|node| node.online && &*node.name == name);
    of_document(&it.cib, is_online)
}

/// The checks that run a placeholder, which every imported router tracks.
fn placeholders(cib: &Element) -> impl Iterator<Item = &str> {
    let resources = cib.at(&["configuration", "resources"]).into_iter();
    resources
        .flat_map(Element::descendants)
        .filter(|element| {
            element.attr("provider") == Some("crm") && element.attr("type") == Some("check")
        })
        .filter(|check| check.descendants().any(|pair| pair.attr("name") == Some("placeholder")))
        .filter_map(Element::id)
}

fn of_document(cib: &Element, is_online: impl Fn(&str) -> bool) -> Vec<Problem> {
    let routers = routers::by_state_attribute(cib);

    let mut all = Vec::new();
    for state in status::node_states(cib).filter(|_| !routers.is_empty()) {
        let Some(node) = state.name().filter(|name| is_online(name)) else { continue };
        for (name, value) in state.attributes() {
            let Some(id) = routers.get(name) else { continue };
            let why = || state.attribute(&format!("{}-why", name.strip_suffix("-state")?));
            let remedy = || {
                let check = placeholders(cib).find(|check| state.attribute(check) == Some("0"))?;
                let reason = state.attribute(&format!("{check}-why"))?;
                Some(format!("{check} on {node}: {reason}"))
            };
            let faulty = || value.starts_with("FAULT ").then(|| fault(id, node, why(), remedy()));
            let found = problem(id, node, value).or_else(faulty);
            all.extend(found.map(|problem| problem.with_nodes([node])));
        }
    }
    all
}

fn problem(id: &str, node: &str, state: &str) -> Option<Problem> {
    let (class, detail) = state.rsplit(' ').next()?.split_once('=')?;
    let (kind, subject) = detail.split_once(',')?;
    match class {
        "deaf" => Some(deaf(id, node, kind, subject)),
        "mismatch" => Some(mismatch(id, node, kind, subject, state.starts_with("MASTER "))),
        _ => None,
    }
}

fn fault(id: &str, node: &str, why: Option<&str>, remedy: Option<String>) -> Problem {
    let why = why.unwrap_or("FAULT");
    let text = format!("{id} does not take its addresses on {node} ({why})");
    let steps = match remedy {
        Some(remedy) => vec![Step::remark(remedy)],
        None => vec![
            Step::manual(format!("repair what its checks test on {node}")),
            Step::inspect(format!("crm why {id}"), "lists them"),
        ],
    };
    Problem::new(Code::VrrpUnavailable, id, text, steps)
}

fn deaf(id: &str, node: &str, kind: &str, subject: &str) -> Problem {
    let edit =
        |name: &str| steps::edit(id, format!("lets you correct the parameter {name} instead"));
    let (why, steps) = match kind {
        "interface" => (
            format!("it has no interface {subject}"),
            vec![Step::manual("create it"), edit("interface")],
        ),
        "address" => (
            format!("{subject} has no address of its own"),
            vec![Step::manual(format!(
                "give {subject} its address on {node}; the router then recovers by itself"
            ))],
        ),
        "source" => (
            format!("it does not have the source address {subject}"),
            vec![Step::manual(format!("add that address on {node}")), edit("source")],
        ),
        _ => ("its sockets cannot be opened".to_owned(), vec![steps::why(id)]),
    };
    let text = format!(
        "{id} cannot speak VRRP on {node}, which therefore does not take its addresses: {why}"
    );
    Problem::new(Code::VrrpUnavailable, id, text, steps)
}

fn mismatch(id: &str, node: &str, kind: &str, router: &str, is_master: bool) -> Problem {
    let change = |work: String| {
        vec![Step::manual(work), steps::edit(id, format!("changes {id}, if {router} is to stay"))]
    };
    let align = |name: &str| change(format!("give both routers the same {name}"));
    let by_hand = |work: String| vec![Step::manual(work)];
    // With whether that router is known to serve the same addresses.
    let (what, steps, is_rival) = match kind {
        "addresses" => ("has a different list of addresses", align("addresses"), true),
        "password" => ("has a different password", align("password"), true),
        "version" => ("speaks a different version of VRRP", align("version"), true),
        "interval" => ("has a different advertisement interval", align("interval"), true),
        "delivery" => ("differs in the use of unicast and multicast", align("kind of peers"), true),
        "unheard" => (
            "has a lower priority, but does not yield",
            by_hand(format!(
                "let IP protocol 112 from {node} reach {router}, and look for dropped advertisements in its log"
            )),
            true,
        ),
        "local" => (
            "also runs on that node, with the same router ID",
            by_hand(format!(
                "stop and disable it on {node}: it may remove the cluster's addresses"
            )),
            false,
        ),
        "router-id" => (
            "uses the same router ID for other addresses, and is ignored",
            change("give one of the groups another router ID".into()),
            false,
        ),
        "ttl" => (
            "sends advertisements that arrive with a TTL below 255, and is ignored",
            by_hand(format!("connect {router} to the same network, or use unicast peers on both")),
            false,
        ),
        _ => (
            "sends advertisements that are not valid, and is ignored",
            by_hand(format!("check the VRRP settings of {router}")),
            false,
        ),
    };
    let (code, consequence) = match (is_rival, is_master) {
        (true, true) => (Code::VrrpTwoMasters, format!("; it and {node} both have the addresses")),
        (true, false) => {
            (Code::VrrpMismatch, format!("; {node} does not take over while it is master"))
        }
        (false, _) => (Code::VrrpMismatch, String::new()),
    };
    let text = format!("{id} on {node}: the VRRP router {router} {what}{consequence}");
    Problem::new(code, id, text, steps)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn codes(attribute: &str, value: &str, is_online: bool) -> Vec<Code> {
        let text = format!(
            "<cib><configuration><resources><clone id='c'><primitive id='v' class='ocf' provider='crm' type='vrrp'>\
             <instance_attributes><nvpair name='attribute' value='V'/></instance_attributes></primitive></clone>\
             </resources></configuration><status><node_state uname='n1'><transient_attributes><instance_attributes>\
             <nvpair name='{attribute}' value='{value}'/></instance_attributes></transient_attributes></node_state>\
             </status></cib>"
        );
        let all = of_document(&crm_core::cib::parse(&text).unwrap(), |_| is_online);
        all.iter().map(|problem| problem.code).collect()
    }

    #[test]
    fn the_published_state_names_the_problem() {
        for (value, wanted) in [
            ("MASTER 100 10.0.0.1", None),
            ("FAULT 100 10.0.0.1", Some(Code::VrrpUnavailable)),
            ("FAULT 100 deaf=address,eth0", Some(Code::VrrpUnavailable)),
            ("BACKUP 100 10.0.0.1 mismatch=password,10.0.0.2", Some(Code::VrrpMismatch)),
            ("MASTER 100 10.0.0.1 mismatch=password,10.0.0.2", Some(Code::VrrpTwoMasters)),
            ("MASTER 100 10.0.0.1 mismatch=router-id,10.0.0.2", Some(Code::VrrpMismatch)),
        ] {
            assert_eq!(codes("V-state", value, true), Vec::from_iter(wanted), "{value}");
            assert_eq!(codes("V-state", value, false), []);
            assert_eq!(codes("other-state", value, true), []);
        }
    }
}
