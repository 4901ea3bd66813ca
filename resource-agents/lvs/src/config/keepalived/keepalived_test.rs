use super::super::read as read_text;
use super::*;
use crate::command::plan::plan;
use crate::probe::Probe;
use crate::table;

fn read(text: &str) -> Result<(Config, Vec<String>), String> {
    let names = Names::given("", |_| vec![]).on_host("n1");
    let (config, notes) = read_text(text, &names).map_err(|note| note.to_string())?;
    Ok((config, notes.iter().map(ToString::to_string).collect()))
}

/// A TCP service with these options, and one server with those.
fn service(options: &str, real: &str) -> String {
    format!(
        "virtual_server 10.0.0.1 80 {{\nprotocol TCP\n{options}\nreal_server 10.0.0.2 80 {{\n{real}\n}}\n}}\n"
    )
}

fn saved(text: &str) -> String {
    table::write(&read(text).unwrap().0.table())
}

fn checks(real: &str) -> Vec<Arc<Check>> {
    let (config, notes) = read(&service("", real)).unwrap();
    assert_eq!(notes, [""; 0]);
    config.services[0].servers[0].checks.clone()
}

/// The expected lines are those of keepalived 2.2.7.
#[test]
fn the_table_is_that_of_keepalived() {
    for (options, real, service_words, server_words) in [
        ("", "", "-s wlc", "-m -w 1"),
        (
            "lb_kind TUN type gue port 6080",
            "",
            "-s wlc",
            "-i --tun-type gue --tun-port 6080 --tun-nocsum -w 1",
        ),
        (
            "lb_algo sh\nsh-port\nsh-fallback\nmh-port",
            "",
            "-s sh -b sh-fallback,sh-port",
            "-m -w 1",
        ),
        ("persistence_granularity 255.255.255.0", "", "-s wlc -p 360 -M 255.255.255.0", "-m -w 1"),
        ("persistence_timeout 0\nops", "@n1 weight 5\n@n2 weight 6", "-s wlc", "-m -w 5"),
        ("weight 4", "lvs_method DR\nuthreshold 9\nlthreshold 3", "-s wlc", "-g -w 4 -x 9 -y 3"),
    ] {
        let wanted = format!(
            "-A -t 10.0.0.1:80 {service_words}\n-a -t 10.0.0.1:80 -r 10.0.0.2:80 {server_words}\n"
        );
        assert_eq!(saved(&service(options, real)), wanted);
    }
    let marked = "virtual_server fwmark 6 {\nlb_kind DR\nreal_server fd00::2 8086 { }\n}";
    assert_eq!(saved(marked), "-A -f 6 -6 -s wlc\n-a -f 6 -6 -r [fd00::2]:0 -g -w 1\n");
    let bare = "$VIP=10.0.0.1\nvirtual_server $VIP 53 {\nreal_server 10.0.0.2 { }\nreal_server 10.0.0.2 53 { }";
    assert_eq!(saved(bare), "-A -u 10.0.0.1:53 -s wlc\n-a -u 10.0.0.1:53 -r 10.0.0.2:53 -m -w 1\n");
    assert_eq!(saved("virtual_server 10.0.0.1 80 { }"), "");
}

#[test]
fn a_group_has_ranges_and_shares_its_checks() {
    let text = "virtual_server_group g {\n10.0.0.1-2 80\n10.0.0.255-10.0.1.0 81\n10.0.2.0/31 82\nfwmark 7\n}\n\
                virtual_server group g {\nprotocol TCP\nreal_server 10.0.9.1 80 { TCP_CHECK { } }\n}";
    let (config, notes) = read(text).unwrap();
    let ids: Vec<_> = config.services.iter().map(|service| service.id.to_string()).collect();
    let wanted = "tcp 10.0.0.1:80, tcp 10.0.0.2:80, tcp 10.0.0.255:81, tcp 10.0.1.0:81, \
                  tcp 10.0.2.0:82, tcp 10.0.2.1:82, mark 7";
    assert_eq!((ids.join(", ").as_str(), notes), (wanted, vec![]));
    let check = |at: usize| &config.services[at].servers[0].checks[0];
    assert!(Arc::ptr_eq(check(0), check(6)));
}

