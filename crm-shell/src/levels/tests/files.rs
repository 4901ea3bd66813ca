//! What people bring in files, and type as they know it from elsewhere.

use super::Shell;

const AGENT: &str = "<resource-agent name='x'><parameters><parameter name='server'/></parameters>\
    <actions><action name='start' timeout='20s'/><action name='stop' timeout='120s'/>\
    <action name='monitor' timeout='20s' interval='10s'/></actions></resource-agent>";

impl Shell {
    /// A file for this shell; its path.
    fn file(&self, name: &str, text: &str) -> String {
        std::fs::write(self.path(name), text).unwrap();
        self.path(name)
    }

    fn load(&mut self, text: &str) -> String {
        let file = self.file("loaded.crm", text);
        self.good(&format!("configure load update {file}"))
    }

    fn saved(&mut self) -> String {
        let file = self.path("saved.crm");
        self.good(&format!("configure save {file}"));
        std::fs::read_to_string(file).unwrap()
    }
}

#[test]
fn the_id_of_defaults_needs_no_colon() {
    let mut shell = Shell::new();
    shell.load(
        "op_defaults my-ops \\\n  timeout=600 record-pending=true\nrsc_defaults rsc-options \\\n\
         resource-stickiness=1000\nproperty cib-bootstrap-options cluster-name=x\n",
    );
    let stored = shell.stored();
    for part in ["id=\"my-ops-timeout\"", "id=\"rsc-options-resource-stickiness\"", "cluster-name"]
    {
        assert!(stored.contains(part), "{part}: {stored}");
    }
    assert!(!stored.contains("name=\"my-ops\"") && !stored.contains("name=\"rsc-options\""));
    shell.bad("configure property cluster-name");
}

#[test]
fn names_without_a_value_come_back_from_a_saved_file() {
    let mut shell = Shell::new();
    let xml = "<configuration><crm_config><cluster_property_set id='cib-bootstrap-options'>\
        <nvpair id='a' name='stonith-enabled' value='false'/><nvpair id='b' name='cluster-name'/>\
        </cluster_property_set></crm_config><rsc_defaults><meta_attributes id='rsc-options'>\
        <nvpair id='c' name='migration-threshold'/></meta_attributes></rsc_defaults></configuration>";
    let file = shell.file("old.xml", xml);
    shell.good(&format!("configure load xml replace {file}"));
    let (stored, saved) = (shell.stored(), shell.saved());
    assert!(stored.contains("<nvpair id=\"b\" name=\"cluster-name\"/>"), "{stored}");
    assert!(!saved.contains("xml"), "{saved}");
    let file = shell.path("saved.crm");
    shell.good(&format!("configure load replace {file}"));
    assert_eq!(shell.saved(), saved);
    shell.good("configure filter \"sed s/false/true/\"");
    assert!(shell.stored().contains("name=\"stonith-enabled\" value=\"true\""));
}

#[test]
fn properties_of_old_clusters_become_what_they_are_today() {
    let mut shell = Shell::new();
    let said = shell.load(
        "node n1\nprimitive p ocf:heartbeat:Dummy\nproperty $id=\"cib-bootstrap-options\" \\\n\
         cluster-infrastructure=\"cman\" expected-quorum-votes=\"2\" no_quorum_policy=stop \\\n\
         default-resource-stickiness=\"100\" default-action-timeout=30s stonith-enabled=\"false\"\n",
    );
    for part in [
        "cluster-infrastructure=cman is left out: the cluster writes it itself",
        "expected-quorum-votes=2 is left out",
        "it is 'rsc_defaults resource-stickiness=100' now",
        "no_quorum_policy is no-quorum-policy now",
    ] {
        assert!(said.contains(part), "{part}: {said}");
    }
    let stored = shell.stored();
    for part in ["id=\"rsc-options-resource-stickiness\"", "id=\"op-options-timeout\""] {
        assert!(stored.contains(part), "{part}: {stored}");
    }
    let said = shell.say("configure property default-resource-stickiness=100");
    assert!(said.contains("'rsc_defaults resource-stickiness=100'"), "{said}");
}

#[test]
fn a_backup_of_an_old_cluster_is_upgraded() {
    let mut shell = Shell::new();
    let xml = "<cib validate-with='pacemaker-1.2' admin_epoch='0' epoch='9' num_updates='0'>\
        <configuration><crm_config><cluster_property_set id='cib-bootstrap-options'>\
        <nvpair id='a' name='default-resource-stickiness' value='5'/></cluster_property_set></crm_config>\
        <nodes><node id='n1' uname='n1' type='normal'/></nodes><resources>\
        <primitive id='p' class='ocf' provider='x' type='y'/></resources><constraints/>\
        </configuration><status/></cib>";
    let file = shell.file("backup.xml", xml);
    let said = shell.good(&format!("configure load xml update {file}"));
    assert!(said.contains("has the schema pacemaker-1.2"), "{said}");
    let stored = shell.stored();
    assert!(stored.contains("name=\"resource-stickiness\" value=\"5\""), "{stored}");
    shell.load("node n3:normal\n");
    assert!(!shell.stored().contains("normal"));
}

