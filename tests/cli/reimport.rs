//! Imports of keepalived's files into a cluster that has earlier ones, here a CIB in a file.

use std::process::Command;

use crm_core::cib::{Element, parse};
use crm_import::config::Config;
use crm_import::{Elsewhere, Import, Input, Options};

const USUAL: &str = "/etc/keepalived/keepalived.conf";
const EMPTY: &str = "<cib validate-with='pacemaker-3.9' admin_epoch='0' epoch='0' num_updates='0'><configuration>\
    <crm_config/><nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes><resources/><constraints/>\
    </configuration><status/></cib>";

fn instance(name: &str, id: u8, interface: &str, addresses: &str, rest: &str) -> String {
    let addresses = addresses.replace(' ', "\n");
    format!(
        "vrrp_instance {name} {{\ninterface {interface}\nvirtual_router_id {id}\nvirtual_ipaddress {{\n{addresses}\n}}\n{rest}\n}}\n"
    )
}

fn input(host: &str, path: &str, text: &str) -> Input {
    let text = crm_text::Text::decode(text.as_bytes()).unwrap();
    Input { name: path.into(), host: Some(host.into()), text }
}

fn together(first: &str, second: &str) -> Import {
    let inputs = [input("n1", "n1.conf", first), input("n2", "n2.conf", second)];
    crm_import::translate(&inputs, &Options::default(), &Elsewhere).unwrap()
}

struct Cluster(tempfile::TempDir);

impl Cluster {
    fn new() -> Self {
        let cluster = Self(tempfile::tempdir().unwrap());
        std::fs::write(cluster.0.path().join("cib.xml"), EMPTY).unwrap();
        cluster
    }

