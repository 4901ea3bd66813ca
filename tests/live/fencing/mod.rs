//! Fencing beside daemons in the lab: every command of `stonith_admin`, the test of all devices, and the
//! handlers that DRBD calls, unchanged.
//!
//! Needs namespaces; what is missing is named, and its tests are ignored. The handlers are those of Debian's
//! package `drbd-utils`, or of a directory into which it was unpacked, which `CRM_DRBD_UTILS` names.

mod answers;
mod orphans;
mod outlet;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use crm_lab::LabError;
use crm_tests::skip;
use libtest_mimic::Failed;

use crate::runner::Case;
use crate::stage::{self, Scene, Stage, scene};

/// A handler that is there if all of them are.
const HANDLER: &str = "/usr/lib/drbd/crm-fence-peer.9.sh";
/// Where they are on the hosts.
const DRBD: &str = "/srv/drbd";

const SCENES: &[Scene] = &[
    scene("stonith_admin_does_what_it_is_asked", commands),
    scene("stonith_admin_answers_as_pacemakers", answers::scene),
    scene("every_node_asks_its_devices", fence_test),
    scene("an_operator_confirms_what_no_device_does", operator),
];

const OF_DEVICES: &[Scene] = &[
    scene("a_device_that_does_not_reset_its_node_is_disproved", outlet::is_disproved),
    scene("a_survivor_powers_its_peer_on_after_its_own_reboot", outlet::powers_on_after_a_reboot),
];

const OF_ONE_NODE: &[Scene] = &[scene("no_agent_outlives_its_daemon", orphans::scene)];

const WITH_HANDLERS: &[Scene] = &[
    scene("drbd_has_its_peer_fenced", stonith),
    scene("drbd_9_bans_its_peer_until_it_is_up_to_date", drbd_9),
    scene("drbd_8_bans_its_peer_until_it_is_up_to_date", drbd_8),
];

const OF_PAIR: &[Scene] = &[
    scene("drbd_bans_its_peer_whichever_disk_of_a_pair_has_failed", drbd_with_failed_disks),
    scene("drbd_waits_with_its_ban_until_the_peer_is_fenced", drbd_before_fencing),
];

const HOSTS: [&str; 3] = ["n1", "n2", "n3"];

/// The handlers look into `/proc/drbd`, which the lab's kernel has not: what they do it with finds what
/// the test has written instead.
const PROC: &str = "#!/bin/sh\n\
    for word; do\n\
    shift\n\
    [ \"$word\" = /proc/drbd ] && word=/srv/drbd/proc\n\
    set -- \"$@\" \"$word\"\n\
    done\n\
    exec /bin/${0##*/} \"$@\"\n";

/// What DRBD 9 tells them of its state.
const DRBDSETUP: &str = "#!/bin/sh\ncat /srv/drbd/events\n";
/// They say everything to the system's log, which the lab has not.
const LOGGER: &str = "#!/bin/sh\nexec cat >> /srv/drbd/log\n";

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    let handlers = || if unpacked().is_some() { Ok(()) } else { skip::files(&[HANDLER]) };
    let mut cases = stage::cases(SCENES, make);
    cases.extend(stage::cases(OF_DEVICES, || make_for(&HOSTS[..2])));
    cases.extend(stage::cases(OF_ONE_NODE, || make_for(&HOSTS[..1])));
    cases.extend(WITH_HANDLERS.iter().map(|scene| scene.case(make, handlers)));
    cases.extend(OF_PAIR.iter().map(|scene| scene.case(|| make_for(&HOSTS[..2]), handlers)));
    cases
}

/// The directory of an unpacked package.
fn unpacked() -> Option<PathBuf> {
    std::env::var_os("CRM_DRBD_UTILS").filter(|path| !path.is_empty()).map(PathBuf::from)
}

fn make() -> Result<Stage, LabError> {
    make_for(&HOSTS)
}