#[test]
fn a_remote_node_and_its_connection_may_have_one_name() {
    let mut shell = Shell::new();
    shell.load("node r1:remote\nprimitive r1 ocf:pacemaker:remote params server=192.0.2.9\n");
    assert!(shell.stored().contains("<primitive id=\"r1\""));
}

#[test]
fn a_remote_node_gets_its_roles_through_the_name_of_a_target() {
    let mut shell = Shell::new();
    shell.load(
        "primitive r1 ocf:pacemaker:remote\nrole all read xpath:/cib\nacl_target r1-access name=r1 all\n",
    );
    assert!(
        shell.stored().contains("<acl_target id=\"r1-access\" name=\"r1\""),
        "{}",
        shell.stored()
    );
}

#[test]
fn what_becomes_of_constraints_is_said() {
    let mut shell = Shell::new();
    shell.good(
        "configure\nprimitive a Dummy\nprimitive b Dummy\nprimitive c Dummy\nlocation one { a b } inf: n1\n\
         location two a 5: n2\ncolocation three inf: c a\ncommit\nup",
    );
    let said = shell.good("configure group g a b");
    assert!(said.contains("location:one is about g now, it was about a"), "{said}");
    let said = shell.good("configure delete g");
    for part in [
        "location:one is about a, b now",
        "location:two is about a now",
        "colocation:three is about a",
    ] {
        assert!(said.contains(part), "{part}: {said}");
    }
    let shown = shell.good("configure show");
    assert!(shown.contains("location one { a b } inf: n1"), "{shown}");
    assert!(shown.contains("location two a 5: n2"), "{shown}");
}

#[test]
fn a_ban_can_be_cleared_after_its_resource_was_regrouped() {
    for (before, banned, change, cleared) in
        [("group g a b\n", "g", "delete g", "a"), ("", "a", "group g a b", "g")]
    {
        let mut shell = Shell::new();
        shell.load(&format!("primitive a Dummy\nprimitive b Dummy\n{before}"));
        shell.good(&format!("resource ban {banned} n1"));
        shell.good(&format!("configure {change}"));
        assert!(shell.stored().contains("cli-ban-"), "{change}");

        shell.good(&format!("resource clear {cleared}"));
        assert!(!shell.stored().contains("cli-ban-"), "{change}");
    }
}

#[test]
fn every_letter_is_saved_as_it_is() {
    let mut shell = Shell::new();
    shell.load("primitive web Dummy description=\"Größe\"\nprimitive db Dummy params fake=主库\n");
    let saved = shell.saved();
    assert!(saved.contains("description=Größe") && saved.contains("fake=主库"), "{saved}");
    let file = shell.path("saved.crm");
    shell.good(&format!("configure load replace {file}"));
    assert_eq!(shell.saved(), saved);
}

#[test]
fn a_finding_points_at_the_operation_that_it_is_about() {
    let mut shell = Shell::checking(AGENT);
    let said = shell.load(
        "primitive db ocf:x:y \\\n op start timeout=30s interval=0 \\\n op monitor timeout=30s \
         interval=10s \\\n op stop timeout=30s interval=0\n",
    );
    assert!(said.contains("loaded.crm:4:10: db: timeout 30s of stop"), "{said}");
    let said = shell.say("configure primitive timeout ocf:x:y op monitor interval=5s timeout=7s");
    assert!(said.contains(&format!("\n  {}^~~~~~~~~~", " ".repeat(59))), "{said}");
}

#[test]
fn an_operation_that_nobody_knows_is_refused_at_once() {
    let mut shell = Shell::checking(AGENT);
    let said = shell.say("configure\nprimitive p ocf:x:y op monitr interval=10s\n");
    assert!(said.contains("did you mean 'monitor'?"), "{said}");
    shell.bad("commit");
}

#[test]
fn connections_to_remote_nodes_stand_alone() {
    let mut shell = Shell::checking(AGENT);
    let ops = "op monitor interval=10s";
    let said = shell.load(&format!(
        "primitive r ocf:pacemaker:remote params server=192.0.2.9 {ops}\nprimitive a ocf:x:y {ops}\n\
         primitive b ocf:x:y {ops}\ngroup g r a\norder o b r\n"
    ));
    assert!(said.contains("g: r connects to a remote node"), "{said}");
    assert!(said.contains("o: r connects to a remote node"), "{said}");
    assert!(shell.good("configure lint").contains("remote-connection"));
}

#[test]
fn a_group_is_made_whole_or_not_at_all() {
    let mut shell = Shell::new();
    shell.good("configure\nprimitive vip Dummy\nprimitive web Dummy\ncommit\nup");
    let said = shell.say("configure group g vip webb");
    assert!(said.contains("missing object webb; did you mean 'web'?"), "{said}");
    shell.bad("configure group g vip something-else");
    let file = shell.file("group.crm", "group g vip something-else\n");
    shell.bad(&format!("configure load update {file}"));
    shell.session.failed = 0;
    assert!(!shell.stored().contains("<group"));
}

#[test]
fn control_characters_stay_out_of_the_configuration() {
    let mut shell = Shell::new();
    shell.bad("node attribute n1 set motd \"\x1b[2J\"");
    shell.session.failed = 0;
    assert!(!shell.stored().contains("motd"));
}
