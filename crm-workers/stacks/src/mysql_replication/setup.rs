//! The setup of replicated MariaDB: examines the nodes, and returns the plan and the cluster configuration.
//!
//! The *source* is the node whose database is served. Every other node gets a copy of it, even if all servers are new:
//! GTIDs show nothing that is older than the binary log, such as an account that only one server has.

use std::collections::BTreeSet;

use crm_api::task::Task;
use crm_api::task::database::{Account, DatabaseFacts, DatabaseTask, Replica};
use crm_api::task::host::HostFacts;
use crm_client::dialog::Dialog;
use crm_client::failure::{Failure, Outcome, advise};
use crm_client::resources::places::Places;
use crm_language::wizard::Expanded;
use resource_agents::mysql::options::Options;
use resource_agents::mysql::places::{self, Content};
use resource_agents::mysql::{PROPERTY_SET, settings};

use super::reseed::{self, Consent};
use crate::mysql_drbd::setup::{require_fencing, require_no_server};
use crate::plan::{Plan, Sequel};
use crate::request::{Request, require_available};
use crate::{account, address, dispatch, wait};

/// The account that the wizard's statements name.
const USER: &str = "crm_replication";
const DEFAULT_PORT: u16 = 3306;
/// With these, a primary that has crashed can return as a replica without a reseed.
const RETURN_AFTER_CRASH: [(&str, &str); 2] =
    [("log_slave_updates", "1"), ("gtid_strict_mode", "1")];

/// The facts about one node of the stack.
#[derive(Default)]
struct Node {
    name: String,
    host: HostFacts,
    database: DatabaseFacts,
}

impl Node {
    fn options(&self) -> Options {
        Options(self.database.server.configured.clone())
    }
}

/// Returns the steps that prepare the nodes, and the configuration to commit afterwards.
pub fn plan(dialog: &mut dyn Dialog, mut request: Request) -> Result<(Plan, Expanded), Failure> {
    let names = request.nodes("nodes")?;
    let assessment = wait::assess(dialog)?;
    require_available(&assessment, &names)?;
    require_fencing(&assessment)?;
    require_no_server(&assessment)?;

    dialog.note(format!("checking {}", names.join(", ")));
    let inspection = DatabaseTask::InspectReplica(request.text("config").into(), names.clone());
    let databases = dispatch::run_on_all(dialog, &names, Task::Database(inspection))?;
    let hosts = dispatch::run_on_all(dialog, &names, Plan::inspection(true))?;
    let facts = names.iter().cloned().zip(hosts).zip(databases);
    let nodes = Vec::from_iter(facts.map(|((name, host), database)| Node { name, host, database }));

    let (plan, expanded) = decide(&mut request, &nodes, account::generate(USER)?)?;
    address::require_unused(dialog, &request, (&nodes[0].name, &nodes[0].host), DEFAULT_PORT)?;
    Ok((plan, expanded))
}

/// Derives the plan without any I/O. There must be at least two nodes.
fn decide(
    request: &mut Request,
    nodes: &[Node],
    account: Account,
) -> Result<(Plan, Expanded), Failure> {
    let source = choose_source(request, nodes)?;
    for node in nodes {
        address::interface(request, &node.name, &node.host)?;
        check_server(node, source)?;
    }
    adopt_options(request, source)?;

    let mut plan = Plan::default();
    let hosts = Vec::from_iter(nodes.iter().map(|node| (&*node.name, &node.host)));
    plan.take_over_units(&hosts);
    for (node, server_id) in nodes.iter().zip(server_ids(nodes)) {
        let options = options_for(node, server_id, &mut plan.remarks)?;
        let config = request.text("config").into();
        let replica = Replica { config, options, account: account.clone() };
        plan.add(&node.name, Task::Database(DatabaseTask::PrepareReplica(replica)));
    }

    let others = Vec::from_iter(nodes.iter().filter(|node| node.name != source.name));
    plan.remarks.extend(remarks(request, source, &others));

    let server = request.text("id").to_owned();
    let replicas = Vec::from_iter(others.iter().map(|node| node.name.clone()));
    let mut expanded = request.expand()?;
    expanded.configuration += &clone_and_constraints(request, &source.name, &replicas);

    plan.secret = Some((server.clone(), "replication_passwd", account));
    plan.sequel = Some(Sequel::FirstCopy { server, replicas });
    Ok((plan, expanded))
}

fn choose_source<'a>(request: &Request, nodes: &'a [Node]) -> Result<&'a Node, String> {
    if let Some(name) = request.get("from") {
        let node = nodes.iter().find(|node| node.name == name);
        return node.ok_or_else(|| format!("from: {name} is not a node of this stack"));
    }

    let populated =
        Vec::from_iter(nodes.iter().filter(|node| !node.database.local_schemas.is_empty()));
    match populated[..] {
        [] => Ok(&nodes[0]),
        [only] => Ok(only),
        _ => {
            let describe = |node: &&Node| {
                format!("{} ({})", node.name, node.database.local_schemas.join(", "))
            };
            let list = Vec::from_iter(populated.iter().map(describe)).join(" and ");
            Err(format!("{list} have databases; choose the one to serve with from=NODE"))
        }
    }
}