#[test]
fn everything_understood_is_printed() {
    let text = "virtual_server 10.0.0.1 81 {\nlb_kind DR\nprotocol TCP\npersistence_timeout 600\n\
        delay_loop 6\nquorum 2\nvirtualhost outer\nsorry_server 10.0.0.9 1358\n\
        real_server 10.0.0.2 8080 {\nweight 3\ninhibit_on_failure\nvirtualhost www\n\
          SSL_GET {\nurl {\npath /a\nstatus_code 200 301-302\nregex \"in \\\\w+\"\nregex_no_match\n\
            regex_options caseless\n}\nnb_get_retry 2\ndelay_before_retry 0\nbindto 10.0.0.7\n}\n\
          DNS_CHECK { name example.org }\n}\n\
        real_server 10.0.0.3 { }\n}";
    let wanted = "\
tcp 10.0.0.1:81  wlc, persistent for 600s, quorum 2
  10.0.0.2:81  weight 3, direct routing, weight 0 while down
    checked every 6s, timeout 5s, down after 3 (retry after 0s), back after 1
      HTTPS GET /a, Host www, status 200 or 301-302, must not match \"in \\w+\" (caseless), at 10.0.0.2:8080 from 10.0.0.7
    checked every 6s, timeout 5s, down after 4, back after 1
      DNS query for SOA of example.org over UDP, at 10.0.0.2:8080
  10.0.0.3:81  weight 1, direct routing
    not checked: always up
  10.0.0.9:81  is the fallback while the quorum is lost, direct routing
";
    assert_eq!(plan(&read(text).unwrap().0), wanted);
}

#[test]
fn scripts_keep_their_quotes_and_their_user() {
    let misc =
        "MISC_CHECK {\nmisc_path \"/bin/sh -c 'exit 0'\"\nuser root\nmisc_dynamic\n}\nweight 3";
    let check = &checks(misc)[0];
    let Probe::Program(program) = &check.questions[0].probe else { panic!("{check:?}") };
    assert_eq!(program.words, ["/bin/sh", "-c", "exit 0"]);
    assert_eq!((program.user.as_ref().unwrap().uid, program.dynamic, check.fall), (0, Some(3), 1));
}

#[test]
fn smtp_hosts_and_udp_payloads() {
    let hosts = checks("SMTP_CHECK {\nhost { connect_port 25 }\nhost { connect_ip 10.0.0.3 }\n}");
    let targets: Vec<_> =
        hosts.iter().map(|check| check.questions[0].route.to.to_string()).collect();
    assert_eq!(targets, ["10.0.0.2:25", "10.0.0.3:80"]);
    let udp = &checks("UDP_CHECK {\npayload Ab12f 3\nrequire_reply 1x\n}")[0];
    let Probe::Udp(udp) = &udp.questions[0].probe else { panic!("{udp:?}") };
    assert_eq!(
        (&udp.payload[..], &udp.reply),
        (&[0xab, 0x12, 0x0f, 3][..], &Some(vec![(0x10, 0xf0)]))
    );
}

#[test]
fn the_details_of_smtp_and_udp_checks_are_printed() {
    let real = "SMTP_CHECK { helo_name lb.example }\n\
                UDP_CHECK {\npayload 0a0b\nrequire_reply 01XX\nmin_reply_length 2\nmax_reply_length 9\n}";
    let text = plan(&read(&service("", real)).unwrap().0);
    for wanted in [
        "HELO lb.example",
        "2 bytes (0a0b), must get a reply of 2 to 9 bytes that begins with 01xx",
    ] {
        assert!(text.contains(wanted), "{text}");
    }
}

