//! Configurations in older notation on the newest schema, and mistakes that must not pass.

use crm_client::access::FileAccess;

use super::cluster::{self, Said};

/// A CIB in a file.
struct File(tempfile::TempDir);

impl File {
    fn new(schema: &str, constraints: &str) -> File {
        let file = File(tempfile::tempdir().unwrap());
        let cib = format!(
            "<cib validate-with='{schema}' epoch='1' num_updates='0' admin_epoch='0'><configuration><crm_config>\
             <cluster_property_set id='cib-bootstrap-options'><nvpair id='o' name='stonith-enabled' value='false'/>\
             </cluster_property_set></crm_config><nodes><node id='1' uname='n1'/></nodes><resources>\
             <primitive id='web' class='ocf' provider='x' type='y'/><primitive id='vip' class='ocf' provider='x' type='y'/>\
             <primitive id='fs' class='ocf' provider='x' type='y'/><primitive id='st' class='ocf' provider='x' type='y'/>\
             </resources><constraints>{constraints}</constraints></configuration><status/></cib>"
        );
        file.write("cib.xml", &cib);
        file
    }

    fn write(&self, name: &str, text: &str) -> String {
        let path = self.0.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    }

    fn run(&self, lines: &str) -> Said {
        cluster::run(Box::new(FileAccess::new(self.0.path().join("cib.xml"))), lines)
    }

    /// Commits statements whose agents are not installed; the schema is checked all the same.
    fn configure(&self, lines: &str) -> String {
        let said = self.run(&format!(
            "options check-mode relaxed\noptions check-frequency never\nconfigure\n{lines}\n"
        ));
        assert_eq!(said.status, 0, "{lines}\n{}", said.text);
        said.text
    }

    fn show(&self) -> String {
        self.run("configure show").text.replace(" \\\n\t", " ")
    }
}

const OLD: &str = "\
ms st-clone st meta master-max=1 notify=true
location x web rule 10: a eq 1 rule 20: b eq 1
location sets { web vip } rule 1: a eq 1 rule 2: b eq 1
property remove-after-stop=false crmd-transition-delay=0s stonith-action=poweroff
primitive bare ocf:x:y params other=1";

#[test]
fn older_notation_is_converted_when_typed_or_loaded() {
    let (typed, loaded) = (File::new("pacemaker-4.0", ""), File::new("pacemaker-4.0", ""));
    let said = typed.configure(OLD);
    assert!(said.contains("remove-after-stop is left out"), "{said}");
    let load = format!("load update {}", loaded.write("old.crm", OLD));
    loaded.configure(&load);
    let shown = typed.show();
    assert_eq!(loaded.show(), shown);
    for line in [
        "clone st-clone st meta master-max=1 notify=true promotable=true",
        "location x web rule 10: a eq 1",
        "location x.rule-2 web rule 20: b eq 1",
        "location sets.rule-2 { web vip } rule 2: b eq 1",
        "primitive bare ocf:x:y params other=1",
    ] {
        assert!(shown.lines().any(|l| l == line), "no {line} in\n{shown}");
    }
    assert!(shown.contains(" transition-delay=0s stonith-action=off"), "{shown}");
    loaded.configure(&load);
    assert_eq!(loaded.show(), shown, "loading again changes nothing");
}

#[test]
fn the_rules_of_a_split_location_go_with_it() {
    let file = File::new("pacemaker-4.0", "");
    file.configure("location x web rule 1: a eq 1 rule 2: b eq 1 rule 3: c eq 1");
    let shorter = file.write("x.crm", "location x web rule 1: a eq 1 rule 5: b eq 1");
    assert!(file.configure(&format!("load update {shorter}")).contains("x.rule-3 deleted"));
    assert!(file.show().contains("rule 5: b") && !file.show().contains("c eq"), "{}", file.show());
    file.configure("delete x");
    assert!(!file.show().contains("location"), "{}", file.show());
}

#[test]
fn an_older_schema_keeps_the_older_notation() {
    let file = File::new("pacemaker-3.9", "");
    file.configure("ms m st\nlocation x web rule 10: a eq 1 rule 20: b eq 1");
    assert!(file.show().contains("ms m st") && !file.show().contains("rule-2"), "{}", file.show());
}

const LIFETIME: &str = "<rsc_location id='for-now' rsc='web' node='n1' score='100'><lifetime>\
    <rule id='r' score='INFINITY'><date_expression id='d' operation='lt' end='2030-01-01'/></rule>\
    </lifetime></rsc_location>";

#[test]
fn what_cannot_be_converted_is_refused_with_the_way_out() {
    let file = File::new("pacemaker-4.0", "");
    let statement = format!("xml '{}'", LIFETIME.replace('\'', "\""));
    let said = file.run(&format!("configure\n{statement}\n"));
    assert!(said.status == 1 && said.text.contains("'configure schema pacemaker-3.9'"), "{said:?}");
    file.configure("schema pacemaker-3.9");
    file.configure(&statement);
}