fn make_for(hosts: &[&str]) -> Result<Stage, LabError> {
    let root = unpacked().unwrap_or_else(|| "/".into());
    let programs = [("cat", PROC), ("sed", PROC), ("drbdsetup", DRBDSETUP), ("logger", LOGGER)];
    let mut files: Vec<(PathBuf, u32, Vec<u8>)> = programs
        .map(|(name, text)| (format!("{DRBD}/{name}").into(), 0o755, text.as_bytes().to_vec()))
        .to_vec();
    let (path, agent) = answers::AGENT;
    files.push((path.into(), 0o755, agent.as_bytes().to_vec()));
    for directory in ["usr/lib/drbd", "usr/lib/ocf/resource.d/linbit"] {
        let found = std::fs::read_dir(root.join(directory)).into_iter().flatten().flatten();
        for entry in found.filter(|entry| entry.path().extension().is_some_and(|e| e == "sh")) {
            // Two of them are links: what they do depends on the name they are called by.
            let Ok(content) = std::fs::read(entry.path()) else { continue };
            let name = entry.file_name().to_string_lossy().into_owned();
            files.push((format!("{DRBD}/{name}").into(), 0o755, content));
        }
    }
    if hosts.len() == 2 {
        let conf = stage::conf(hosts, 11).replace("quorum {", "quorum {\n two_node: 1");
        files.push(("/etc/crm/cluster.conf".into(), 0o644, conf.into()));
    }
    Stage::with_files(&[hosts], &files)
}

fn begin(s: &Stage) -> Result<(), Failed> {
    begin_with(s, &HOSTS)
}

fn begin_with(s: &Stage, hosts: &[&str]) -> Result<(), Failed> {
    s.up(hosts)?;
    s.configure(
        "n1",
        "property stonith-enabled=true stonith-action=off\n\
         primitive switch stonith:external/switch params hostlist=\"n1 n2 n3\"",
    )?;
    s.rest(hosts)
}

/// What a command says, its errors included, and its exit status.
fn said(s: &Stage, command: &str) -> Result<String, Failed> {
    s.sh("n1", &format!("PATH=/run/crm/bin:$PATH; {command} 2>&1; echo \"=> $?\""))
}

fn check(s: &Stage, command: &str, wanted: &[&str]) -> Result<(), Failed> {
    let said = said(s, command)?;
    match wanted.iter().find(|w| !said.contains(**w)) {
        None => Ok(()),
        Some(missing) => Err(format!("{command}: '{missing}' is not in\n{said}").into()),
    }
}

fn commands(s: &Stage) -> Result<(), Failed> {
    begin(s)?;
    let ask =
        |options: &str, wanted: &[&str]| check(s, &format!("stonith_admin {options}"), wanted);
    ask("-L", &["switch\n1 fence device found\n=> 0"])?;
    ask("-l N2", &["switch\n1 fence device found\n=> 0"])?;
    ask("-l nobody", &["0 fence devices found\n=> 0"])?;
    ask("-s switch", &["n1\nn2\nn3\n3 fence targets found\n=> 0"])?;
    ask("--list-targets nothing", &["Couldn't list targets: No such device\n=> 105"])?;
    ask("-Q switch", &["=> 0"])?;
    ask("--query nothing", &["=> 105"])?;
    ask("-I", &["external/switch\n", " found\n=> 0"])?;
    ask("-M", &["Please specify an agent to query using -a,--agent [value]", "=> 64"])?;
    ask("-K -a fence_nothing -o ip=1", &["Validation of fence_nothing failed", "=> 105"])?;
    ask("-F n2 -y soon", &["Cannot parse integer value “soon” for -y\n=> 64"])?;
    ask("-F n2 --delay=soon", &["Cannot parse integer value “soon” for --delay\n=> 64"])?;
    // What is registered is there for fencing, but is none of the cluster's resources.
    ask("-R spare -a external/switch -o hostlist=n3", &["=> 0"])?;
    ask("-l n3", &["spare\n2 fence devices found"])?;
    ask("-r n3 -i 1 -v spare", &["=> 0"])?;
    ask("-r n3 -i 10 -v spare", &["Can't register topology level 10 for n3", "=> 70"])?;
    ask("-d n3 -i 1", &["=> 0"])?;
    ask("-D switch", &["=> 0"])?;
    ask("-D spare", &["=> 0"])?;
    ask("-L", &["switch\n1 fence device found\n=> 0"])?;
    // Fencing, and what is known of it afterwards.
    ask("-h n3", &["Node n3 has never been fenced\n=> 0"])?;
    ask("--fence nobody", &["stonith_admin: Couldn't fence nobody: ", "=> 105"])?;
    let asked = Instant::now();
    ask("--tag someone --fence n3 --delay 3", &["=> 0"])?;
    if asked.elapsed() < Duration::from_secs(3) {
        return Err("--delay is not waited for".into());
    }
    s.rest(&["n1", "n2"])?;
    ask("--history n3", &["turning off of n3 successful: ", "1 event found"])?;
    ask("--fence n3 --tolerance 1h", &["=> 0"])?;
    check(s, "crm history events | grep -c 'asks switch to off n3'", &["1\n=> 0"])?;
    ask("-H n3 --output-as=xml -V", &["<fence_event ", "client=\"stonith_admin.someone\""])?;
    ask("-h n3", &["Node n3 last fenced at: "])?;
    ask("-h 3 -n", &["Node 3 last fenced at: "])
}

