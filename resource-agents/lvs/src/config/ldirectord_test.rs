use std::time::Duration;

use super::super::{Check, read};
use super::*;
use crate::probe::Probe;
use crate::table::{Forwarding, Persistence, Protocol, ServiceId, Tunnel};

fn names() -> Names {
    Names::given("http 80/tcp\n", |host| match host {
        "web1" => vec!["10.0.0.11".parse().unwrap()],
        _ => vec![],
    })
}

fn config(text: &str) -> (Config, Vec<Note>) {
    read(text, &names()).unwrap_or_else(|note| panic!("{note}"))
}

fn check(text: &str) -> Check {
    let real = "\treal=10.0.0.11:80 gate\n";
    config(&format!("virtual=10.0.0.1:80\n{real}{text}")).0.services[0].servers[0].checks[0]
        .as_ref()
        .clone()
}

const WHOLE: &str = r#"
# Global
checktimeout=3
checkinterval=1
fallback=127.0.0.1:80 gate
autoreload=yes
logfile="/var/log/lvs.log"
maintenancedir=/etc/out
quiescent=no
emailalert="admin@x.y.z"

virtual=10.0.0.1:http
        real=web1:http gate 5
        real=10.0.0.12->10.0.0.13:8080 masq 2 "alive", "it is" l:10 u:20
        real=10.0.0.14 ipip
        fallback=127.0.0.2 gate
        service=http
        request="index.html"   # a page
        receive="Test \d+"
        virtualhost=www.x.y.z
        scheduler=wlc
        persistent=600
        netmask=255.255.255.0
        protocol=tcp
        checktype=negotiate
        negotiatetimeout=7
        failurecount=2

virtual6=[fd00::1]:443
	real6=[fd00::11]:443 gate
	quiescent=yes
	checktype=2

virtual=7
	real=10.0.0.11 gate
	protocol=fwm
	checktype=ping
	checkcount=3
"#;

#[test]
fn a_whole_file() {
    let (config, notes) = config(WHOLE);
    assert!(config.clean_stop && config.reload);
    assert_eq!(config.log.unwrap().to_str(), Some("/var/log/lvs.log"));
    assert_eq!(config.maintenance.unwrap().to_str(), Some("/etc/out"));
    let notes: Vec<_> = notes.iter().map(ToString::to_string).collect();
    assert_eq!(notes, ["line 10: emailalert has no effect: no mail is sent; changes are logged"]);

    let [web, six, mark] = &config.services[..] else { panic!("three services") };
    assert_eq!(web.id, ServiceId::Address(Protocol::Tcp, "10.0.0.1:80".parse().unwrap()));
    assert_eq!(web.service.persistence, Some(Persistence { seconds: 600, prefix: 24 }));
    let servers: Vec<_> = web.servers.iter().map(|s| (s.at.to_string(), s.server.weight)).collect();
    let at = |text: &str, weight| (text.to_owned(), weight);
    // Only NAT can change the port.
    let wanted = [
        at("10.0.0.11:80", 5),
        at("10.0.0.12:8080", 2),
        at("10.0.0.13:8080", 2),
        at("10.0.0.14:80", 1),
    ];
    assert_eq!(servers, wanted);
    let nat = &web.servers[1];
    assert_eq!(
        (nat.server.forwarding, nat.server.lower, nat.server.upper),
        (Forwarding::Masquerade, 10, 20)
    );
    assert_eq!(web.servers[3].server.forwarding, Forwarding::Tunnel(Tunnel::default()));
    let page = |at: usize| match &web.servers[at].checks[0].questions[0].probe {
        Probe::Http(page) => (page.path.clone(), page.text.as_ref().unwrap().to_string()),
        other => panic!("{other:?}"),
    };
    assert_eq!(page(0), ("/index.html".into(), "Test \\d+".into()));
    assert_eq!(page(1), ("/alive".into(), "it is".into()));
    let check = &web.servers[0].checks[0];
    assert_eq!((check.timeout.as_secs(), check.interval.as_secs(), check.fall), (7, 1, 2));
    assert_eq!(web.fallback.unwrap().0.to_string(), "127.0.0.2:80");

    assert!(six.servers[0].quiescent && six.fallback.is_none());
    assert_eq!(six.servers[0].checks[0].connects, 2);
    assert_eq!(mark.fallback.unwrap().0.to_string(), "127.0.0.1:80");
    assert!(matches!(mark.servers[0].checks[0].questions[0].probe, Probe::Ping));
    assert_eq!(mark.servers[0].checks[0].fall, 3);
}

