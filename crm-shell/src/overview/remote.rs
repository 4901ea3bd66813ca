//! Groups remote, guest and bundle nodes, so that the status of hundreds fits on a screen.

use std::collections::BTreeMap;

use crm_client::describe::{FEW, node_list};
use crm_client::overview::{NodeRow, Overview, ResourceRow};

/// Nodes that share one line of the status.
pub(super) struct Group<'a> {
    /// The first node; the others have the same kind, state and route.
    pub first: &'a NodeRow,
    pub names: String,
    pub kind: String,
    /// The member that holds the connection, or the host of a guest.
    pub via: &'a str,
    pub runs: String,
}

fn remote_nodes(overview: &Overview) -> impl Iterator<Item = &NodeRow> {
    overview.nodes.iter().filter(|node| node.remote.is_some())
}

/// Whether there are too many nodes to list each one.
pub(super) fn is_crowded(overview: &Overview) -> bool {
    remote_nodes(overview).count() > FEW
}

/// Whether a resource is a working connection, which the line of its node already shows.
pub(super) fn is_plain_connection(row: &ResourceRow) -> bool {
    row.kind == "ocf:pacemaker:remote"
        && row.state == "Started"
        && !row.trouble
        && row.notes.is_empty()
}

/// One group for each node if they are few. Nodes that cannot run resources come first.
pub(super) fn groups(overview: &Overview) -> Vec<Group<'_>> {
    let is_crowded = is_crowded(overview);
    let mut all: BTreeMap<_, Vec<&NodeRow>> = BTreeMap::new();
    for (position, node) in remote_nodes(overview).enumerate() {
        let Some(remote) = &node.remote else { continue };
        let via = remote.host.as_deref().or(remote.holder.as_deref()).unwrap_or("-");
        let own = (!is_crowded).then_some(position);
        let key = (!node.unclean, node.available, own, remote.kind, &node.state, &node.why, via);
        all.entry(key).or_default().push(node);
    }
    let groups = all.into_iter().map(|((.., kind, _, _, via), nodes)| {
        let runs: Vec<&str> =
            nodes.iter().flat_map(|node| &node.runs).map(String::as_str).collect();
        Group {
            first: nodes[0],
            names: node_list(nodes.iter().map(|node| node.name.as_str()), " "),
            kind: if nodes.len() == 1 { kind.into() } else { format!("{} {kind}", nodes.len()) },
            via,
            runs: match runs.len() {
                0 => "-".into(),
                count if count > FEW => format!("{count} resources"),
                _ => runs.join(" "),
            },
        }
    });
    groups.collect()
}

#[cfg(test)]
mod tests {
    use crm_client::overview::{Seen, overview};

    use crate::overview::{Look, text};

    /// One member that is connected to `count` remote nodes, except r2, whose key is wrong.
    fn status(count: usize) -> String {
        let (mut resources, mut histories, mut states) =
            (String::new(), String::new(), String::new());
        for n in 1..=count {
            let agent = "class='ocf' provider='pacemaker' type='remote'";
            let (rc, reason) = if n == 2 { (1, "the key differs") } else { (0, "") };
            let operation = |id: &str, name: &str, call: u32, rc: u32| {
                format!(
                    "<lrm_rsc_op id='r{n}_{id}_0' operation_key='r{n}_{name}_0' operation='{name}' interval='0' \
                     call-id='{call}' rc-code='{rc}' op-status='0' exit-reason='{reason}' \
                     transition-magic='0:{rc};4:1:0:x' transition-key='4:1:0:x'/>"
                )
            };
            let operations = match rc {
                0 => operation("last", "start", 5, 0),
                _ => operation("last_failure", "start", 5, rc) + &operation("last", "stop", 6, 0),
            };
            resources += &format!("<primitive id='r{n}' {agent}/>");
            histories += &format!("<lrm_resource id='r{n}' {agent}>{operations}</lrm_resource>");
            states += &format!(
                "<node_state id='r{n}' uname='r{n}' remote_node='true' in_ccm='{}'/>",
                rc == 0
            );
        }
        let cib = format!(
            "<cib validate-with='pacemaker-3.9' have-quorum='1'><configuration><crm_config>\
             <cluster_property_set id='o'><nvpair id='f' name='stonith-enabled' value='false'/>\
             </cluster_property_set></crm_config><nodes><node id='1' uname='n1'/></nodes>\
             <resources>{resources}</resources><constraints/></configuration><status>\
             <node_state id='1' uname='n1' in_ccm='true' crmd='online' join='member' expected='member'>\
             <lrm id='1'><lrm_resources>{histories}</lrm_resources></lrm></node_state>{states}</status></cib>"
        );
        let overview = overview(&crm_core::cib::parse(&cib).unwrap(), &Seen::default(), 0);
        let text = text(&overview, Look { fancy: false, width: None });
        text.lines()
            .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ") + "\n")
            .collect()
    }

    #[test]
    fn a_few_remote_nodes_have_a_line_each() {
        let status = status(3);
        for wanted in
            ["r2 is offline: the key differs", "\nr1 remote online n1 -\n", "\nr3 Started n1"]
        {
            assert!(status.contains(wanted), "no {wanted} in:\n{status}");
        }
    }

    #[test]
    fn hundreds_fit_on_a_screen_with_the_exceptions_first() {
        let status = status(200);
        let at =
            |wanted| status.find(wanted).unwrap_or_else(|| panic!("no {wanted} in:\n{status}"));
        assert!(at("\nr2 remote OFFLINE") < at("\nr[1,3-200] 199 remote online n1"));
        assert!(
            at("199 working connections") > at("Resources:") && status.lines().count() < 60,
            "{status}"
        );
    }
}
