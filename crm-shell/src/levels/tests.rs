//! What commands of the smaller levels do, on a file.

mod apply;
mod batches;
mod files;
mod mistakes;

use crm_client::access::FileAccess;
use crm_language::agents::Installed;
use crm_language::agents::fake::Described;
use crm_language::message::Source;

use crate::session::Session;
use crate::settings::Options;

const CIB: &str = "<cib validate-with='pacemaker-3.9' admin_epoch='0' epoch='1' num_updates='0' \
    have-quorum='1'><configuration><crm_config><cluster_property_set id='cib-bootstrap-options'>\
    <nvpair id='cib-bootstrap-options-stonith-enabled' name='stonith-enabled' value='false'/>\
    </cluster_property_set></crm_config><nodes><node id='1' uname='n1'/>\
    <node id='2' uname='n2'/></nodes><resources/><constraints/></configuration><status>\
    <node_state id='1' uname='n1' in_ccm='true' crmd='online' join='member' expected='member'/>\
    <node_state id='2' uname='n2' in_ccm='true' crmd='online' join='member' expected='member'/>\
    </status></cib>";

/// A session on a file of its own.
struct Shell {
    session: Session,
    directory: tempfile::TempDir,
}

impl Shell {
    /// A session that checks what is defined; every agent describes itself so.
    fn checking(agent: &'static str) -> Shell {
        let mut shell = Shell::new();
        shell.session.agents = Box::new(Described(agent));
        shell.session.options.checks = crm_language::draft::Checks::Strict;
        shell
    }

    fn new() -> Shell {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("cib.xml");
        std::fs::write(&file, CIB).unwrap();
        let access = Box::new(FileAccess::new(file));
        // Which agents are installed is no matter of these tests.
        let options = Options { checks: crm_language::draft::Checks::Never, ..Options::default() };
        let session = Session::new(access, Box::new(Installed::new(&[])), options);
        Shell { session, directory }
    }

    fn path(&self, name: &str) -> String {
        self.directory.path().join(name).to_string_lossy().into_owned()
    }

    /// What a batch prints.
    fn say(&mut self, text: &str) -> String {
        self.session.failed = 0;
        self.session.printer.captured = Some(String::new());
        self.session.run_text(Source { name: None, text: text.to_string() });
        self.session.printer.captured.take().unwrap()
    }

    /// A batch that goes well.
    fn good(&mut self, text: &str) -> String {
        let said = self.say(text);
        assert_eq!(self.session.failed, 0, "{text}: {said}");
        said
    }

    /// A batch that is refused.
    fn bad(&mut self, text: &str) {
        let said = self.say(text);
        assert!(self.session.failed > 0, "{text} is accepted: {said}");
    }

    /// A whole run of the shell: its exit status, and what it prints.
    fn batch(&mut self, text: &str) -> (u8, String) {
        self.session.printer.captured = Some(self.say(text));
        let status = self.session.finish();
        (self.session.editor, self.session.exit_status) = (None, 0);
        (status, self.session.printer.captured.take().unwrap())
    }

    fn document(&mut self) -> String {
        self.session.access.cib().unwrap().to_string()
    }

    /// The configuration on disk, once everything that was committed is written.
    fn stored(&mut self) -> String {
        assert_eq!(self.session.finish(), 0);
        self.session.access.cib().unwrap().to_string()
    }
}

#[test]
fn every_carried_wizard_makes_a_configuration_that_can_be_committed() {
    let (all, _) = crm_language::wizard::all(None);
    let value = |p: &crm_language::wizard::Parameter| match p.kind {
        crm_language::wizard::Kind::Address => "192.0.2.7",
        crm_language::wizard::Kind::Integer => "7",
        crm_language::wizard::Kind::Path => "/srv/x",
        _ if p.name == "node" => "n1",
        _ if p.name == "resource" => "thing",
        _ => "word",
    };
    for wizard in all.values() {
        let mut shell = Shell::new();
        if wizard.parameters.iter().any(|p| p.name == "resource") {
            shell.good("configure primitive thing ocf:heartbeat:Dummy");
        }
        if wizard.name == "cluster-fs" {
            shell.good("script run dlm");
        }
        let given: Vec<String> = wizard
            .parameters
            .iter()
            .filter(|p| p.required)
            .map(|p| format!("{}={}", p.name, value(p)))
            .collect();
        shell.good(&format!("script verify {} {}", wizard.name, given.join(" ")));
        assert!(!shell.stored().contains("word"), "{} was only verified", wizard.name);
        shell.good(&format!("script run {} {}", wizard.name, given.join(" ")));
        assert!(shell.stored().contains("<primitive "), "{}", wizard.name);
    }
}

