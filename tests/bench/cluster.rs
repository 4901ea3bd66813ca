//! How many changes a second the clients of three hosts get confirmed, and Pacemaker's beside them in the same run.
//!
//! `cargo xtask bench cluster [PART...] [no-peer]`, as root.
#![allow(clippy::print_stdout, clippy::unwrap_used)]

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crm_api::proto;
use crm_api::proto::cluster_client::ClusterClient;
use crm_bench::cluster::{Cluster, Stack};
use crm_bench::peers::{Host, Lab};
use hyper_util::rt::TokioIo;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Channel, Endpoint};

/// How long clients work.
const WORK: Duration = Duration::from_secs(5);

fn main() {
    let words = crm_bench::words();
    let parts = ["changes", "commits", "attributes", "large"];
    let all = !words.iter().any(|word| parts.contains(&word.as_str()));
    let wanted = |part: &str| all || words.iter().any(|word| word == part);
    println!("load of the machine: {}", crm_bench::load());
    if wanted("large") {
        large();
    }
    if !all && !parts[..3].iter().copied().any(wanted) {
        return;
    }
    let alone = words.iter().any(|word| word == "no-peer");
    for stack in [Stack::Ours, Stack::Peer] {
        if stack == Stack::Peer && (alone || !Path::new("/usr/sbin/pacemakerd").exists()) {
            println!("Pacemaker is not measured: it is not installed, or not wanted");
            continue;
        }
        let cluster = Cluster::start(stack, Lab::up(3));
        println!("{stack:?}: three nodes are together after {:.1} s", cluster.formed.as_secs_f64());
        if wanted("changes") {
            commands(&cluster);
        }
        if stack == Stack::Ours && (wanted("changes") || wanted("commits")) {
            changes(&cluster, false);
        }
        if stack == Stack::Ours && (wanted("changes") || wanted("attributes")) {
            changes(&cluster, true);
        }
    }
}

/// What a change of one line costs in a small configuration, and in one of 20 MB.
fn large() {
    let cluster = Cluster::start(Stack::Ours, Lab::up(3));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let mut client = runtime.block_on(connect(socket(cluster.first())));
    let mut patch = |changes: String| {
        let patch = format!("<diff format='2'>{changes}</diff>");
        let change = Some(proto::commit_request::Change::Patch(patch));
        let request = proto::CommitRequest { change, ..Default::default() };
        let begin = Instant::now();
        runtime.block_on(client.commit(request)).unwrap();
        begin.elapsed()
    };
    // Templates, so that no agent has to run.
    let template = |number: usize| {
        let value = "x".repeat(200);
        let pair = |i| format!("<nvpair id='t{number}-p{i}' name='p{i}' value='{value}'/>");
        format!(
            "<change operation='create' path='/cib/configuration/resources' position='{number}'>\
             <template id='t{number}' class='ocf' provider='crm' type='Dummy'>\
             <instance_attributes id='t{number}-p'>{}</instance_attributes></template></change>",
            (0..40).map(pair).collect::<String>()
        )
    };
    for templates in [0..1, 1..2000] {
        patch(templates.map(template).collect());
        cluster.settle();
        let size = cluster.first().ask("cibadmin -Q").len();
        let commit = |value: usize| {
            patch(format!(
                "<change operation='modify' \
                 path=\"/cib/configuration/resources/template[@id='t0']\"><change-list>\
                 <change-attr name='description' operation='set' value='{value}'/>\
                 </change-list></change>"
            ))
        };
        let mut times: Vec<Duration> = (0..200).map(commit).collect();
        times.sort_unstable();
        println!(
            "Ours: one line of {} kB is committed in {:.1?} (median)",
            size / 1000,
            times[100]
        );
    }
}

/// Changes by commands, one after the other: what scripts see.
fn commands(cluster: &Cluster) {
    let commands = [
        ("a property of the cluster", "crm_attribute -t crm_config -n bench -v $i"),
        ("a transient attribute", "attrd_updater -n bench -U $i"),
    ];
    for (what, command) in commands {
        let begin = Instant::now();
        cluster.first().run(&format!("for i in $(seq 50); do {command} || exit 1; done"));
        let rate = 50.0 / begin.elapsed().as_secs_f64();
        println!("{:?}: {what} by command: {rate:.0}/s", cluster.stack);
    }
}

fn socket(host: &Host) -> PathBuf {
    host.root.join("run/crm/crm.sock")
}

async fn connect(socket: PathBuf) -> ClusterClient<Channel> {
    let connector = tower::service_fn(move |_| {
        let socket = socket.clone();
        async move { tokio::net::UnixStream::connect(socket).await.map(TokioIo::new) }
    });
    let channel = Endpoint::from_static("http://crm").connect_with_connector(connector).await;
    ClusterClient::new(channel.unwrap())
}

/// Changes that clients of the daemon get confirmed, each the next one after its answer.
fn changes(cluster: &Cluster, transient: bool) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let what = if transient { "transient attributes" } else { "durable commits" };
    for (streams, how) in [(false, "a call for each"), (true, "one stream a client")] {
        for (clients, nodes) in [(1, 1), (64, 1), (64, cluster.lab.hosts.len())] {
            let end = Instant::now() + WORK;
            let work = (0..clients).map(|number| {
                let host: &Host = &cluster.lab.hosts[number % nodes];
                let (node, name) = (host.name.clone(), format!("bench{number}"));
                let update = proto::AttributeUpdate { node, name, transient, ..Default::default() };
                runtime.spawn(count_up(socket(host), update, streams, end))
            });
            let work: Vec<_> = work.collect();
            let done: u32 = work.into_iter().map(|client| runtime.block_on(client).unwrap()).sum();
            let rate = f64::from(done) / WORK.as_secs_f64();
            println!("Ours: {what}, {clients} clients on {nodes} nodes, {how}: {rate:.0}/s");
        }
    }
    if transient {
        piped(cluster);
    }
}

/// One client that gives an attribute one value after the other. Returns how many were confirmed.
async fn count_up(
    socket: PathBuf,
    update: proto::AttributeUpdate,
    streams: bool,
    end: Instant,
) -> u32 {
    let (mut client, mut done) = (connect(socket).await, 0);
    let next =
        |done: u32| proto::AttributeUpdate { value: Some(done.to_string()), ..update.clone() };
    // Who is refused because others were faster tries again.
    while Instant::now() < end {
        if !streams {
            done += u32::from(client.update_attribute(next(done)).await.is_ok());
            continue;
        }
        let (sender, updates) = tokio::sync::mpsc::channel(1);
        let mut answers = client.update_attributes(ReceiverStream::new(updates)).await.unwrap();
        while Instant::now() < end
            && sender.send(next(done)).await.is_ok()
            && matches!(answers.get_mut().message().await, Ok(Some(_)))
        {
            done += 1;
        }
    }
    done
}

/// Transient attributes from one command, which does not wait for each answer.
fn piped(cluster: &Cluster) {
    const LINES: u32 = 100_000;
    let lines = format!("seq {LINES} | awk '{{ print \"piped\" $1 % 20 \"=\" $1 }}'");
    let begin = Instant::now();
    cluster.first().run(&format!("{lines} | attrd_updater --from-stdin"));
    let last = cluster.lab.hosts[2].ask("attrd_updater --query --node n1 --name piped0");
    assert!(last.contains(&LINES.to_string()), "{last}");
    let rate = f64::from(LINES) / begin.elapsed().as_secs_f64();
    println!("Ours: transient attributes, attrd_updater --from-stdin: {rate:.0}/s");
}