#[test]
fn what_is_not_said_is_as_for_ldirectord() {
    let bare = check("");
    let asked = &bare.questions[0];
    assert!(matches!(&asked.probe, Probe::Http(page) if page.path == "/" && page.text.is_none()));
    let times = [bare.interval, bare.retry, bare.timeout].map(|time| time.as_secs());
    assert_eq!((times, bare.fall, bare.rise), ([10, 10, 30], 1, 1));
    assert_eq!(check("\tchecktype=connect\n").timeout, Duration::from_secs(5));
    assert_eq!(check("\tcheckport=81\n").questions[0].route.to.port(), 81);
    let program = check("\tchecktype=external\n\tcheckcommand=\"/bin/ask me\"\n");
    let Probe::Program(program) = &program.questions[0].probe else { panic!("no program") };
    assert_eq!(program.words, ["/bin/ask", "me", "10.0.0.1", "80", "10.0.0.11", "80"]);
}

#[test]
fn the_written_port_is_checked_and_the_table_has_that_of_the_service() {
    let text = "virtual=10.0.0.1:81\n\treal=10.0.0.2:8080 gate\n\tchecktype=connect\n";
    let real = &config(text).0.services[0].servers[0];
    assert_eq!((real.at.port(), real.checks[0].questions[0].route.to.port()), (81, 8080));
}