#[test]
fn what_the_scheduler_would_ignore_is_not_committed_unless_forced() {
    for (wrong, why) in [
        ("primitive p ocf:heartbeat:Dummy meta target-role=Master", "promotable"),
        ("primitive p ocf:heartbeat:Dummy meta requires=fencing", "fencing is disabled"),
        ("primitive p ocf:heartbeat:Dummy meta multiple-active=any", "multiple-active"),
        ("primitive p ocf:heartbeat:Dummy\nproperty no-quorum-policy=any", "no-quorum-policy"),
    ] {
        let mut shell = Shell::new();
        let said = shell.say(&format!("configure\n{wrong}\ncommit"));
        assert!(said.contains(why) && shell.session.failed > 0, "{wrong}: {said}");
        let mut shell = Shell::new();
        shell.session.options.force = true;
        shell.good(&format!("configure\n{wrong}\ncommit"));
        assert!(shell.stored().contains("<primitive "), "{wrong}");
    }
    // Without a resource there is nothing to decide.
    Shell::new().good("configure property no-quorum-policy=any");
}

#[test]
fn a_lifetime_and_a_clones_member_are_as_crm_resource_has_them() {
    let mut shell = Shell::new();
    shell.good("configure\nprimitive p ocf:heartbeat:Dummy\nclone c p\ncommit\nup");
    shell.good("resource meta p set priority 3");
    shell.good("resource ban c n2 PT1H");
    let cib = shell.stored();
    assert!(cib.contains("id=\"c-meta_attributes-priority\""), "{cib}");
    assert!(cib.contains("id=\"cli-ban-c-on-n2-lifetime\"") && cib.contains("Z\""), "{cib}");
    shell.good("resource meta p delete priority");
    assert!(!shell.stored().contains("priority"));
}

#[test]
fn only_what_is_chosen_is_shown_as_xml() {
    let mut shell = Shell::new();
    let statements = "primitive a ocf:heartbeat:Dummy\nprimitive b ocf:heartbeat:Dummy\n\
                      rsc_template t ocf:heartbeat:Dummy\ntag x a b\ncolocation c inf: a b x";
    shell.good(&format!("configure\n{statements}\ncommit\nup"));
    let shown = shell.good("configure show xml a");
    assert!(shown.contains("<primitive id=\"a\"") && !shown.contains("_ref"), "{shown}");
    assert!(!shown.contains("<tags"), "{shown}");
}

#[test]
fn a_simulation_takes_no_word_that_it_does_not_know() {
    let mut shell = Shell::new();
    shell.bad("configure simulate score");
}

#[test]
fn a_group_has_each_member_once() {
    let mut shell = Shell::new();
    shell.good("configure\nprimitive p ocf:heartbeat:Dummy\ngroup g p\ncommit");
    let said = shell.say("modgroup g add p");
    assert!(said.contains("p is already in g"), "{said}");
}

#[test]
fn traces_want_a_primitive_and_an_operation_that_it_has() {
    let mut shell = Shell::new();
    shell.good("configure\nprimitive p ocf:heartbeat:Dummy\ngroup g p\ncommit\nup");
    let said = shell.say("resource trace g");
    assert!(said.contains("g is not a primitive"), "{said}");
    shell.bad("resource untrace p start");
    shell.good("resource trace p start\nresource untrace p start");
}