#[test]
fn an_address_is_never_reinterpreted() {
    let names = Names::given("", |_| vec![[10, 0, 2, 8].into()]);
    for address in ["10.0.2.010", "10.0.2", "0xa.0.2.8", "167772680", "[10.0.2]"] {
        for text in [
            format!("virtual_server {address} 80 {{ }}"),
            service(&format!("real_server {address} 80 {{ }}"), ""),
            service(&format!("sorry_server {address} 80"), ""),
            service("", &format!("TCP_CHECK {{ connect_ip {address} }}")),
        ] {
            let error = read_text(&text, &names).map(drop).unwrap_err().to_string();
            assert!(error.contains("is not an IPv4 address"), "{text}: {error}");
        }
    }
    assert!(read_text(&service("real_server 1.example 80 { }", ""), &names).is_ok());
}

#[test]
fn nothing_is_dropped_silently() {
    for (options, real, wanted) in [
        ("", "wieght 5", "line 5: wieght has no effect: it is not a keyword of real_server"),
        ("", "TCP_CHECK { connetc_port 1 }", "line 5: connetc_port has no effect: it is not a"),
        ("", "TCP_CHECK { retry 1 warmup 2 }", "line 5: retry is followed by \"warmup 2\""),
        ("", "SSL_GET {}", "line 5: SSL_GET has no url"),
        ("", "BFD_CHECK { name x }", "line 5: BFD_CHECK has no effect"),
        ("", "notify_up /x", "line 5: notify_up has no effect: the script is not run"),
        ("", "weight 1\nweight 2", "line 5: weight has no effect: line 6 overrides it"),
        ("", "MISC_CHECK { misc_path /no/such }", "line 5: misc_path names /no/such"),
        ("", "HTTP_GET { url { path /\nregex \\d } }", "line 6: regex is read as \"d\""),
        ("retry 0", "", "line 3: retry has no effect: \"0\" is not a number in the"),
        ("", "retry 0", "line 5: retry has no effect: \"0\" is not a number in the"),
        ("delay_loop x", "", "line 3: delay_loop has no effect: \"x\" is not a time"),
    ] {
        let (_, notes) = read(&service(options, real)).unwrap();
        assert!(notes.len() == 1 && notes[0].starts_with(wanted), "{notes:?}");
    }
}

#[test]
fn what_would_lose_a_server_or_a_protection_is_an_error() {
    let directory = tempfile::tempdir().unwrap();
    let script = directory.path().join("check");
    std::fs::write(&script, "").unwrap();
    let open = std::os::unix::fs::PermissionsExt::from_mode(0o777);
    std::fs::set_permissions(&script, open).unwrap();
    let as_root = format!("MISC_CHECK {{\nuser root\nmisc_path {}\n}}", script.display());
    for (text, wanted) in [
        (service("lb_kind AIR", ""), "line 3: \"AIR\" is none of NAT"),
        (service("lb_kind TUN type gue", ""), "line 3: gue needs a port"),
        (service("", "MISC_CHECK { user no-such-user }"), "line 5: there is no user"),
        (service("", "HTTP_GET { url { regex_no_match } }"), "line 5: regex_no_match needs"),
        (service("", "HTTP_GET { url { regex (?=a) } }"), "line 5: the pattern"),
        (service("", "HTTP_GET { url { regex a b } }"), "line 5: regex takes one pattern"),
        (service("", &as_root) + "global_defs { enable_script_security }", "line 7: enable_script"),
        ("virtual_server group x {\n}".to_owned(), "line 1: there is no virtual_server_group"),
        ("virtual_server 10.0.0.0/8 80 {\n}".to_owned(), "line 1: \"10.0.0.0/8\" is not a range"),
    ] {
        let error = read(&text).map(drop).unwrap_err();
        assert!(error.starts_with(wanted), "{error}");
    }
}