/// Checks that a node has a database, and can use a copy of the source's with the same parameters of the resource.
fn check_server(node: &Node, source: &Node) -> Result<(), String> {
    let Node { name, database, .. } = node;
    if database.local_bytes.is_none() {
        let directory = &database.server.directory;
        return Err(format!(
            "{name} has no database in {directory}; run 'mariadb-install-db --user=mysql' there"
        ));
    }
    if let Some(file) = &database.server.external_table {
        return Err(format!(
            "{name}: {file} is a table outside the data directory, which cannot be copied"
        ));
    }

    let shared = |node: &Node| {
        let options = node.options().only(["datadir", "socket", "port"].iter());
        format!("version {} {}", node.database.series, options.0).trim_end().to_owned()
    };
    if shared(node) != shared(source) {
        return Err(format!(
            "the server has {} on {name}, but {} on {}; make them equal",
            shared(node),
            shared(source),
            source.name
        ));
    }
    Ok(())
}

/// Takes the parameters from the server's configuration. Local clients and the distribution's scripts read it too.
fn adopt_options(request: &mut Request, source: &Node) -> Result<(), String> {
    let options = source.options();
    let data = source.database.server.directory.as_str();

    for (name, value) in [
        ("datadir", Some(data)),
        ("socket", options.path("socket")),
        ("port", options.path("port")),
    ] {
        if request.given(name).is_some_and(|given| Some(given) != value) {
            return Err(format!(
                "{name}: set it in the server's configuration on all nodes instead"
            ));
        }
        if let Some(value) = value {
            request.set(name, value);
        }
    }
    Ok(())
}

/// The servers keep their IDs if each has its own. Replicas outside the cluster may know them.
fn server_ids(nodes: &[Node]) -> Vec<String> {
    let configured = |node: &Node| node.options().path("server-id").map(str::to_owned);
    let ids = Vec::from_iter(nodes.iter().filter_map(configured));

    if BTreeSet::from_iter(&ids).len() == nodes.len() {
        return ids;
    }
    (1..=nodes.len()).map(|number| number.to_string()).collect()
}

/// The content of a node's option file: the safe value of every setting that its server has, and its ID.
fn options_for(
    node: &Node,
    server_id: String,
    remarks: &mut Vec<String>,
) -> Result<Vec<(String, String)>, String> {
    let configured = node.options();
    let defaults = Options(node.database.server.defaults.clone());
    let data = places::data_directory(&configured);

    // A reseed replaces only the data directory, so the binary log has to be there.
    let logs =
        places::all(&configured).into_iter().filter(|place| place.content == Content::BinaryLog);
    let outer_logs = Vec::from_iter(logs.filter(|place| place.directory != data));
    for place in &outer_logs {
        remarks.push(format!(
            "{place} of {} is overridden: the binary log begins anew in {}. Adjust what reads it.",
            node.name,
            data.display()
        ));
    }
    let kept_log = configured.path("log-bin").filter(|_| outer_logs.is_empty());

    let mut options = vec![("server_id".to_owned(), server_id)];
    for setting in
        settings::ALL.iter().filter(|setting| defaults.value(&setting.option_name()).is_some())
    {
        let value = kept_log.filter(|_| setting.name == "log_bin").unwrap_or(setting.safe);
        options.push((setting.name.into(), value.into()));
    }
    if configured.path("log-bin-index").is_some() {
        let kept_index = configured.path("log-bin-index").filter(|_| outer_logs.is_empty());
        options.push(("log_bin_index".into(), kept_index.unwrap_or("binlog.index").into()));
    }
    options.extend(RETURN_AFTER_CRASH.map(|(name, value)| (name.into(), value.into())));

    let arguments =
        String::from_iter(options.iter().map(|(name, value)| format!("--{name}={value} ")));
    if let Some(place) = places::misplaced(&node.options().then(&arguments)) {
        return Err(format!(
            "{}: the server's option {place} is outside the data directory, so a replica could not be reseeded. Stop the server, move those files there, and remove the option",
            node.name
        ));
    }
    Ok(options)
}

fn remarks(request: &Request, source: &Node, others: &[&Node]) -> Vec<String> {
    let mut remarks = vec![format!(
        "The cluster then serves the database of {} at {}. Its server listens on all addresses, and is down from the first stop until then.",
        source.name,
        request.text("ip")
    )];

    for Node { name, database, .. } in others {
        let content = match &database.local_schemas[..] {
            [] => String::new(),
            schemas => format!(", which REPLACES its own ({})", schemas.join(", ")),
        };
        remarks.push(format!(
            "{name} gets a copy over TCP port 4444{content}. Its old files are kept."
        ));
    }
    remarks
}

