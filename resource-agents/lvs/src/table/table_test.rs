use std::collections::BTreeSet;

use super::*;

const SAVED: &str = "\
-A -t 10.0.0.1:80 -s wlc
-a -t 10.0.0.1:80 -r 10.0.0.11:80 -g -w 1
-a -t 10.0.0.1:80 -r 10.0.0.12:80 -i -w 3 -x 100 -y 50
-A -t [fd00::1]:443 -s wrr -p 600 -M 64
-a -t [fd00::1]:443 -r [fd00::11]:8443 -m -w 1
-A -u 10.0.0.1:5060 -s rr -p 360 -M 255.255.255.0 --pe sip -o
-A --sctp-service 10.0.0.1:9 -s sh -b sh-fallback,sh-port
-A -f 7 -s mh
-a -f 7 -r 10.0.0.11:0 -i --tun-type gue --tun-port 6080 --tun-csum -w 0
-A -f 7 -6 -s sed
";

#[test]
fn a_saved_table_comes_back_as_it_was() {
    let table = read(SAVED).unwrap();
    assert_eq!(table.len(), 6);
    assert_eq!(write(&table), SAVED);
    let web = &table[&ServiceId::Address(Protocol::Tcp, "10.0.0.1:80".parse().unwrap())];
    let second = &web.servers[&"10.0.0.12:80".parse().unwrap()];
    let tunnel = Forwarding::Tunnel(Tunnel::default());
    assert_eq!(*second, Server { forwarding: tunnel, weight: 3, upper: 100, lower: 50 });
}

#[test]
fn other_spellings_of_ipvsadm_are_understood() {
    let text = "# a comment\n\n--add-service --udp-service 10.0.0.1:53 --persistent ops\n\
                -a -u 10.0.0.1:53 -r 10.0.0.2 -m\n";
    let table = read(text).unwrap();
    let (_, pool) = table.first_key_value().unwrap();
    assert!(pool.service.one_packet);
    assert_eq!(pool.service.scheduler.as_str(), "wlc");
    assert_eq!(pool.service.persistence, Some(Persistence { seconds: 360, prefix: 32 }));
    assert!(pool.servers.contains_key(&"10.0.0.2:53".parse().unwrap()));
}

#[test]
fn mistakes_are_named_with_their_line() {
    for (text, words) in [
        ("-A -t www:http", "no IPv4 address is known"),
        ("-A -s rr", "names no service"),
        ("-a -t 10.0.0.1:80 -r 10.0.0.2:80", "before this one"),
        ("-A -t 10.0.0.1:80 -s", "needs a value"),
        ("-A -f 0", "greater than 0"),
        ("-A -t 10.0.0.1:80 -p 9 -M 255.0.255.0", "not a netmask"),
        ("-A -t 10.0.0.1:80 -s name-that-is-too-long", "not a name"),
        ("-C", "names no service"),
    ] {
        let why = read(&format!("\n{text}\n")).unwrap_err();
        assert!(why.starts_with("line 2: ") && why.contains(words), "{why}");
    }
}

/// The changes between two saved tables, as the kernel would get them.
fn changes(present: &str, wanted: &str, ours: &[&str]) -> Vec<Change> {
    let ours: BTreeSet<_> = ours.iter().flat_map(|text| read(text).unwrap().into_keys()).collect();
    difference(&read(present).unwrap(), &read(wanted).unwrap(), &ours)
}

#[test]
fn what_is_the_same_is_not_touched() {
    assert_eq!(changes(SAVED, SAVED, &[SAVED]), []);
    assert_eq!(changes(SAVED, "", &[]), [], "services of others stay");
}

#[test]
fn only_what_differs_is_changed_and_new_servers_come_first() {
    let web = ServiceId::Address(Protocol::Tcp, "10.0.0.1:80".parse().unwrap());
    let other = "-A -t 10.0.0.1:81 -s rr\n";
    let before = format!(
        "-A -t 10.0.0.1:80 -s rr\n-a -t 10.0.0.1:80 -r 10.0.0.2 -g\n\
         -a -t 10.0.0.1:80 -r 10.0.0.3 -g\n-a -t 10.0.0.1:80 -r 10.0.0.5 -g\n{other}"
    );
    let after = "-A -t 10.0.0.1:80 -s wrr\n-a -t 10.0.0.1:80 -r 10.0.0.3 -g -w 0\n\
                 -a -t 10.0.0.1:80 -r 10.0.0.4 -g\n-a -t 10.0.0.1:80 -r 10.0.0.5 -g\n";
    let at = |text: &str| text.parse::<SocketAddr>().unwrap();
    let server = Server { forwarding: Forwarding::Direct, weight: 1, upper: 0, lower: 0 };
    let gone = ServiceId::Address(Protocol::Tcp, at("10.0.0.1:81"));
    assert_eq!(
        changes(&before, after, &[other]),
        [
            Change::SetService(web, Service::new(Name::new("wrr").unwrap())),
            Change::SetServer(web, at("10.0.0.3:80"), Server { weight: 0, ..server }),
            Change::AddServer(web, at("10.0.0.4:80"), server),
            Change::RemoveServer(web, at("10.0.0.2:80")),
            Change::RemoveService(gone),
        ]
    );
}

#[test]
fn a_server_on_the_director_itself_is_as_wanted() {
    let wanted = read("-A -t 10.0.0.1:80\n-a -t 10.0.0.1:80 -r 10.0.0.2 -m\n").unwrap();
    let mut present = wanted.clone();
    for server in present.values_mut().flat_map(|pool| pool.servers.values_mut()) {
        server.forwarding = Forwarding::Local;
    }
    assert_eq!(difference(&present, &wanted, &BTreeSet::new()), []);
}

#[test]
fn the_changes_lead_from_any_table_to_any_other() {
    let tables =
        [SAVED, "", "-A -t 10.0.0.1:80 -s rr\n-a -t 10.0.0.1:80 -r 10.0.0.12:80 -m -w 9\n"];
    let tables = tables.map(|text| read(text).unwrap());
    for present in &tables {
        for wanted in &tables {
            let ours = present.keys().copied().collect();
            let mut table = present.clone();
            for change in difference(present, wanted, &ours) {
                change.perform(&mut table);
            }
            assert_eq!(&table, wanted);
        }
    }
}

#[test]
fn ports_and_hosts_may_have_names() {
    let names = crate::config::names::Names::given("http 80/tcp\n", |_| vec![[10, 0, 0, 2].into()]);
    let saved = "-A -t 10.0.0.1:http -s rr\nipvsadm -a -t 10.0.0.1:http -r web:http -g -w 1\n";
    let numeric = "-A -t 10.0.0.1:80 -s rr\n-a -t 10.0.0.1:80 -r 10.0.0.2:80 -g -w 1\n";
    assert_eq!(write(&read_named(saved, &names).unwrap()), numeric);
}