    fn crm(&self, words: &[&str]) -> String {
        let mut command = Command::new(env!("CARGO_BIN_EXE_crm"));
        let output = command
            .args(words)
            .current_dir(self.0.path())
            .env("CIB_file", "cib.xml")
            .output()
            .unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && !errors.contains("not a known"), "{words:?}: {errors}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// As `import --apply` commits.
    fn load(&self, text: &str, removed: &[String]) {
        let delete = |is_due: &dyn Fn(&str) -> bool| {
            let xml = self.xml();
            let ids = removed.iter().map(String::as_str).filter(|id| is_due(id));
            let ids: Vec<&str> = ids.filter(|id| xml.contains(&format!(" id=\"{id}\""))).collect();
            if !ids.is_empty() {
                self.crm(&[&["-F", "configure", "delete"], &ids[..]].concat());
            }
        };
        delete(&|id| !self.members(id).is_empty());
        if !text.is_empty() {
            std::fs::write(self.0.path().join("text"), text).unwrap();
            self.crm(&["-F", "apply", "text"]);
        }
        delete(&|_| true);
    }

    fn xml(&self) -> String {
        std::fs::read_to_string(self.0.path().join("cib.xml")).unwrap()
    }

    fn translate(&self, host: &str, path: &str, text: &str) -> Config {
        let options = Options {
            local: host.into(),
            applies: true,
            existing: Some(self.xml()),
            ..Options::default()
        };
        crm_import::translate(&[input(host, path, text)], &options, &Elsewhere).unwrap().config
    }

    /// Imports a file, after which the same import must have nothing to do.
    fn import_from(&self, host: &str, path: &str, text: &str) -> Config {
        let config = self.translate(host, path, text);
        self.load(&config.render(), &config.removed);
        self.assert_settled(host, path, text);
        config
    }

    fn assert_settled(&self, host: &str, path: &str, text: &str) {
        let again = self.translate(host, path, text);
        assert_eq!(
            (again.render(), again.removed),
            (String::new(), Vec::new()),
            "{}",
            self.shown()
        );
    }

    fn import(&self, host: &str, text: &str) -> Config {
        self.import_from(host, USUAL, text)
    }

    fn import_both(&self, text: &str) {
        self.import("n1", text);
        self.import("n2", &text.replace("interface eth0", "interface eth0\npriority 90"));
        self.assert_settled("n1", USUAL, text);
    }

    fn shown(&self) -> String {
        self.crm(&["configure", "show"])
    }

    /// The statements, in any order and with their words in any order.
    fn statements(&self) -> Vec<String> {
        let sorted = |line: &str| {
            // A sync group cannot have the ID that an instance of its name has taken.
            let line = line.replace("A-2", "A");
            let mut words: Vec<_> = line.split_whitespace().collect();
            words.sort_unstable();
            words.join(" ")
        };
        let mut all: Vec<_> = self.shown().replace("\\\n", " ").lines().map(sorted).collect();
        all.sort();
        all
    }

    fn members(&self, group: &str) -> String {
        let cib = parse(&self.xml()).unwrap();
        let group = cib.descendants().find(|it| it.name() == "group" && it.id() == Some(group));
        let members =
            group.into_iter().flat_map(Element::children).filter(|it| it.name() == "primitive");
        members.filter_map(Element::id).collect::<Vec<_>>().join(" ")
    }
}

#[test]
fn each_address_is_written_once() {
    let list: Vec<String> = (1..=100).map(|n| format!("192.0.2.{n}/24")).collect();
    let rest = "virtual_ipaddress_excluded {\n2001:db8::1/64 dev eth1 preferred_lft 0\n}";
    let file = instance("A", 1, "eth0", &list.join(" "), rest);
    let text = together(&file, &file).config.render();
    assert!(list.iter().all(|address| text.matches(address).count() == 1), "{text}");
    assert!(text.contains("more_addresses=\"2001:db8::1/64,nic=eth1,preferred_lft=0\""), "{text}");
    let (objects, _) = text.split_once("\nproperty ").unwrap();
    assert!(text.lines().count() < 24 && objects.len() < file.len() * 3 / 2, "{text}");

    // The reference survives `show`, and follows a change of the list.
    let (cluster, copy) = (Cluster::new(), Cluster::new());
    cluster.load(&text, &[]);
    copy.load(&cluster.shown(), &[]);
    copy.crm(&["resource", "param", "A-addresses", "set", "addresses", "192.0.2.200"]);
    assert!(
        copy.xml().contains("id-ref=\"A-addresses-list\"") && !copy.xml().contains("192.0.2.1/24")
    );
    // Without a constraint that confines them, the resources are those of every node.
    cluster.assert_settled("n2", USUAL, &file);
}

#[test]
fn repeated_imports_converge_on_the_files() {
    let script = "vrrp_script web {\nscript /bin/true\n}\n";
    let extras =
        "track_script {\nweb\n}\nvirtual_routes {\n198.51.100.0/24 via 192.0.2.254\n}\nnopreempt";
    let a = |addresses, rest| instance("A", 1, "eth0", addresses, rest);
    let b = instance("B", 2, "eth0", "192.0.2.9", "");
    let plain = a("192.0.2.1/24 192.0.2.3", "");
    let sync = "vrrp_sync_group A {\ngroup {\nA\nB\n}\n}\n";
    let cluster = Cluster::new();
    for file in [
        format!("{script}{}{b}", a("192.0.2.1 192.0.2.2 192.0.2.3", extras)),
        format!("{plain}{b}"),
        format!("{plain}{b}{sync}"),
        format!("{plain}{b}"),
        plain.clone(),
    ] {
        let fresh = Cluster::new();
        fresh.import_both(&file);
        cluster.import_both(&file);
        assert_eq!(cluster.statements(), fresh.statements(), "{file}\n{}", cluster.shown());
    }
}

#[test]
fn what_another_file_or_the_administrator_wants_stays_and_is_named() {
    let route = "virtual_routes {\n198.51.100.0/24 via 192.0.2.254\n}";
    let (a, b) =
        (instance("A", 1, "eth0", "192.0.2.1", ""), instance("B", 2, "eth0", "192.0.2.2", ""));
    let cluster = Cluster::new();
    cluster.import("n1", &(instance("A", 1, "eth0", "192.0.2.1", route) + &b));
    cluster.import_from("n1", "/etc/second.conf", &instance("C", 3, "eth0", "192.0.2.3", ""));
    let notes = cluster.import("n2", &a).left_behind;
    assert!(notes[0].contains("A-route") && notes[0].contains("file of n1"), "{notes:?}");
    cluster.load("primitive own ocf:crm:Dummy\ngroup B B-addresses own", &[]);

    let config = cluster.import("n1", &a);
    assert_eq!(config.removed, ["A-route-198.51.100.0_24"]);
    let notes = config.left_behind.join("\n");
    assert!(notes.contains("its member own") && notes.contains("from /etc/second.conf"), "{notes}");
    assert_eq!(
        ["A", "B", "C"].map(|id| cluster.members(id)),
        ["A-addresses", "B-addresses own", "C-addresses"]
    );
}

#[test]
fn a_link_local_address_does_not_identify_an_instance() {
    let d = instance("D", 54, "eth0", "fe80::1/64 fd00:77::1/64", "");
    let e = instance("E", 55, "eth1", "fe80::1/64 fd00:78::1/64", "");
    let swapped = format!("{e}{d}").replace("eth0", "eth2").replace("eth1", "eth0");
    for (first, second) in [
        (format!("{d}{e}"), format!("{d}{e}")),
        (format!("{d}{e}"), swapped.clone()),
        (format!("{d}{e}").replace("id 55", "id 54"), swapped.replace("id 55", "id 54")),
        (format!("{d}{e}").replace("fd00:7", "# "), swapped.replace("fd00:7", "# ")),
    ] {
        let import = together(&first, &second);
        let ids: Vec<_> = import.config.primitives().map(|it| &*it.id).collect();
        assert_eq!(ids, ["D-addresses", "keepalived", "D-vrrp", "E-addresses", "E-vrrp"]);
        assert_eq!(import.account.mistakes, []);
        let router = import.config.primitives().find(|it| it.id == "E-vrrp").unwrap();
        assert_eq!(
            router.params_on("n2").get("interface"),
            Some(if second == first { "eth1" } else { "eth0" })
        );
    }
}

#[test]
fn a_cluster_that_release_0_2_has_imported_is_refused_with_the_step_that_converts_it() {
    let file = instance("VI_1", 51, "eth0", "192.0.2.101/24 192.0.2.102/24 192.0.2.103/24", "");
    let cluster = Cluster::new();
    cluster.load(include_str!("../support/imported-by-0.2.crm"), &[]);

    let options = Options { existing: Some(cluster.xml()), ..Options::default() };
    let refusal = crm_import::translate(&[input("n1", USUAL, &file)], &options, &Elsewhere).err();
    let reason = refusal.unwrap().reason;
    let step = "-F configure delete ip-192.0.2.101 ip-192.0.2.102 ip-192.0.2.103";
    assert!(reason.contains(&format!("'crm {step}'")), "{reason}");

    cluster.crm(&Vec::from_iter(step.split(' ')));
    cluster.import("n1", &file);
    cluster.import("n2", &file);
    assert_eq!(cluster.members("VI_1"), "VI_1-addresses");
}

#[test]
fn a_mistake_in_a_list_is_refused_before_it_reaches_the_agent() {
    let cluster = Cluster::new();
    for word in [
        "192.0.2.300",
        "192.0.2.1/33",
        "192.0.2.1,broadcast=x",
        "192.0.2.1,192.0.2.2",
        "2001:db8::1,label=a",
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_crm"));
        command.args([
            "configure",
            "primitive",
            "a",
            "ocf:crm:addresses",
            "nic=eth0",
            &format!("addresses={word}"),
        ]);
        let output = command.env("CIB_file", cluster.0.path().join("cib.xml")).output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && errors.contains("is not a valid address"), "{errors}");
    }
}

#[test]
fn two_thousand_instances_find_their_twins() {
    let one = |n: u32| {
        let (id, address) = (u8::try_from(n % 250 + 1).unwrap(), format!("fe80::1 fd00::{n}:1"));
        instance(&format!("V{n}"), id, &format!("eth{}", n / 250), &address, "")
    };
    let (first, second): (String, String) =
        ((0..2000).map(one).collect(), (0..2000).rev().map(one).collect());
    let import = together(&first, &second);
    assert_eq!((import.config.primitives().count(), import.account.mistakes.len()), (4001, 0));
    assert!(import.config.primitives().all(|it| it.conditional.is_empty()));
}