#[test]
fn text_that_looks_like_a_reference_survives_save_and_load() {
    for form in ["", "xml"] {
        let original = File::new("pacemaker-4.0", "");
        original.configure("primitive app ocf:x:y params options=-Dpath=$${env:PATH}");
        let saved = original.write("saved", "");
        original.configure(&format!("save {form} {saved}"));

        let copy = File::new("pacemaker-4.0", "");
        copy.configure(&format!("load {form} update {saved}"));
        let stored = copy.run("configure show xml app").text;
        assert!(stored.contains("value=\"-Dpath=${env:PATH}\""), "{stored}");
    }
}

#[test]
fn competing_defaults_keep_their_order_through_save_and_load() {
    let file = File::new("pacemaker-3.9", "");
    file.configure("rsc_defaults resource-stickiness=100");
    file.configure("rsc_defaults office: rule date spec weekdays=1-5 resource-stickiness=INFINITY");
    let order = || {
        let copy = file.write("copy.crm", "");
        file.configure(&format!("save {copy}"));
        let stored = std::fs::read_to_string(copy).unwrap();
        stored.find("rsc-options").expect(&stored) < stored.find("office").expect(&stored)
    };
    assert!(order());

    let saved = file.write("saved.crm", "");
    file.configure(&format!("save {saved}"));
    file.configure(&format!("load replace {saved}"));
    assert!(order());
}

#[test]
fn a_lifetime_and_text_beyond_ascii_survive_save_and_load() {
    let file = File::new("pacemaker-3.9", LIFETIME);
    file.configure("primitive de ocf:x:y description=Größe params name=主库");
    let (before, saved) = (file.show(), file.write("saved.crm", ""));
    file.configure(&format!("save {saved}"));
    assert!(std::fs::read_to_string(&saved).unwrap().contains("description=Größe"));
    assert!(file.run("configure show de --json").text.contains("name=主库"));
    file.configure(&format!("load replace {saved}"));
    assert_eq!(file.show(), before);
}

#[test]
fn misspelled_names_and_values_of_the_wrong_type_are_refused() {
    let file = File::new("pacemaker-4.0", "");
    for (words, advice) in [
        ("group g web meta is-managed=flase", "did you mean 'false'?"),
        ("group g web meta target-role=stoped", "did you mean 'Stopped'?"),
        ("group g web meta migration-threshold=tree", "expected a number or INFINITY"),
        ("group g web meta failure-timeout=soon", "expected a duration"),
        ("group g web meta failure-timeout=5minuts", "expected a duration"),
        ("clone c web meta clone-max=all", "expected a number"),
        ("rsc_defaults resource-stickiness=lots", "expected a number or INFINITY"),
        ("primitive a ocf:x:y op monitor intervall=10s", "did you mean 'interval'?"),
        ("primitive a ocf:x:y op stop interval=0 timout=300s", "did you mean 'timeout'?"),
    ] {
        let said = file.run(&format!("configure {words}"));
        assert!(said.status == 1 && said.text.contains(advice), "{words}: {said:?}");
    }
    let spellings = "is-managed=Yes target-role=started priority=INFINITY failure-timeout=PT5M resource-stickiness=-INFINITY";
    assert_eq!(file.run(&format!("configure group g web meta {spellings}")).status, 0);
}

#[test]
fn a_name_after_op_params_may_resemble_an_attribute() {
    let file = File::new("pacemaker-4.0", "");
    for (section, severity) in [("", "ERROR"), ("op_params", "WARNING")] {
        let op = format!("op monitor interval=60 {section} on_fail=restart");
        let said = file.run(&format!("configure primitive a ocf:x:y {op}"));
        let hint = format!("{severity}: a: monitor has no attribute 'on_fail'");
        assert!(said.text.contains(&hint), "{said:?}");
    }
}

#[test]
fn an_option_of_pcs_is_refused_when_typed_or_loaded() {
    let file = File::new("pacemaker-3.9", "");
    let statement = "primitive a ocf:x:y op monitor interval=30s --group web";
    let load = format!("load update {}", file.write("pcs.crm", statement));
    for (command, error) in [(statement, "no such option"), (&load, "an option of pcs")] {
        let said = file.run(&format!("configure {command}")).text;
        assert!(said.lines().any(|it| it.starts_with("ERROR") && it.contains(error)), "{said}");
    }
}

#[test]
fn a_warning_marks_only_the_property_that_it_names() {
    let file = File::new("pacemaker-4.0", "");
    assert!(file.run("configure property x-trial=1").text.contains("x-trial=1\n"));
    let later = file.run("configure property batch-limit=5").text;
    assert!(later.contains("'x-trial'") && !later.contains('^'), "{later}");
}

#[test]
fn status_leaves_uncommitted_changes_alone() {
    let file = File::new("pacemaker-4.0", "");
    assert!(file.configure("group g web\nstatus").contains("Resources:"));
    assert!(file.show().contains("group g web"));
}
