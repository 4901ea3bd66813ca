//! The behaviour of keepalived and ipvsadm that an import keeps, and the differences that it reports.

use crate::account::{Concern, Fate};
use crate::config::Pairs;
use crate::{Import, Input, Machine, Options, Program, Refusal, translate};

/// A host whose scripts are all usable.
struct Host<'a> {
    files: &'a [(&'a str, &'a str)],
    has_systemd: bool,
}

impl Machine for Host<'_> {
    fn read(&self, path: &str) -> Option<String> {
        self.files.iter().find(|(own, _)| *own == path).map(|(_, text)| (*text).to_owned())
    }
    fn absolute(&self, path: &str) -> String {
        path.to_owned()
    }
    fn program(&self, _: &str) -> Program {
        Program::Usable
    }
    fn has_user(&self, name: &str) -> bool {
        name == "root"
    }
    fn has_unit(&self, _: &str) -> bool {
        self.has_systemd
    }
}

fn import_on(host: &Host<'_>, texts: &[&str]) -> Result<Import, Refusal> {
    let input = |(number, text): (usize, &&str)| Input {
        name: format!("n{number}.conf"),
        host: None,
        text: crm_text::Text::decode(text.as_bytes()).unwrap(),
    };
    let options = Options { local: "n1".into(), applies: true, ..Options::default() };
    translate(&(1..).zip(texts).map(input).collect::<Vec<_>>(), &options, host)
}

fn import(text: &str) -> Result<Import, Refusal> {
    import_on(&Host { files: &[], has_systemd: true }, &[text])
}

fn with_script(script: &str, conf: &str) -> Import {
    import_on(&Host { files: &[("/s", script)], has_systemd: true }, &[conf]).unwrap()
}

fn instance(body: &str) -> String {
    format!(
        "vrrp_instance A {{\n{body}\ninterface eth0\nvirtual_router_id 1\nvirtual_ipaddress {{\n192.0.2.1\n}}\n}}\n"
    )
}

fn checked(check: &str) -> String {
    format!("vrrp_script c {{\n{check}\n}}\n{}", instance("track_script {\nc\n}"))
}

fn params<'a>(import: &'a Import, id: &str) -> &'a Pairs {
    &import.config.primitives().find(|it| it.id == id).unwrap().params
}

fn values<'a>(import: &'a Import, name: &str) -> Vec<&'a str> {
    import.config.primitives().filter_map(|it| it.params.get(name)).collect()
}

fn concerns(import: &Import) -> Vec<(usize, Concern)> {
    import.account.differences.iter().map(|it| (it.at.line, it.concern)).collect()
}

#[test]
fn a_check_that_stops_or_looks_for_keepalived_gets_a_placeholder() {
    for (script, verb) in [
        ("[ $(ps -C nginx --no-header | wc -l) = 0 ] && systemctl stop keepalived", "stops"),
        ("if [ -e /run/down ]; then kill $(cat /run/keepalived.pid); fi", "stops"),
        ("kill -9 `cat /var/run/keepalived.pid`", "stops"),
        ("/usr/bin/killall keepalived # move", "stops"),
        ("/etc/rc.d/init.d/keepalived stop", "stops"),
        ("sudo service keepalived restart", "stops"),
        ("os.system(\"pkill keepalived\")", "stops"),
        ("pidof nginx || pkill keepalive", "stops"),
        ("killall -0 keepalived", "looks for"),
        ("echo \"$(pidof keepalived)\"", "looks for"),
        ("ps -ef | grep -q [k]eepalived", "looks for"),
    ] {
        let import = with_script(&format!("#!/bin/sh\n{script}"), &checked("script /s"));
        assert_eq!(values(&import, "placeholder"), ["keepalived"], "{script}");
        assert_eq!(params(&import, "A-vrrp").get("track"), Some("c keepalived"));
        assert_eq!(params(&import, "c").get("paused_without"), Some("keepalived"));
        assert_eq!(concerns(&import), [(2, Concern::Behaviour)], "{script}");
        let text = &import.account.differences[0].text;
        assert!(text.starts_with(&format!("/s:2 {verb} keepalived")), "{script}: {text}");
    }
    let process = "vrrp_track_process c {\nprocess keepalived\n}\n".to_owned();
    for conf in
        [checked("script \"killall -0 keepalived\""), process + &instance("track_process {\nc\n}")]
    {
        assert!(
            import(&conf).unwrap().account.differences[0].text.contains("looks for keepalived")
        );
    }
}