#[test]
fn a_file_that_is_loaded_says_everything_once_and_names_what_it_has() {
    let mut shell = Shell::new();
    shell.good("configure\nprimitive a ocf:heartbeat:Dummy\nlocation l a 1: n1\ncommit\nup");
    let before = shell.stored();
    let file = shell.path("objects");
    for (text, method) in [
        ("primitive b ocf:heartbeat:Dummy\nprimitive b ocf:heartbeat:Dummy", "update"),
        ("location l a 2: n1", "push"),
        ("<nonsense/>", "push"),
    ] {
        std::fs::write(&file, text).unwrap();
        let xml = if text.starts_with('<') { "xml " } else { "" };
        let mut other = Shell::new();
        std::fs::write(other.path("cib.xml"), &before).unwrap();
        other.bad(&format!("configure load {xml}{method} {file}"));
        assert_eq!(other.session.access.cib().unwrap().to_string(), before, "{text}");
    }
}

#[test]
fn scripts_are_listed_shown_and_refused() {
    let mut shell = Shell::new();
    assert!(shell.good("script list").contains("mysql-drbd"));
    assert!(shell.good("script list names server").contains("vip-ipvs"));
    assert!(shell.good("script show virtual-ip").contains("ip=<address>"));
    assert!(shell.good("script json '[\"list\"]'").lines().count() > 10);
    let verified = shell.good("script json '[\"verify\",\"virtual-ip\",{\"ip\":\"192.0.2.1\"}]'");
    assert!(verified.contains("\"ok\":true") && verified.contains("IPaddr2"), "{verified}");
    let missing = shell.say("script json '[\"run\",\"virtual-ip\",{}]'");
    assert!(missing.contains("\"ok\":false"), "{missing}");
    for line in [
        "script run virtual-ip",
        "script run virtual-ip ip=nowhere",
        "script run virtual-ip ip=192.0.2.1 nonsense=1",
        "script run no-such-wizard",
        "script show virtal-ip",
        "script json nonsense",
        "script json '[\"destroy\"]'",
    ] {
        shell.bad(line);
    }
    let mut shell = Shell::new();
    shell.good("script run virtual-ip ip=192.0.2.1");
    shell.bad("script run virtual-ip ip=192.0.2.2");
}

#[test]
fn wizards_are_read_from_a_directory_too() {
    let mut shell = Shell::new();
    let place = shell.directory.path().to_path_buf();
    let text = "about mine\nparameter id resource = own : its name\nconfigure\n\
                primitive %{id} ocf:heartbeat:Dummy\nafter\nmade %{id}\n";
    std::fs::write(place.join("mine.wizard"), text).unwrap();
    std::fs::write(place.join("broken.wizard"), "nonsense").unwrap();
    let name = place.to_string_lossy().into_owned();
    shell.session.options.settings.insert("script_dir".into(), name);
    assert!(shell.good("script list").contains("mine"));
    assert!(shell.good("script run mine id=x1").ends_with("made x1\n"));
    assert!(shell.stored().contains("id=\"x1\""));
}

#[test]
fn a_status_can_be_made_up_and_tried() {
    let mut shell = Shell::new();
    shell.good("configure primitive a ocf:heartbeat:Dummy op monitor interval=10s");
    shell.stored();
    assert_eq!(shell.good("cib cibstatus origin"), "live\n");
    let text = shell.good("configure\ncibstatus\nop start a success n1\nop monitor a 0 n1\nrun");
    assert!(text.contains("Leave") || !text.contains("Move"), "{text}");
    let text = shell.good("node n1 unclean\nquorum true\nrun");
    assert!(text.contains("Move       a           ( n1 -> n2 )") || text.contains("n2"), "{text}");
    assert!(shell.good("simulate nograph").contains("Revised Cluster Status"));
    let changed = shell.good("show changed");
    assert!(
        changed.contains("node n1 unclean") && changed.contains("a_monitor_10000@n1=0"),
        "{changed}"
    );
    shell.good("ticket t1 grant");
    assert!(shell.good("show").contains("t1"));
    let file = shell.path("trial.xml");
    shell.good(&format!("save {file}"));
    assert!(std::fs::read_to_string(&file).unwrap().contains("<primitive"));
    shell.good(&format!("load {file}\norigin"));
    assert_eq!(shell.good("show changed"), "");
    for line in [
        "node n9 online",
        "node n1 sideways",
        "op frobnicate a 0 n1",
        "op start nothing 0 n1",
        "op start a perhaps n1",
        "op start a 0",
        "ticket t1 eat",
        "quorum perhaps",
        "load /nowhere",
        "run fast",
        "show all",
    ] {
        shell.bad(line);
    }
    let now = shell.session.access.cib().unwrap().to_string();
    assert!(!now.contains("ticket_state"), "the cluster's own status was changed");
}