#[test]
fn what_ldirectord_tolerates_is_accepted_with_a_warning() {
    let text = "negotiatetimeout=9\nvirtual=10.0.0.1:80\n \treal=10.0.0.2:80 gate -w 3\n\
                \treal=10.0.0.2:80 gate\n\tpersistent=0\n\tscheduler=rr;\n\tops=yes\n\
                \tchecktimeout=2\n\treceive=\"{\"status\":\"UP\"}\" # \"up\"\n";
    let (config, notes) = config(text);
    let table = "-A -t 10.0.0.1:80 -s rr\n-a -t 10.0.0.1:80 -r 10.0.0.2:80 -g -w 3\n";
    assert_eq!(crate::table::write(&config.table()), table);
    let places: Vec<_> = notes.iter().map(|note| note.place).collect();
    assert_eq!(places, [3, 4, 6, 7].map(Place::Line), "{notes:?}");
    let check = &config.services[0].servers[0].checks[0];
    let Probe::Http(page) = &check.questions[0].probe else { panic!("{check:?}") };
    assert!(page.text.as_ref().unwrap().is_match(r#"{"status":"UP"}"#));
    assert_eq!(check.timeout.as_secs(), 2);
}

#[test]
fn files_are_read_in_any_encoding_and_patterns_keep_their_bytes() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let lines: [&[u8]; 4] = [
        b"# gr\xfc\xdf",
        b"virtual=10.0.0.1:80",
        b"\treal=10.0.0.2 gate",
        b"\treceive=\"\xd6\xd0\"",
    ];
    for (mark, end) in [("", "\n"), ("\u{feff}", "\r\n"), ("", "\r")] {
        std::fs::write(file.path(), [mark.as_bytes(), &lines.join(end.as_bytes())].concat())
            .unwrap();
        let (config, notes) = super::super::read_file(file.path(), &names()).unwrap();
        let probe = &config.services[0].servers[0].checks[0].questions[0].probe;
        let Probe::Http(page) = probe else { panic!("{probe:?}") };
        assert!(notes.is_empty() && page.text.as_ref().unwrap().is_match(b"<\xd6\xd0>"));
    }
}

#[test]
fn every_kind_of_service_is_known() {
    for (service, wanted) in [
        ("dns", "Dns"),
        ("ftp", "Dialogue"),
        ("http", "Http"),
        ("https", "Http"),
        ("http_proxy", "Http"),
        ("imap", "Dialogue"),
        ("imaps", "Dialogue"),
        ("ldap", "Ldap"),
        ("ldaps", "Ldap"),
        ("mysql", "Mysql"),
        ("nntp", "Dialogue"),
        ("none", "Always"),
        ("oracle", "Connect"),
        ("pgsql", "Postgres"),
        ("pop", "Dialogue"),
        ("pops", "Dialogue"),
        ("radius", "Radius"),
        ("simpletcp", "Dialogue"),
        ("sip", "Dialogue"),
        ("smtp", "Dialogue"),
        ("submission", "Dialogue"),
        ("redis", "Dialogue"),
    ] {
        let check = check(&format!("\tservice={service}\n"));
        let probe = format!("{:?}", check.questions[0].probe);
        assert!(probe.starts_with(wanted), "{service}: {probe}");
    }
}

#[test]
fn mistakes_are_named_with_their_line() {
    for (text, words) in [
        (
            "virtual=10.0.0.1:80\n\treal=10.0.0.11:80 through",
            "line 2: packets are forwarded by gate",
        ),
        ("virtual=10.0.0.1:80\n\treal=nobody:80 gate", "line 2: no IPv4 address is known"),
        ("virtual=10.0.0.1:80\n\treal=10.0.0.11:80 gate 1 x:3", "line 2: \"x:3\" has no meaning"),
        (
            "virtual=10.0.0.1:80\n\treal=10.0.0.9->10.0.0.1 gate",
            "line 2: 10.0.0.9->10.0.0.1 is not a range",
        ),
        ("virtual=10.0.0.1", "line 1: \"10.0.0.1\" has no port"),
        ("virtual=[fd00::1]:80", "line 1: fd00::1 is not an IPv4 address"),
        ("virtual=10.0.0.1:80\n\tchecktype=guess", "line 2: \"guess\" is none of connect"),
        ("virtual=10.0.0.1:80\n\tservice=gopher", "line 2: \"gopher\" is none of ftp"),
        ("virtual=10.0.0.1:80\n\tquiescent=perhaps", "line 2: quiescent is \"perhaps\""),
        (
            "virtual=10.0.0.1:80\n\treal=10.0.0.2 gate\n\treceive=\"(\"",
            "line 2: the pattern \"(\" cannot be used",
        ),
        ("virtual=10.0.0.1:80\n\nvirtual=10.0.0.1:80", "line 3: tcp 10.0.0.1:80 is there twice"),
        ("checktimeout=soon\nvirtual=10.0.0.1:80", "line 1: checktimeout is \"soon\""),
        ("checktimeout=5\nreceive=\"x\"", "line 2: \"receive\" belongs to a virtual service"),
        ("colour=red", "line 1: \"colour\" is not a known option"),
        ("\treal=10.0.0.2 gate\nvirtual=10.0.0.1:80", "line 1: \"real\" belongs to"),
    ] {
        let note = read(text, &names()).expect_err(text).to_string();
        assert!(note.starts_with(words), "{text:?}: {note}");
    }
}

#[test]
fn an_unknown_scheduler_is_a_warning() {
    let (_, notes) = config("virtual=10.0.0.1:80\n\treal=10.0.0.11:80 gate\n\tscheduler=wrrr\n");
    assert!(notes.iter().any(|note| note.text.contains("\"wrrr\" is not a known scheduler")));
}