#[test]
fn comments_messages_paths_and_untracked_checks_are_no_concern() {
    let script = "# systemctl stop keepalived\ncd /etc/keepalived\necho \"down; keepalived (stop)\" >> /var/log/keepalived.log\n\
                  logger -t keepalived stop\n/etc/keepalived/other.sh # killall keepalived";
    let untracked = format!("vrrp_script c {{\nscript \"pidof keepalived\"\n}}\n{}", instance(""));
    for conf in [checked("script /s"), untracked] {
        let import = with_script(script, &conf);
        assert!(values(&import, "placeholder") == ["keepalived"] && concerns(&import).is_empty());
    }
}

#[test]
fn a_script_beside_its_caller_is_found() {
    for call in ["cd /etc; pidof nginx || ./a.sh", ". $(dirname $0)/a.sh", "$DIR/a.sh"] {
        let files = [("/etc/s", call), ("/etc/a.sh", "pkill keepalived")];
        let host = Host { files: &files, has_systemd: true };
        let import = import_on(&host, &[&checked("script /etc/s")]).unwrap();
        assert_eq!(concerns(&import), [(2, Concern::Behaviour)], "{call}");
    }
}

#[test]
fn editing_the_file_or_reading_the_journal_loses_failover() {
    for script in [
        "sed -i 's/priority 100/priority 50/' /etc/keepalived/keepalived.conf",
        "cp /etc/keepalived/backup.conf /etc/keepalived/keepalived.conf",
        "journalctl -u keepalived -n1 | grep -q MASTER",
    ] {
        let import = with_script(script, &checked("script /s"));
        assert_eq!(concerns(&import), [(2, Concern::Failover)], "{script}");
    }
}

#[test]
fn called_scripts_are_read_too() {
    let files = [("/a.sh", ". /b\n/a.sh"), ("/b", "\npkill keepalived")];
    let host = Host { files: &files, has_systemd: true };
    let import = import_on(&host, &[&checked("script \"timeout 1 /a.sh\"")]).unwrap();
    assert!(import.account.differences[0].text.starts_with("/b:2 stops"));
}

#[test]
fn a_notify_script_that_restarts_keepalived_ends_before_the_placeholder() {
    let import = with_script("systemctl restart keepalived", &instance("notify /s"));
    assert_eq!(params(&import, "A-vrrp").get("track"), Some("keepalived"));
    assert!(import.config.render().contains("Optional: A-vrrp-clone:stop keepalived-clone:stop"));
}

#[test]
fn what_a_placeholder_cannot_imitate_loses_failover() {
    for (script, has_systemd, edit) in [
        ("kill $(cat /run/keepalived/keepalived.pid)", true, "use /run/keepalived.pid"),
        ("grep MASTER /tmp/keepalived.data", true, "ip address show"),
        ("pkill keepalived; /usr/sbin/keepalived -D", true, "systemctl start keepalived"),
        ("pgrep -f /usr/sbin/keepalived", true, "without a path"),
        ("docker stop keepalived", true, "pkill keepalived"),
        ("kill $PPID", true, "pkill keepalived"),
        ("/etc/init.d/keepalived stop", false, "pkill keepalived"),
    ] {
        let host = Host { files: &[("/s", script)], has_systemd };
        let import = import_on(&host, &[&checked("script /s")]).unwrap();
        assert_eq!(concerns(&import), [(2, Concern::Failover)], "{script}");
        let text = &import.account.differences[0].text;
        assert!(text.starts_with("/s:1 ") && text.contains(edit), "{text}");
    }
    let bfd = import(&instance("track_bfd {\nb\n}")).unwrap();
    assert_eq!(concerns(&bfd), [(2, Concern::Failover)]);
}

