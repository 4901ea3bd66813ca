//! Slips that the schema would accept, and notation of older Pacemaker releases that must keep working.

use super::Shell;

const AGENT: &str =
    "<resource-agent name='x'><parameters><parameter name='server'/></parameters></resource-agent>";

fn shell() -> Shell {
    let mut shell = Shell::checking(AGENT);
    shell.good("configure\nproperty stonith-enabled=false\nprimitive web ocf:x:web\ncommit\nup");
    shell.stored();
    shell
}

#[test]
fn a_stray_keyword_in_an_operation_gets_a_warning() {
    for (words, message) in [
        ("timeout 90s", "write timeout=<value> without spaces"),
        ("metta target-role=Stopped", "did you mean 'meta'?"),
    ] {
        let (status, said) = shell()
            .batch(&format!("configure primitive a ocf:x:web op monitor interval=9s {words}"));
        assert!(status == 0 && said.contains(message), "{said}");
    }
}

#[test]
fn a_misspelled_score_gets_a_warning() {
    let (status, said) = shell().batch("configure location l web rule -infinty: defined x");
    assert!(status == 0 && said.contains("write '-inf:'"), "{said}");
}

#[test]
fn a_replaced_property_is_converted_unless_the_schema_of_a_file_refuses_it() {
    for (schema, expected) in [("pacemaker-3.9", 1), ("pacemaker-4.0", 0)] {
        let mut shell = shell();
        assert_eq!(shell.batch(&format!("configure\nschema {schema}\ncommit\nup")).0, 0);
        let (status, said) = shell.batch("configure property default-resource-stickiness=100");
        assert!(
            status == expected && said.contains("'rsc_defaults resource-stickiness=100'"),
            "{said}"
        );
        assert_eq!(shell.document().contains("name=\"resource-stickiness\""), expected == 0);
    }
}

#[test]
fn an_undeclared_parameter_is_set_unless_it_resembles_a_declared_one() {
    let mut shell = shell();
    let said = shell.good("resource param web set deployed 2026");
    assert!(said.contains("WARNING") && shell.stored().contains("value=\"2026\""), "{said}");
    shell.bad("resource param web set sever db1");
}

#[test]
fn a_value_that_differs_between_two_sets_is_shown_with_a_warning() {
    let mut shell = shell();
    shell.batch("configure primitive two Dummy meta 1: a=x b=z meta 2: a=y b=z");

    let said = shell.good("resource meta two show a");
    assert!(said.contains("a has different values in several sets"), "{said}");
    assert_eq!(shell.good("resource meta two show b"), "z\n");
}

#[test]
fn the_old_word_for_a_default_gets_a_warning() {
    let said = shell().good("resource meta web set is-managed default");
    assert!(said.contains("is-managed=default is deprecated, and means true"), "{said}");
}

#[test]
fn a_short_host_name_leads_to_its_node() {
    let mut shell = shell();
    shell.batch("configure node db7.example.net");
    let said = shell.say("node standby db7");
    assert!(said.contains("did you mean 'db7.example.net'?"), "{said}");
}

#[test]
fn replacing_a_tag_with_its_members_is_no_error() {
    let mut shell = shell();
    shell.batch("configure tag t web");
    std::fs::write(shell.path("new.crm"), "property stonith-enabled=false\n").unwrap();
    let (status, said) = shell.batch(&format!("configure load replace {}", shell.path("new.crm")));
    assert!(status == 0 && !said.contains("ERROR") && !shell.stored().contains("<tag "), "{said}");
}

#[test]
fn a_request_for_a_dry_run_is_not_taken_for_a_value() {
    let mut shell = shell();
    shell.good("resource param web set server --verbose");
    shell.bad("resource param web set server --dry-run");
}