/// Every node asks its devices, and finds what one of them cannot do.
fn fence_test(s: &Stage) -> Result<(), Failed> {
    begin(s)?;
    let every = "can be fenced by switch (from";
    check(s, "crm cluster fence-test", &["n1", every, "n3", "pcmk_host_list", "=> 0"])?;
    check(s, "crm cluster fence-test n4", &["there is no node 'n4'", "=> 1"])?;
    // For real, and only after a question: each node when the one before is back.
    let for_real = "cluster fence-test --for-real";
    check(s, &format!("crm {for_real} n2 < /dev/null"), &["without a confirmation", "=> 1"])?;
    let both = ["n2 was fenced and is back\nn3 was fenced and is back", "n1 is this node", "=> 0"];
    check(s, &format!("crm -F {for_real}"), &both)?;
    s.rest(&HOSTS)?;
    s.configure("n1", "primitive broken stonith:external/switch params hostlist=n2")?;
    s.configure("n1", "fencing_topology n2: broken,switch")?;
    check(s, "crm cluster fence-test n2", &["broken (from n1, n3) with switch (from n1, n3)"])?;
    s.configure("n1", "location nowhere switch -inf: n1\nlocation never switch -inf: n3")?;
    check(s, "crm cluster fence-test n2", &["n2 can be fenced by NOBODY", "=> 1"])?;
    s.configure("n1", "delete nowhere never fencing_topology\ndelete --force broken")?;
    s.rest(&HOSTS)
}

/// With a person as the device nothing is started elsewhere before he has said that the node is off.
fn operator(s: &Stage) -> Result<(), Failed> {
    begin(s)?;
    s.configure(
        "n1",
        "delete --force switch\nprimitive person stonith:meatware params hostlist=\"n1 n2 n3\"\n\
         primitive app ocf:heartbeat:Dummy\nlocation there app 100: n2",
    )?;
    s.rest(&HOSTS)?;
    let app = "crm resource status app";
    check(s, app, &["n2"])?;
    s.lab.power_off("n2")?;
    s.until("the operator is asked", || {
        let asked = ["n2 cannot be fenced: ", "an operator has to power n2 off", "clearstate n2"];
        s.sh("n1", "crm status").is_ok_and(|said| asked.iter().all(|words| said.contains(words)))
    })?;
    check(s, "crm_resource --locate -r app", &["n2"])?;
    s.sh("n1", "crm -F node clearstate n2")?;
    s.rest(&["n1", "n3"])?;
    s.until("the service is back", || {
        let place = s.sh("n1", "PATH=/run/crm/bin:$PATH; crm_resource --locate -r app 2>&1");
        place.is_ok_and(|place| place.contains("n1") || place.contains("n3"))
    })?;
    check(s, "stonith_admin --history n2", &["successful", "=> 0"])?;
    s.configure("n1", "delete there\ndelete --force app person")
}