#[test]
fn a_real_server_whose_script_forces_the_failover_loses_it() {
    let conf = "virtual_server 192.0.2.1 3306 {\nprotocol TCP\nreal_server 192.0.2.11 3306 {\nnotify_down /s\n}\n}\n";
    for (script, concern) in [
        ("pkill keepalived", Concern::Failover),
        ("ip addr del 192.0.2.1/32 dev eth0", Concern::Failover),
        ("logger down", Concern::Behaviour),
    ] {
        let import = with_script(script, &format!("{conf}{}", instance("")));
        assert_eq!(concerns(&import), [(4, concern)], "{script}");
    }
}

#[test]
fn a_small_weight_is_a_mistake_only_if_the_script_never_gets_to_stop_keepalived() {
    let host = Host { files: &[("/s", "nginx\nsleep 2\nkillall keepalived")], has_systemd: true };
    for (interval, expected) in
        [(3, &[][..]), (2, &["is killed after 2 s", "never cause a failover"])]
    {
        let conf = checked(&format!("script /s\ninterval {interval}\nweight -2"));
        let first = conf.replace("interface", "priority 150\ninterface");
        let import = import_on(&host, &[&first, &conf]).unwrap();
        let found: Vec<_> =
            import.account.mistakes.iter().filter(|it| it.at.file == "n1.conf").collect();
        assert_eq!(found.len(), expected.len(), "{found:?}");
        assert!(found.iter().zip(expected).all(|(it, part)| it.text.contains(part)), "{found:?}");
    }
}

#[test]
fn strict_mode_keeps_nopreempt_and_drops_the_delay() {
    let value = |body: &str, name| {
        let text = format!("global_defs {{\nvrrp_strict\n}}\n{}", instance(body));
        params(&import(&text).unwrap(), "A-vrrp").get(name).map(str::to_owned)
    };
    let master = "state MASTER\npriority 100\nnopreempt";
    assert_eq!(value(master, "preempt").as_deref(), Some("false"));
    assert_eq!(value(&format!("{master}\nstrict_mode off"), "preempt"), None);
    assert_eq!(value("priority 100\npreempt_delay 300", "preempt_delay"), None);
}

#[test]
fn the_tolerated_silence_is_kept() {
    for (body, token, differences) in [
        ("advert_int 1", None, 0),
        ("advert_int 5", Some("15000"), 0),
        ("advert_int 255", Some("600000"), 0),
        ("advert_int 0.1\nversion 3", None, 1),
    ] {
        let import = import(&instance(body)).unwrap();
        assert_eq!(Pairs(import.cluster.totem.clone()).get("token"), token);
        assert_eq!(concerns(&import).len(), differences);
        assert_eq!(import.account.files[0].lines[1].fate == Fate::Translated, differences == 0);
    }
}

#[test]
fn the_script_for_a_rival_and_repeated_announcements_are_translated() {
    let rival = import(&instance("notify_master_rx_lower_pri \"/s again\"")).unwrap();
    assert_eq!(values(&rival, "notify_master_rx_lower_pri"), ["/s again"]);
    assert_eq!(concerns(&import(&instance("higher_prio_send_advert true")).unwrap()).len(), 1);

    let global = "global_defs {\nvrrp_garp_master_refresh 60\n}\n";
    for (conf, count) in [
        (instance("garp_master_refresh 10"), &["1"][..]),
        (global.to_owned() + &instance("garp_master_refresh_repeat 2"), &["2"]),
        (global.to_owned() + &instance("garp_master_refresh 0"), &[]),
    ] {
        assert_eq!(values(&import(&conf).unwrap(), "arp_count_refresh"), count, "{conf}");
    }
}

#[test]
fn typographic_quotes_and_a_multicast_source_are_mistakes() {
    for (body, parameter, word) in [
        ("notify_master “/x.sh MASTER”", "user", "typographic"),
        ("mcast_src_ip 224.0.0.18", "source", "multicast"),
    ] {
        let text = crm_text::Text::decode(instance(body).as_bytes()).unwrap();
        let inputs = [Input { name: "f".into(), host: None, text }];
        let options = Options { local: "n1".into(), ..Options::default() };
        let import = translate(&inputs, &options, &crate::Elsewhere).unwrap();
        assert!(
            values(&import, parameter).is_empty() && values(&import, "notify_master").is_empty()
        );
        assert!(import.account.mistakes.iter().any(|it| it.at.line == 2 && it.text.contains(word)));
    }
}

