//! Nodes join, get other votes and leave while a service runs that must not notice.

mod minority;
mod remote;
mod unattended;

use libtest_mimic::Failed;

use crate::runner::Case;
use crate::stage::{self, Scene, Stage, has, scene};

const SCENES: &[Scene] = &[
    scene("a_cluster_grows_and_shrinks_while_its_service_runs", grows),
    scene("machines_names_and_addresses_change_while_a_service_runs", changes),
    scene("a_remote_node_joins_fails_and_is_revoked", remote::life_cycle),
    scene("the_last_of_four_continues_and_removes_the_others", minority::last_of_four),
    scene("a_backup_of_two_nodes_is_restored_on_one_machine", minority::restore),
    scene("a_repeated_init_or_join_changes_nothing", unattended::repeated_setup),
    scene("a_backup_is_restored_on_the_cluster_and_on_new_machines", unattended::backup),
    scene("a_restore_on_one_of_two_machines_is_completed_by_continue", unattended::restore_alone),
    scene("an_import_keeps_the_feature_set", minority::feature_set),
    Scene {
        needs: &["/usr/bin/curl"],
        ..scene("a_confirmation_in_the_console_completes_an_import", minority::restore_in_console)
    },
];

/// Keeps a record of its starts and stops on the disk.
const COUNTED: &str = "#!/bin/sh
case $1 in
start) [ -e /run/counted ] || echo start >> /srv/record; touch /run/counted;;
stop) [ ! -e /run/counted ] || echo stop >> /srv/record; rm -f /run/counted;;
status) [ -e /run/counted ] || exit 3;;
esac
";

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    const HOSTS: [&[&str]; 8] =
        [&["a"], &["b"], &["c"], &["d"], &["e"], &["f"], remote::MEMBERS, &[remote::HOST]];
    stage::cases(SCENES, || Stage::new(&HOSTS, &[("/etc/init.d/counted", 0o755, COUNTED)]))
}

/// A machine without a cluster. Nobody starts its daemon but the commands.
fn bare(stage: &Stage, host: &str) -> Result<(), Failed> {
    stage.up(&[host])?;
    let end = "touch /run/halt && crm cluster stop && rm -r /etc/crm /var/lib/crm/*";
    stage.sh(host, end).map(drop)
}

fn grows(stage: &Stage) -> Result<(), Failed> {
    stage.up(&["a"])?;
    // Of two nodes one is enough, as 'cluster init' writes it.
    stage.sh(
        "a",
        r"sed -i 's/quorum {/quorum {\n # ours\n two_node: 1/' /etc/crm/cluster.conf && crm -F cluster restart",
    )?;
    stage.rest(&["a"])?;
    stage.configure(
        "a",
        "property stonith-enabled=false\nprimitive s lsb:counted op monitor interval=1s\n\
         location at s 100: a",
    )?;
    stage.rest(&["a"])?;
    let mut hosts = vec!["a"];
    for host in ["b", "c"] {
        bare(stage, host)?;
        let token = stage.sh("a", "crm cluster token 2> /dev/null")?;
        stage.sh(host, &format!("crm cluster join 10.94.0.11 --token {token}"))?;
        hosts.push(host);
        stage.rest(&hosts)?;
        // It was good once.
        let again = format!(
            "export CRM_CONFIG=/tmp/x/conf CRM_AUTHKEY=/tmp/x/key CRM_STATE_DIR=/tmp/x; \
             ! crm cluster join 10.94.0.11 --token {token} 2>&1"
        );
        has(&stage.sh(host, &again)?, "was used already")?;
    }
    let file = "cat /etc/crm/cluster.conf";
    has(&stage.sh("a", file)?, " # ours\n two_node: 1")?;
    has(&stage.sh("b", file)?, "name: c")?;

    // It hands over and ends, and does not come back.
    stage.sh("a", "crm cluster remove c")?;
    stage.rest(&["a", "b"])?;
    stage.until("the daemon of c has ended", || stage.processes("c", "crmd").is_empty())?;
    has(&stage.sh("c", "! crm cluster start 2>&1")?, "not in the node list")?;
    stage.until("a knows c no longer", || {
        let said = stage.sh("a", "crm node show; cat /etc/crm/cluster.conf").unwrap_or_default();
        said.contains("name: b") && !said.contains("name: c") && !said.contains("c(3)")
    })?;
    // Other votes, from the file of one node.
    stage.sh("b", r"sed -i 's/name: b$/name: b\n quorum_votes: 2/' /etc/crm/cluster.conf")?;
    stage.sh("b", "crm corosync reload")?;
    for host in ["a", "b"] {
        has(&stage.sh(host, file)?, "quorum_votes: 2")?;
    }

    undisturbed(stage, "a")
}