#[test]
fn what_resources_have_in_common_moves_to_a_template() {
    let mut shell = Shell::new();
    shell.good(
        "configure\nprimitive a ocf:heartbeat:Dummy params state=/a fake=x op monitor interval=10s\n\
         primitive b ocf:heartbeat:Dummy params state=/b fake=x op monitor interval=10s\n\
         primitive c ocf:heartbeat:Delay\nassist template a b",
    );
    let text = shell.good("show");
    assert!(text.contains("rsc_template Dummy-template Dummy"), "{text}");
    assert!(text.contains("primitive a @Dummy-template \\\n\tparams state=\"/a\""), "{text}");
    assert_eq!(text.matches("fake=x").count(), 1, "{text}");
    shell.good("assist weak-bond a c");
    let text = shell.good("show");
    assert!(text.contains("colocation weak-bond-a-c inf: ( a c ) bond-a-c"), "{text}");
    for line in ["assist template a c", "assist template c nothing", "assist weak-bond a nothing"] {
        shell.bad(line);
    }
}

#[test]
fn an_old_dump_is_brought_to_todays_words() {
    let mut shell = Shell::new();
    let file = shell.path("old.crm");
    let text = "primitive d ocf:pacemaker:Stateful op monitor interval=10s role=Master\n\
                primitive ip ocf:heartbeat:Dummy meta target-role=Started\n\
                ms ms_d d meta master-max=1 clone-max=2\n\
                colocation c inf: ip:Started ms_d:Master\n\
                order o inf: ms_d:promote ip:start\n\
                property $id=cib-bootstrap-options dc-version=1.0.9 expected-quorum-votes=2 \
                stonith-enabled=false default-resource-stickiness=100\n";
    std::fs::write(&file, text).unwrap();
    shell.good(&format!("configure load --compat replace {file}"));
    let now = shell.stored();
    for wanted in ["<clone id=\"ms_d\"", "promotable", "promoted-max", "role=\"Promoted\""] {
        assert!(now.contains(wanted), "{wanted}: {now}");
    }
    for gone in ["Master", "<master", "expected-quorum-votes", "dc-version", "default-resource"] {
        assert!(!now.contains(gone), "{gone}: {now}");
    }
}

#[test]
fn a_wizard_in_steps() {
    let mut shell = Shell::new();
    // The directory of settings belongs to the process; a name of its own keeps the test apart.
    let name = format!("crm-test-{}", std::process::id());
    let _ = shell.say(&format!("configure template delete {name} force"));
    let mut shell = Shell::new();
    shell.good(&format!("configure template new {name} virtual-ip params ip=192.0.2.9 id=addr"));
    assert!(shell.good("configure template list").contains(&name));
    assert!(shell.good("configure template list templates").contains("virtual-ip"));
    assert!(shell.good("configure template show").contains("ip=192.0.2.9"));
    shell.good(&format!("configure template load {name}"));
    shell.good(&format!("configure template apply {name}"));
    assert!(shell.stored().contains("id=\"addr\""));
    for line in [
        format!("configure template new {name} virtual-ip"),
        "configure template new x no-such-wizard".into(),
        "configure template show nothing-of-the-kind".into(),
        "configure template load nothing-of-the-kind".into(),
        "configure template edit".into(),
    ] {
        shell.bad(&line);
    }
    let mut shell = Shell::new();
    shell.good(&format!("configure template delete {name} force"));
}