/// Runs a handler of DRBD on n1, as the kernel does: with a path of its own, behind our names.
fn handler(s: &Stage, environment: &str, name: &str, status: u8) -> Result<(), Failed> {
    let script = format!(
        "PATH={DRBD}:/run/crm/bin:/sbin:/usr/sbin:/bin:/usr/bin; export PATH; rm -f {DRBD}/log\n\
         export DRBD_RESOURCE=r0 DRBD_MINOR=0 DRBD_VOLUME=0 {environment}\n\
         {DRBD}/{name} --timeout 30; echo \"=> $?\"; cat {DRBD}/log"
    );
    let said = s.sh("n1", &script)?;
    match said.contains(&format!("=> {status}")) {
        true => Ok(()),
        false => Err(format!("{name} did not end with {status}:\n{said}").into()),
    }
}

fn stonith(s: &Stage) -> Result<(), Failed> {
    begin(s)?;
    write(s, "proc", " 0: cs:WFConnection ro:Primary/Unknown ds:UpToDate/DUnknown C r-----")?;
    // 7 tells DRBD that the peer is off, and it goes on.
    handler(s, "DRBD_PEERS=n2", "stonith_admin-fence-peer.sh", 7)?;
    s.rest(&["n1", "n3"])?;
    check(s, "stonith_admin --history n2", &["turning off of n2 successful: ", "1 event found"])
}

fn write(s: &Stage, file: &str, text: &str) -> Result<(), Failed> {
    s.sh("n1", &format!("cat > {DRBD}/{file} <<'END'\n{text}\nEND")).map(drop)
}

/// A promotable clone with the resource, as the handlers look for it. It need not run.
fn replicated(s: &Stage, hosts: &[&str]) -> Result<(), Failed> {
    begin_with(s, hosts)?;
    let clone = "<clone id='ms-r0'><meta_attributes id='m'><nvpair id='m1' name='promotable' value='true'/>\
        <nvpair id='m2' name='target-role' value='Stopped'/></meta_attributes>\
        <primitive id='r0' class='ocf' provider='pacemaker' type='Stateful'>\
        <instance_attributes id='i'><nvpair id='i1' name='drbd_resource' value='r0'/>\
        </instance_attributes></primitive></clone>";
    let create = clone.replace('\'', "\"");
    check(s, &format!("cibadmin -C -o resources -X '{create}'"), &["=> 0"])?;
    s.rest(hosts)
}

const RULE: &str = "drbd-fence-by-handler-r0-ms-r0";

fn is_banned(s: &Stage, banned: bool) -> Result<(), Failed> {
    let wanted = if banned { RULE } else { "=> 1" };
    check(s, &format!("crm configure show | grep {RULE}"), &[wanted])
}

const NODE_IDS: &str = "DRBD_MY_NODE_ID=0 DRBD_PEER_NODE_ID=1 DRBD_NODE_ID_0=n1 DRBD_NODE_ID_1=n2";

fn set_peer_disk(s: &Stage, peer: &str) -> Result<(), Failed> {
    let link = if peer == "UpToDate" { "Connected" } else { "Connecting" };
    let text = format!(
        "exists resource name:r0 role:Primary suspended:no\n\
         exists connection name:r0 peer-node-id:1 conn-name:n2 connection:{link} role:Unknown\n\
         exists device name:r0 volume:0 minor:0 disk:UpToDate\n\
         exists peer-device name:r0 peer-node-id:1 conn-name:n2 volume:0 peer-disk:{peer}\n\
         exists -"
    );
    write(s, "events", &text)
}

