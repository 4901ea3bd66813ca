//! Two directors, three real servers and a client, set up by the guide's page.

use std::io;
use std::time::{Duration, Instant};

use super::Cluster;
use super::clients::{self, Web};
use super::steps::{
    FENCING, Page, SERVER, no_failures, noticed, on, other, place, prints, same, say, settle,
};
use crate::hosts::{LIMIT, NET};

const SORRY: &str = "echo sorry > /var/www/html/index.html; sed -i '/::/d' /etc/nginx/sites-available/default; \
    nginx < /dev/null > /dev/null 2>&1";

pub fn play(cluster: &Cluster) -> Result<(), String> {
    let start = Instant::now();
    clients::enter(cluster)?;
    on(cluster, SERVER, include_str!("webservers.sh"))?;
    on(cluster, "both", SORRY)?;
    cluster.crm(FENCING)?;
    let mut page = Page::new(include_str!("../../../docs/guide/lvs.md"))?;
    for title in ["The short way", "The real servers", "Look at it"] {
        page.follow(cluster, title)?;
    }
    same("answers pass the director", answers_pass_the_director(cluster)?, false)?;
    say(start, "direct routing spreads by weight");
    servers_die(cluster)?;
    say(start, "dead servers are taken out and come back");
    page.follow(cluster, "Try it")?;
    director_dies(cluster)?;

    page.follow(cluster, "Keep a client with its server")?;
    on(cluster, "client", "for i in 2 3 4 5; do ip address add 192.0.2.$i/24 dev br1; done")?;
    let servers = |clients: &str| {
        let ask = "echo $i $(curl -sm9 --interface 192.0.2.$i 192.0.2.100)";
        on(cluster, "client", &format!("for i in {clients}; do {ask}; done | sort"))
    };
    let before = servers("2 3 4 5")?;
    director_dies(cluster)?;
    // In another order, so that the scheduler alone would choose other servers.
    same("the servers of four clients", servers("5 4 3 2")?, before)?;
    cluster.crm("resource param lvs-director delete persistent\n")?;
    say(start, "a client keeps its server when the director dies");

    page.follow(cluster, "A tunnel instead of direct routing")?;
    same("answers pass the director", answers_pass_the_director(cluster)?, false)?;
    on(cluster, "web", "grep -q 'tunl0: *[1-9]' /proc/net/dev")?;
    director_dies(cluster)?;
    page.follow(cluster, "NAT instead of direct routing")?;
    same("answers pass the director", answers_pass_the_director(cluster)?, true)?;
    director_dies(cluster)?;
    say(start, "the same through a tunnel and with NAT");

    page.follow(cluster, "Add a port")?;
    page.follow(cluster, "Remove the stack")?;
    prints(cluster, "both", "ipvsadm --save -n; ipvsadm -L --daemon", "")?;
    page.finish()
}

/// Waits until eight connections are answered by these servers, each so often.
fn spread(cluster: &Cluster, wanted: &str) -> Result<(), String> {
    let ask = "for i in 1 2 3 4 5 6 7 8; do curl -sm5 192.0.2.100; done | sort | uniq -c | xargs";
    prints(cluster, "client", ask, wanted)
}

/// By the kernel's count of the packets of some connections.
fn answers_pass_the_director(cluster: &Cluster) -> Result<bool, String> {
    let director = place(cluster, "lvs-ip")?;
    spread(cluster, "4 web1 2 web2 2 web3")?;
    // The kernel adds up its counters every two seconds.
    prints(cluster, director, "ipvsadm -ln --stats | awk '/^TCP/ { print ($4 > 0) }'", "1")?;
    let packets = || on(cluster, director, "ipvsadm -ln --stats | awk '/^TCP/ { print $4, $5 }'");
    let before = packets()?;
    spread(cluster, "4 web1 2 web2 2 web3")?;
    cluster.until("packets are counted", |_| packets().is_ok_and(|now| now != before))?;
    Ok(!packets()?.ends_with(" 0\n"))
}

fn servers_die(cluster: &Cluster) -> Result<(), String> {
    on(cluster, SERVER, "kill $(cat /run/web1.pid)")?;
    spread(cluster, "4 web2 4 web3")?;
    on(cluster, SERVER, "kill $(cat /run/web2.pid /run/web3.pid)")?;
    spread(cluster, "8 sorry")?;
    for web in ["web1", "web2", "web3"] {
        on(cluster, web, &format!("nginx -c /srv/{web}.conf < /dev/null > /dev/null 2>&1"))?;
    }
    spread(cluster, "4 web1 2 web2 2 web3")?;
    on(cluster, place(cluster, "lvs-ip")?, "kill -9 $(cat /run/crm/lvs/lvs-director.pid)")?;
    noticed(cluster, "lvs-director")?;
    cluster.crm("resource cleanup\n")?;
    settle(cluster)
}

/// The active director loses its power. New connections are answered again, and one that was open goes on.
fn director_dies(cluster: &Cluster) -> Result<(), String> {
    let failed = |e: io::Error| format!("the open connection: {e}");
    let address = format!("{NET}.1.100:80");
    let active = place(cluster, "lvs-ip")?;
    let mut open = Web::connect(&address, LIMIT).map_err(failed)?;
    let server = open.get().map_err(failed)?;
    let port = open.port().map_err(failed)?;
    let known = format!("grep -c ' {port:04X} .*ESTABLISHED' /proc/net/ip_vs_conn");
    prints(cluster, other(active), &known, "1")?;
    on(cluster, active, "sync")?;

    let lost = Instant::now();
    cluster.hosts.power(active, false)?;
    let pace = Duration::from_millis(20);
    while Web::connect(&address, pace * 2).and_then(|mut web| web.get()).is_err() {
        if lost.elapsed() > LIMIT {
            return Err("no director has taken over".into());
        }
        std::thread::sleep(pace);
    }
    say(lost, "from the director's crash to the next new connection");
    same("the open connection is answered by", open.get().map_err(failed)?, server)?;
    cluster.hosts.power(active, true)?;
    settle(cluster)?;
    same("the director", place(cluster, "lvs-ip")?, other(active))?;
    no_failures(cluster)
}