#[test]
fn advised_operations_are_added_only_if_a_setting_asks_for_it() {
    let mut shell = Shell::checking(
        "<resource-agent name='A'><parameters/><actions><action name='start' timeout='40s'/>\
         <action name='monitor' timeout='30s' interval='15s'/><action name='meta-data' timeout='5s'/>\
         </actions></resource-agent>",
    );
    shell.good("configure\nprimitive plain ocf:heartbeat:A\ncommit\nup\noptions set core.has_ra_advised_op yes");
    shell.good(
        "configure\nprimitive all ocf:heartbeat:A\nprimitive typed ocf:heartbeat:A op monitor interval=60s\n\
         primitive device stonith:A\ncommit\nup",
    );
    let mut operations = |id: &str| {
        let text = shell.good(&format!("configure show {id}")).replace('\\', "");
        text.split_whitespace().skip(3).collect::<Vec<_>>().join(" ")
    };
    assert_eq!((operations("plain"), operations("device")), (String::new(), String::new()));
    assert_eq!(
        operations("all"),
        "op start interval=0s timeout=40s op monitor interval=15s timeout=30s"
    );
    assert_eq!(
        operations("typed"),
        "op monitor interval=60s timeout=30s op start interval=0s timeout=40s"
    );
}

#[test]
fn settings_do_what_they_say() {
    let mut shell = Shell::new();
    // Setting an option turns the checks on again.
    shell.session.agents = Box::new(Described(
        "<resource-agent name='Dummy'><parameters><parameter name='fake'/></parameters></resource-agent>",
    ));
    shell.good(
        "configure\nprimitive b ocf:heartbeat:Dummy meta target-role=Started\n\
         primitive a ocf:heartbeat:Dummy\ngroup g b a\ncommit\nup",
    );
    // b's own wish stays, or follows.
    shell.good("options manage-children never\nresource stop g");
    let text = shell.good("configure show b g");
    assert!(text.contains("target-role=Started") && text.contains("target-role=Stopped"), "{text}");
    shell.good("options manage-children always\nresource start g");
    assert_eq!(shell.good("configure show b g").matches("target-role").count(), 1);
    assert!(shell.good("configure show type:primitive").starts_with("primitive a"));
    shell.good("options sort-elements no");
    assert!(shell.good("configure show type:primitive").starts_with("primitive b"));
    shell.good(
        "options set obscure_pattern fa*\nconfigure primitive x ocf:heartbeat:Dummy params fake=y",
    );
    assert!(shell.good("configure show x").contains("fake=\"******\""));
    shell.good("options reset");
    assert!(shell.good("configure show x").contains("fake=y"));
    for (line, program) in [("editor", "nano -w"), ("pager", "more")] {
        shell.good(&format!("options {line} '{program}'"));
        assert!(shell.good(&format!("options show {line}")).contains(program));
    }
    for line in ["options wait x", "options set nothing 1", "options show nothing"] {
        shell.bad(line);
    }
}

#[test]
fn every_command_of_crmsh_exists_or_says_why_not() {
    // The commands of crmsh 4.4 with their aliases, by level.
    let levels = include_str!("crmsh-commands.txt").lines().map(|l| l.split_once(": ").unwrap());
    let missing: Vec<String> = levels
        .flat_map(|(level, names)| names.split(' ').map(move |name| (level, name)))
        .filter(|(level, name)| {
            let level = match *level {
                "root" => Some(crate::table::Level::Root),
                name => crate::table::Level::from_name(name),
            };
            let known = |l| {
                matches!(
                    crate::table::find(l, name, false),
                    crate::table::Found::Exact(_) | crate::table::Found::Old(_)
                )
            };
            !level.is_some_and(known)
        })
        .map(|(level, name)| format!("{level} {name}"))
        .collect();
    assert!(missing.is_empty(), "missing: {missing:?}");
}

#[test]
fn members_stay_when_their_xml_is_edited() {
    let mut shell = Shell::new();
    shell.good(
        "configure\nprimitive a Dummy op monitor interval=10s\nprimitive b Dummy\ngroup g a b\n\
         clone c g\nlocation l c 1: n1\nfilter \"sed 's/10s/13s/g'\" xml\ncommit\n",
    );
    let stored = shell.stored();
    for part in ["13s", "id=\"a\"", "id=\"b\"", "<group id=\"g\"", "<clone id=\"c\"", "id=\"l\""] {
        assert!(stored.contains(part), "{part}: {stored}");
    }
}

