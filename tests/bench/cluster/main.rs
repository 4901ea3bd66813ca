//! Whole clusters of three hosts, and Pacemaker's beside them in the same run: how many changes a second clients get
//! confirmed, how long 1000 resources take to start and to be recovered, and how much memory a node needs.
//!
//! Every host has namespaces of its own. The first process of the outermost is this program once more.
#![allow(clippy::print_stdout, clippy::unwrap_used)]

mod hosts;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crm_api::proto;
use crm_api::proto::cluster_client::ClusterClient;
use hosts::{Host, Hosts, Stack};
use hyper_util::rt::TokioIo;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Channel, Endpoint};

/// Resources that are started and recovered, unless a number is among the words.
const RESOURCES: usize = 1000;
/// How long clients work.
const WORK: Duration = Duration::from_secs(5);
/// Hosts of the largest cluster.
const MANY: usize = 32;

fn main() {
    let words: Vec<String> = std::env::args().skip(1).filter(|w| !w.starts_with("--")).collect();
    if !hosts::is_inside() {
        return hosts::isolate();
    }
    let parts = ["changes", "commits", "attributes", "resources", "memory", "many", "large"];
    let all = !words.iter().any(|word| parts.contains(&word.as_str()));
    let wanted = |part: &str| all || words.iter().any(|word| word == part);
    let count = words.iter().find_map(|word| word.parse().ok()).unwrap_or(RESOURCES);
    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    println!("load of the machine: {}", load.trim());
    if wanted("many") {
        many();
    }
    if wanted("large") {
        large();
    }
    if !all && !parts[..5].iter().copied().any(wanted) {
        return;
    }
    let alone = words.iter().any(|word| word == "no-peer");
    for stack in [Stack::Ours, Stack::Peer] {
        if stack == Stack::Peer && (alone || !Path::new("/usr/sbin/pacemakerd").exists()) {
            println!("Pacemaker is not measured: it is not installed, or not wanted");
            continue;
        }
        let hosts = Hosts::start(stack, 3);
        println!("{stack:?}: three nodes are together after {:.1} s", hosts.formed.as_secs_f64());
        if wanted("memory") {
            memory(&hosts);
        }
        if wanted("changes") {
            commands(&hosts);
        }
        if stack == Stack::Ours && (wanted("changes") || wanted("commits")) {
            changes(&hosts, false);
        }
        if stack == Stack::Ours && (wanted("changes") || wanted("attributes")) {
            changes(&hosts, true);
        }
        if wanted("resources") {
            resources(hosts, count);
        }
    }
}

/// Many of our daemons as one cluster.
fn many() {
    let hosts = Hosts::start(Stack::Ours, MANY);
    let memory: f64 = hosts.all.iter().map(Host::memory_kib).sum();
    println!(
        "Ours: {MANY} started nodes are together after {:.1} s and use {:.0} MiB (PSS) in all",
        hosts.formed.as_secs_f64(),
        memory / 1024.0
    );
}

/// What a change of one line costs in a small configuration, and in one of 20 MB.
fn large() {
    let hosts = Hosts::start(Stack::Ours, 3);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let mut client = runtime.block_on(connect(hosts.all[0].socket()));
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
        hosts.settle();
        let size = hosts.all[0].run("cibadmin -Q").0.len();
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

/// A node's share of what it uses, with the services of a small cluster.
fn memory(hosts: &Hosts) {
    hosts.configure(
        "primitive a ocf:@PROVIDER@:Dummy op monitor interval=10s\n\
         primitive b ocf:@PROVIDER@:Dummy op monitor interval=10s\n\
         group g a b\n\
         primitive c ocf:@PROVIDER@:Dummy op monitor interval=10s\n\
         clone d c",
    );
    hosts.settle();
    std::thread::sleep(Duration::from_secs(3));
    for host in &hosts.all {
        println!(
            "{:?}: {} uses {:.1} MiB (PSS)",
            hosts.stack,
            host.name,
            host.memory_kib() / 1024.0
        );
    }
}

/// Changes by commands, one after the other: what scripts see.
fn commands(hosts: &Hosts) {
    let commands = [
        ("a property of the cluster", "crm_attribute -t crm_config -n bench -v $i"),
        ("a transient attribute", "attrd_updater -n bench -U $i"),
    ];
    for (what, command) in commands {
        let begin = Instant::now();
        let well = hosts.all[0].run(&format!("for i in $(seq 50); do {command} || exit 1; done")).1;
        let rate = 50.0 / begin.elapsed().as_secs_f64();
        println!(
            "{:?}: {what} by command: {rate:.0}/s{}",
            hosts.stack,
            if well { "" } else { " (it failed)" }
        );
    }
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
fn changes(hosts: &Hosts, transient: bool) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let what = if transient { "transient attributes" } else { "durable commits" };
    for (streams, how) in [(false, "a call for each"), (true, "one stream a client")] {
        for (clients, nodes) in [(1, 1), (64, 1), (64, hosts.all.len())] {
            let end = Instant::now() + WORK;
            let work = (0..clients).map(|number| {
                let host: &Host = &hosts.all[number % nodes];
                let (node, name) = (host.name.clone(), format!("bench{number}"));
                let update = proto::AttributeUpdate { node, name, transient, ..Default::default() };
                runtime.spawn(count_up(host.socket(), update, streams, end))
            });
            let work: Vec<_> = work.collect();
            let done: u32 = work.into_iter().map(|client| runtime.block_on(client).unwrap()).sum();
            let rate = f64::from(done) / WORK.as_secs_f64();
            println!("Ours: {what}, {clients} clients on {nodes} nodes, {how}: {rate:.0}/s");
        }
    }
    if transient {
        piped(hosts);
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
fn piped(hosts: &Hosts) {
    const LINES: u32 = 100_000;
    let lines = format!("seq {LINES} | awk '{{ print \"piped\" $1 % 20 \"=\" $1 }}'");
    let begin = Instant::now();
    assert!(hosts.all[0].run(&format!("{lines} | attrd_updater --from-stdin")).1);
    let last = hosts.all[2].run("attrd_updater --query --node n1 --name piped0").0;
    assert!(last.contains(&LINES.to_string()), "{last}");
    let rate = f64::from(LINES) / begin.elapsed().as_secs_f64();
    println!("Ours: transient attributes, attrd_updater --from-stdin: {rate:.0}/s");
}

/// Starts many resources, then takes the power from a node that has a third of them.
fn resources(hosts: Hosts, count: usize) {
    let one = |i| format!("primitive r{i} ocf:@PROVIDER@:Dummy op monitor interval=60s\n");
    let text: String = (1..=count).map(one).collect();
    let began = hosts.load(&text);
    let time = hosts.until(began, |hosts| hosts.running(None) >= count);
    println!("{:?}: {count} resources start in {:.1} s", hosts.stack, time.as_secs_f64());
    hosts.settle();
    let lost = hosts.running(Some("n3"));
    let began = Instant::now();
    hosts.all[2].power_off();
    let left = |hosts: &Hosts| hosts.running(Some("n1")) + hosts.running(Some("n2"));
    let time = hosts.until(began, |hosts| left(hosts) >= count);
    println!(
        "{:?}: {lost} of a lost node run again after {:.1} s",
        hosts.stack,
        time.as_secs_f64()
    );
}
