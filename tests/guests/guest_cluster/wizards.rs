//! What the shell's wizards make, on real DRBD and ipvs.

use std::time::Instant;

use super::steps::{FENCING, lose_power, no_failures, noticed, other, place, say, settle};
use super::{Cluster, NODES};
use crate::hosts::NET;

/// Runs a wizard. Guests are slow: time-outs are ten times those that the wizard advises, before the
/// first operation is run with them.
fn wizard(cluster: &Cluster, words: &str) -> Result<(), String> {
    cluster.crm(&format!(
        "cib new patient force\nscript run {words}\n\
         configure filter \"sed -E 's/(timeout=[0-9]+)s/\\10s/g'\"\n\
         cib commit patient\ncib use\ncib delete patient\n"
    ))?;
    settle(cluster)?;
    no_failures(cluster)
}

pub fn vip_ipvs(cluster: &Cluster) -> Result<(), String> {
    let start = Instant::now();
    let vip = format!("{NET}.1.100");
    let prepare = |node: &str| {
        let script = include_str!("lvs.sh");
        cluster.must(node, &format!("set -- {vip} {NET}.1\n{script}")).map(drop)
    };
    NODES.iter().try_for_each(|node| prepare(node))?;
    cluster.crm(FENCING)?;
    wizard(cluster, &format!("vip-ipvs ip={vip} nic=eth1"))?;
    let first = place(cluster, "lvs-ip")?;
    let answers = |names: &[&str]| {
        let wanted = names.iter().map(|name| format!("{name}\n")).collect::<String>();
        let ask = format!("for i in 1 2 3 4; do curl -sm5 http://{vip}/; done | sort -u");
        cluster.until(&format!("answers from {names:?}"), |c| {
            c.hosts.client(&ask).is_ok_and(|said| said == wanted)
        })
    };
    answers(&NODES)?;
    say(start, "both real servers answer through the director");
    let second = other(first);
    cluster.must(second, "kill $(cat /run/nginx.pid)")?;
    answers(&[first])?;
    say(start, "a dead real server was taken out");
    prepare(second)?;
    answers(&NODES)?;
    let own = |node: &str| format!("{NET}.1.1{}", node.trim_start_matches("node"));
    cluster.must(first, &format!("crm lvs out {}", own(second)))?;
    answers(&[first])?;
    let out = format!("^crm_lvs_server_state.*server=.{}:80.,state=.out.. 1$", own(second));
    cluster.must(first, &format!("crm metrics | grep '{out}'"))?;
    cluster.must(first, &format!("crm lvs in {}", own(second)))?;
    answers(&NODES)?;
    say(start, "a real server was taken out by hand and brought back");
    cluster.must(first, "kill -9 $(cat /run/crm/lvs/lvs-director.pid)")?;
    noticed(cluster, "lvs-director")?;
    answers(&NODES)?;
    cluster.crm("resource cleanup\n")?;
    settle(cluster)?;
    say(start, "the director was killed and came back");

    lose_power(cluster, first)?;
    answers(&[second])
}

pub fn mysql_drbd(cluster: &Cluster) -> Result<(), String> {
    let start = Instant::now();
    let vip = format!("{NET}.1.120");
    let drbd = |node: &str, step: &str| {
        let script = include_str!("drbd.sh");
        cluster.must(node, &format!("set -- {step} {NET}.1\n{script}")).map(drop)
    };
    NODES.iter().try_for_each(|node| drbd(node, "prepare"))?;
    drbd(NODES[0], "fill")?;
    NODES.iter().try_for_each(|node| drbd(node, "down"))?;
    say(start, "DRBD is synchronised and has a database");
    cluster.crm(FENCING)?;
    wizard(cluster, &format!("mysql-drbd drbd_resource=r0 ip={vip} directory=/srv/mysql"))?;
    let first = place(cluster, "mysql")?;
    let second = other(first);
    // A client on the node that has only the address to go by.
    let query = |node: &str, text: &str| {
        cluster.must(node, &format!("mariadb -N -u client -h {vip} -e '{text}'"))
    };
    let sold = |node: &str, wanted: &str| {
        let said = query(node, "select sum(thing) from shop.sold")?;
        if said.trim() == wanted { Ok(()) } else { Err(format!("sold {said} instead of {wanted}")) }
    };
    query(second, "insert into shop.sold values (1)")?;
    sold(second, "1")?;
    say(start, "the stack serves");

    cluster.must(first, "pkill -9 -f 'm[a-z]*d[_-]saf[e]'; kill -9 $(pidof mariadbd)")?;
    noticed(cluster, "mysql")?;
    query(second, "insert into shop.sold values (2)")?;
    if place(cluster, "mysql")? != first {
        return Err("one failure moved it".into());
    }
    cluster.crm("resource cleanup\n")?;
    settle(cluster)?;
    say(start, "the server was killed and came back");

    let lost = Instant::now();
    lose_power(cluster, first)?;
    say(lost, "the active node is fenced");
    cluster.until("the database is back", |_| query(second, "select 1").is_ok())?;
    say(lost, "the other node has the database");
    sold(second, "3")?;
    say(start, "nothing is missing");
    Ok(())
}