#[test]
fn a_skill_level_keeps_from_what_is_beyond_it() {
    let mut shell = Shell::new();
    shell.good("options skill-level administrator");
    assert!(shell.say("configure role r read xpath:/cib").contains("skill level 'expert'"));
    shell.good("configure show");
    shell.good("options skill-level operator");
    assert!(shell.say("configure show").contains("skill level 'administrator'"));
    shell.good("configure\nhelp\nup\nnode show");
}

#[test]
fn keywords_are_shown_in_capitals() {
    let mut shell = Shell::new();
    shell.good("configure\nprimitive a Dummy params fake=1 op monitor interval=10s\n");
    shell.session.printer.paint("uppercase");
    let said = shell.good("show a cib-bootstrap-options");
    let wanted = "PRIMITIVE a Dummy \\\n\tPARAMS fake=1 \\\n\tOP monitor interval=10s\n\
                  PROPERTY cib-bootstrap-options: \\\n\tstonith-enabled=false\n";
    assert_eq!(said, wanted);
}

#[test]
fn the_pasted_properties_of_an_old_cluster_are_converted() {
    let mut shell = Shell::new();
    shell.session.interactive = true;
    let said = shell.good(
        "configure\nproperty dc-version=1.1.10 expected-quorum-votes=2 default-resource-stickiness=7\ncommit\n",
    );
    assert!(said.contains("expected-quorum-votes=2 is left out"), "{said}");
    let shown = shell.good("show");
    assert!(shown.contains("\tresource-stickiness=7") && !shown.contains("votes"), "{shown}");
}

#[test]
fn what_crmsh_4_refuses_comes_with_the_newest_schema() {
    let mut shell = Shell::new();
    let bundle = "configure\nbundle b podman image=web\ncommit";
    shell.bad(bundle);
    shell.bad("property");
    shell.good("upgrade\ncommit");
    shell.good("bundle b podman image=web\ncommit");
    assert_eq!(shell.good("show b").trim(), "bundle b \\\n\tpodman image=web");
    assert!(shell.good("property").contains("no-quorum-policy"));
}

#[test]
fn a_property_explains_itself() {
    let mut shell = Shell::new();
    let said = shell.good("configure property no-quorum-policy --help");
    assert!(said.contains("freeze") && said.contains("default: stop"), "{said}");
    shell.bad("configure property no-such-thing --help");
}

#[test]
fn related_finds_resources_by_a_part_of_their_agent_unless_an_object_has_that_name() {
    let mut shell = Shell::new();
    shell.good("configure\nprimitive vip IPaddr2\nprimitive Dum ocf:pacemaker:Stateful");
    shell.good("primitive d Dummy\ncommit");
    for (part, first) in [("ipad", "vip "), ("ocf:heartbeat:dum", "d "), ("Dum", "Dum ")] {
        let shown = shell.good(&format!("show related:{part}"));
        assert!(
            shown.starts_with(&format!("primitive {first}")) && shown.lines().count() == 1,
            "{shown}"
        );
    }
}

#[test]
fn tags_that_name_each_other_in_a_circle_are_followed_once() {
    let mut shell = Shell::new();
    let tags = "<tags><tag id='a'><obj_ref id='b'/></tag><tag id='b'><obj_ref id='a'/><obj_ref id='p'/></tag></tags>";
    let cib = CIB.replace("</configuration>", &format!("{tags}</configuration>"));
    std::fs::write(shell.path("cib.xml"), cib).unwrap();
    shell.good("configure primitive p ocf:heartbeat:Dummy");
    shell.good("resource stop a");
    assert!(shell.good("configure show p").contains("target-role=Stopped"));
}

#[test]
fn a_required_parameter_is_deleted_only_by_force() {
    let mut shell = Shell::checking(
        "<resource-agent name='Dummy'><parameters><parameter name='a' required='1'/>\
         <parameter name='b'/></parameters></resource-agent>",
    );
    shell.good("configure primitive p ocf:heartbeat:Dummy params a=1 b=2");
    shell.good("resource param p delete b");
    shell.bad("resource param p delete a");
    shell.session.failed = 0;
    shell.good("resource param p show a");
    shell.session.options.force = true;
    shell.good("resource param p delete a");
    shell.bad("resource param p show a");
}