fn drbd_with_failed_disks(s: &Stage) -> Result<(), Failed> {
    replicated(s, &HOSTS[..2])?;
    set_peer_disk(s, "DUnknown")?;
    let fail_disk = |host: &str| {
        let fail = "mount --bind -o ro /var/lib/crm/cib /var/lib/crm/cib";
        s.sh(
            host,
            &format!("{fail} && until crm status | grep 'disk of {host} cannot'; do sleep 1; done"),
        )
    };
    let fence_peer = |status| {
        handler(s, &format!("{NODE_IDS} UP_TO_DATE_NODES=0x1"), "crm-fence-peer.9.sh", status)?;
        is_banned(s, true)?;
        s.sh("n1", &format!("crm -F configure delete {RULE}")).map(drop)
    };
    fail_disk("n2")?;
    fence_peer(4)?;
    // No disk is left after this.
    fail_disk("n1")?;
    s.lab.power_off("n2")?;
    s.rest(&["n1"])?;
    fence_peer(7)
}

fn drbd_before_fencing(s: &Stage) -> Result<(), Failed> {
    replicated(s, &HOSTS[..2])?;
    s.configure(
        "n1",
        "delete --force switch\nprimitive person stonith:meatware params hostlist=\"n1 n2\"",
    )?;
    s.rest(&HOSTS[..2])?;
    s.lab.power_off("n2")?;
    let ban = format!(r#"<rsc_location id="{RULE}" rsc="ms-r0" node="n2" score="-INFINITY"/>"#);
    write(
        s,
        "ban",
        &format!("DRBD_RESOURCE=r0 crm cibadmin -C -o constraints -X '{ban}'; echo \"=> $?\""),
    )?;
    s.until("n2 is lost", || s.sh("n1", "crm status | grep 'clearstate n2'").is_ok())?;
    s.sh("n1", &format!("setsid -f sh {DRBD}/ban < /dev/null > {DRBD}/log 2>&1"))?;
    let prints =
        |words: &str| s.until(words, || s.sh("n1", &format!("grep '{words}' {DRBD}/log")).is_ok());
    prints("waiting until")?;
    is_banned(s, false)?;
    s.sh("n1", "crm -F node clearstate n2")?;
    prints("=> 0")?;
    is_banned(s, true)
}

fn drbd_9(s: &Stage) -> Result<(), Failed> {
    replicated(s, &HOSTS)?;
    let (state, nodes) = (|peer| set_peer_disk(s, peer), NODE_IDS);
    // The cluster still reaches the peer; only the replication has lost it.
    state("DUnknown")?;
    handler(s, &format!("{nodes} UP_TO_DATE_NODES=0x1"), "crm-fence-peer.9.sh", 4)?;
    is_banned(s, true)?;
    // DRBD asks again, and the constraint is there.
    handler(s, &format!("{nodes} UP_TO_DATE_NODES=0x1"), "crm-fence-peer.9.sh", 4)?;
    state("UpToDate")?;
    handler(s, &format!("{nodes} UP_TO_DATE_NODES=0x3"), "crm-unfence-peer.9.sh", 0)?;
    is_banned(s, false)?;
    // A peer that the cluster has fenced.
    s.lab.power_off("n2")?;
    s.rest(&["n1", "n3"])?;
    state("DUnknown")?;
    handler(s, &format!("{nodes} UP_TO_DATE_NODES=0x1"), "crm-fence-peer.9.sh", 7)?;
    is_banned(s, true)?;
    s.sh("n1", &format!("crm -F configure delete {RULE}")).map(drop)
}

fn drbd_8(s: &Stage) -> Result<(), Failed> {
    replicated(s, &HOSTS)?;
    let state = |link: &str, peer: &str| {
        write(s, "proc", &format!(" 0: cs:{link} ro:Primary/Unknown ds:UpToDate/{peer} C r-----"))
    };
    state("WFConnection", "DUnknown")?;
    handler(s, "DRBD_PEER=n2 DRBD_PEERS=n2", "crm-fence-peer.sh", 4)?;
    is_banned(s, true)?;
    state("Connected", "UpToDate")?;
    handler(s, "DRBD_PEER=n2 DRBD_PEERS=n2", "crm-unfence-peer.sh", 0)?;
    is_banned(s, false)
}