/// The statements that complete the wizard's template. The agent's records make it promote only the source.
fn clone_and_constraints(request: &Request, source: &str, replicas: &[String]) -> String {
    let id = request.text("id");
    let nodes = [&[source.to_owned()], replicas].concat();

    let mut statements = format!(
        "clone {id}-clone {id} meta promotable=true notify=true clone-max={}\n\
         colocation {id}-ip-on-primary inf: {id}-ip {id}-clone:Promoted\n\
         order {id}-ip-after-promotion Mandatory: {id}-clone:promote {id}-ip:start\n\
         property {PROPERTY_SET}: {id}-primary={source} {id}-needs-reseed=\"{}\"\n",
        nodes.len(),
        replicas.join(" ")
    );
    statements += &request.confinement(&format!("{id}-clone"), &nodes);
    statements
}

/// Waits for the first primary, and reseeds each replica.
pub fn copy_to_replicas(dialog: &mut dyn Dialog, server: &str, replicas: &[String]) -> Outcome {
    wait::until(dialog, server, |assessment| {
        let places = Places::of(&assessment.cib).running(server);
        let has_primary = places.iter().any(|place| place.promoted);
        wait::lack_of_protection(assessment, &[server.into()]).filter(|_| !has_primary)
    })?;

    for node in replicas {
        reseed::reseed(dialog, server, node, Consent::Given).map_err(|failure| {
            let command = format!("crm repair reseed {server} {node}");
            advise(failure, format!("the stack stays configured; '{command}' repeats the copy"))
        })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crm_api::task::host::Address;

    use super::*;

    /// The plan with its tasks, and the statements, for two nodes with these schemas and options.
    fn planned(values: &str, schemas: [&str; 2], options: [&str; 2]) -> Result<String, String> {
        let values = format!("id=db ip=192.0.2.130 {values}");
        let mut request = Request::parse(include_str!("mysql-replication.wizard"), &values);

        let nodes = [0, 1].map(|index| {
            let mut node = Node { name: format!("n{}", index + 1), ..Node::default() };
            let ip = [192, 0, 2, 1].into();
            node.host.addresses.push(Address { interface: "eth0".into(), ip, prefix: 24 });
            node.database.local_bytes = Some(1);
            node.database.local_schemas =
                schemas[index].split_whitespace().map(Into::into).collect();
            node.database.server.directory = "/var/lib/mysql".into();
            node.database.server.defaults = "--log-bin=OFF --sync-binlog=0".into();
            node.database.server.configured = options[index].into();
            node
        });
        let account = Account { user: USER.into(), password: "hunter2".into() };

        match decide(&mut request, &nodes, account) {
            Ok((plan, expanded)) => Ok(format!("{plan:?}\n{}", expanded.configuration)),
            Err(Failure::Message(message)) => Err(message.text),
            Err(_) => panic!("a refusal has a message"),
        }
    }

    #[test]
    fn a_database_is_replaced_only_on_request() {
        let only = planned("", ["", "shop"], ["", ""]).unwrap();
        assert!(only.contains(r#"db-primary=n2 db-needs-reseed="n1""#), "{only}");
        assert!(!only.contains("REPLACES") && !only.contains("hunter2"), "{only}");

        let refusal = planned("", ["old", "shop"], ["", ""]).unwrap_err();
        assert!(refusal.starts_with("n1 (old) and n2 (shop) have"), "{refusal}");

        let chosen = planned("from=n2", ["old", "shop"], ["", ""]).unwrap();
        assert!(chosen.contains("REPLACES its own (old)"), "{chosen}");
    }

    #[test]
    fn the_ids_and_the_log_are_kept_where_they_work() {
        let kept = planned("", ["", ""], ["--server-id=7 --log-bin=own", "--server-id=9"]).unwrap();
        for option in [r#""server_id", "9""#, r#""log_bin", "own""#, r#""sync_binlog", "1""#] {
            assert!(kept.contains(option), "{option}: {kept}");
        }

        let changed = planned("", ["", ""], ["--server-id=1 --log-bin=/logs/bin"; 2]).unwrap();
        for words in
            [r#""server_id", "2""#, r#""log_bin", "binlog""#, "/logs/bin of n2 is overridden"]
        {
            assert!(changed.contains(words), "{words}: {changed}");
        }
    }

    #[test]
    fn servers_that_could_not_share_a_copy_are_refused() {
        for (options, words) in [
            ("--port=3307", "--port=3307 on n2"),
            ("--innodb-undo-directory=/undo", "outside the data directory"),
        ] {
            let refusal = planned("", ["", ""], ["", options]).unwrap_err();
            assert!(refusal.contains(words), "{refusal}");
        }
    }
}