/// The service was started once and never stopped.
fn undisturbed(stage: &Stage, host: &str) -> Result<(), Failed> {
    let record = stage.sh(host, "cat /srv/record")?;
    if record == "start" {
        Ok(())
    } else {
        Err(format!("the service was disturbed: {record}").into())
    }
}

/// A cluster from nothing with three commands, then everything that may change about it.
fn changes(stage: &Stage) -> Result<(), Failed> {
    bare(stage, "d")?;
    let said = stage.sh("d", "crm cluster init name=first 2>&1")?;
    let join = said.lines().find(|line| line.contains("crm cluster join"));
    let join = join.ok_or_else(|| format!("no command for others in: {said}"))?.trim().to_string();
    bare(stage, "e")?;
    stage.sh("e", &join)?;
    stage.rest(&["d", "e"])?;
    stage.configure(
        "d",
        "property stonith-enabled=false\nprimitive s lsb:counted op monitor interval=1s\n\
         location at s 100: d",
    )?;
    stage.rest(&["d", "e"])?;

    // Another name, on all nodes and for those who come later.
    stage.sh("d", "crm cluster rename second")?;
    for host in ["d", "e"] {
        has(&stage.sh(host, "crm cluster status")?, "cluster second")?;
        let file = stage.sh(host, "cat /etc/crm/cluster.conf")?;
        has(&file, "cluster_name: second")?;
        has(&file, "founded_as: first")?;
    }

    // Another address, which the node must have.
    let move_it = "crm cluster address e 10.94.0.99";
    has(&stage.sh("d", &format!("! {move_it} 2>&1"))?, "ip address add")?;
    stage.sh("e", "ip address add 10.94.0.99/24 dev eth0")?;
    stage.sh("d", move_it)?;
    // The kernel may take the second address along with the first.
    let end = "ip address del 10.94.0.15/24 dev eth0; ip address replace 10.94.0.99/24 dev eth0";
    stage.sh("e", end)?;
    stage.sh("d", "crm cluster run 'crm crm_attribute -n seen -v yes' e")?;
    stage.rest(&["d", "e"])?;

    // The machine is dead, and a new one takes its name.
    stage.lab.power_off("e")?;
    bare(stage, "f")?;
    stage.until("d has lost e", || {
        !stage.sh("d", "crm cluster status").unwrap_or_default().contains("members: d, e\n")
    })?;
    // The token comes over ssh, for which a script stands in.
    let token = stage.sh("d", "crm --json cluster token")?;
    let ssh = format!("[ \"$*\" = '-- 10.94.0.14 crm --json cluster token' ] && echo '{token}'");
    stage.sh("f", &format!("cat > /srv/ssh <<'END'\n#!/bin/sh\n{ssh}\nEND\nchmod +x /srv/ssh"))?;
    let join = "env PATH=/srv:$PATH crm cluster join 10.94.0.14:5405 name=e";
    has(&stage.sh("f", &format!("! {join} 2>&1"))?, "clearstate e")?;
    stage.sh("d", "crm -F node clearstate e")?;
    stage.sh("f", join)?;
    for host in ["d", "f"] {
        stage.until(&format!("{host} has both members"), || {
            let said = stage.sh(host, "crm cluster status").unwrap_or_default();
            said.contains("members: d, e\n") && said.contains("quorum: yes")
        })?;
    }
    undisturbed(stage, "d")
}