#[test]
fn a_local_user_is_a_recipient_and_a_keyword_is_not() {
    let globals =
        "global_defs {\nnotification_email {\nroot\na@example.org\nsmtp_server 127.0.0.1\n}\n}\n";
    let import = import(&format!("{globals}{}", instance("smtp_alert"))).unwrap();
    assert_eq!(values(&import, "email"), ["root,a@example.org"]);
    assert_eq!(import.account.mistakes.iter().map(|it| it.at.line).collect::<Vec<_>>(), [5]);
}

const TABLE: &str = "\
-A -t 192.0.2.1:80 -s rr
-a -t 192.0.2.1:80 -r 10.0.0.1:80 -g -w 1
-a -t 192.0.2.1:80 -r 10.0.0.2:80 -g -w 3
# the same servers
-A -t 192.0.2.1:443 -s rr
-a -t 192.0.2.1:443 -r 10.0.0.1:443 -g -w 1
-a -t 192.0.2.1:443 -r 10.0.0.2:443 -g -w 3
-A -u [2001:db8::1]:53 -s wlc -p 60 -M 64
-a -u [2001:db8::1]:53 -r [2001:db8::2]:5353 -m -w 0
ipvsadm -A -f 7 -s sh -b sh-port
ipvsadm -a -f 7 -r 10.0.0.3:0 -i -w 1 -x 100
";

#[test]
fn the_services_of_a_saved_table_become_directors() {
    let import = import(TABLE).unwrap();
    let shown = |id| {
        let pairs = params(&import, id).0.iter().map(|(name, value)| format!("{name}={value}"));
        pairs.collect::<Vec<_>>().join(", ")
    };
    assert_eq!(import.config.primitives().count(), 3);
    assert_eq!(
        shown("ipvs-tcp-192.0.2.1-80"),
        "virtual=192.0.2.1:80 192.0.2.1:443, real=10.0.0.1 10.0.0.2*3, forward=gate, protocol=tcp, scheduler=rr, checktype=on"
    );
    assert_eq!(
        shown("ipvs-udp-2001-db8--1-53"),
        "virtual=[2001:db8::1]:53, real=[2001:db8::2]:5353*0, forward=masq, protocol=udp, scheduler=wlc, persistent=60, \
         netmask=64, checktype=on"
    );
    assert_eq!(
        shown("ipvs-mark-7"),
        "virtual=7, real=10.0.0.3, forward=ipip, scheduler=sh, checktype=on"
    );
    assert_eq!(concerns(&import), [(10, Concern::Behaviour), (11, Concern::Behaviour)]);
    for line in &import.account.files[0].lines {
        assert_eq!(line.fate == Fate::Syntax, line.line == 4, "{line:?}");
    }
}

#[test]
fn refusals_say_what_a_file_is() {
    for (text, line, words) in [
        (" \n\n", 1, "the file is empty"),
        ("# nothing yet\n", 1, "only comments"),
        ("IP Virtual Server version 1.2.1 (size=4096)\n", 1, "--save -n"),
        (&TABLE.replace("10.0.0.2:80 -g", "10.0.0.2:80 -m"), 3, "one forwarding method"),
        (&TABLE.replace("-w 0", "-w x"), 9, "\"x\" is not a number"),
    ] {
        let refusal = import(text).unwrap_err();
        assert!(refusal.at.line == line && refusal.reason.contains(words), "{refusal}");
    }
}

#[test]
fn a_file_that_is_read_on_a_third_machine_needs_its_host() {
    let nodes = vec![("a".into(), [192, 0, 2, 11].into()), ("b".into(), [192, 0, 2, 12].into())];
    let options = Options { local: "laptop".into(), nodes, ..Options::default() };
    for (host, expected) in [(None, vec![(1, Concern::Failover)]), (Some("a".into()), vec![])] {
        let text = crm_text::Text::decode(instance("").as_bytes()).unwrap();
        let input = Input { name: "keepalived.conf".into(), host, text };
        let import =
            translate(&[input], &options, &Host { files: &[], has_systemd: true }).unwrap();
        assert_eq!(concerns(&import), expected);
    }
}
