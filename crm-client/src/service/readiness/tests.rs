use crm_api::observation::Unchecked;
use crm_core::cib::parse;

use super::CheckResult::{CouldNotTell, Failed, Passed};
use super::*;

fn report(outcome: Outcome) -> NodeReport {
    let check = Check {
        need: Need::Test,
        subject: "nginx -t".into(),
        resources: vec!["web".into()],
        outcome,
        inputs: String::new(),
    };
    NodeReport { checks: vec![check], checked_at: Some(100), ..NodeReport::default() }
}

fn passing() -> NodeReport {
    report(Outcome::Present(String::new()))
}

/// The results of the second node for `id`, each with whether it is expected.
fn results(first: NodeReport, second: Option<NodeReport>, id: &str) -> Vec<(CheckResult, bool)> {
    let resources = "<primitive id='web'/><primitive id='new'/>";
    let cib = parse(&format!(
        "<cib><configuration><resources>{resources}</resources></configuration></cib>"
    ))
    .unwrap();

    let mut observed = Observed::default();
    observed.reports.insert("n1".into(), first);
    observed.reports.extend(second.map(|report| ("n2".into(), report)));

    let evidence = Readiness::new(&cib, &observed).evidence(&["n2"], &[id.into()]);
    evidence.iter().map(|check| (check.result, check.is_expected)).collect()
}

#[test]
fn a_missing_old_or_incomplete_report_is_no_all_clear() {
    assert_eq!(results(passing(), Some(passing()), "web"), [(Passed, false)]);
    assert_eq!(results(passing(), None, "web"), [(CouldNotTell, false)]);
    assert_eq!(results(passing(), Some(passing()), "new"), [(CouldNotTell, false)]);

    let old = |report| Some(NodeReport { outdated: Some("its checks hang".into()), ..report });
    assert_eq!(results(passing(), old(passing()), "web"), [(CouldNotTell, false)]);

    let failing = report(Outcome::Failed("broken".into()));
    assert_eq!(results(passing(), old(failing), "web"), [(CouldNotTell, false), (Failed, false)]);
}

#[test]
fn a_doubtful_failure_is_decided_by_the_other_nodes() {
    let doubtful = || report(Outcome::Absent("unknown upstream".into()));
    assert_eq!(results(passing(), Some(doubtful()), "web"), [(Failed, false)]);
    assert_eq!(results(doubtful(), Some(doubtful()), "web"), [(CouldNotTell, false)]);

    let on_volume = Unchecked {
        need: Need::Test,
        subject: "nginx -t".into(),
        resources: vec!["web".into()],
        reason: "it is on the volume".into(),
        is_expected: true,
    };
    let active = NodeReport { checks: Vec::new(), unchecked: vec![on_volume], ..passing() };
    let standby = report(Outcome::Missing("no such file".into()));
    assert_eq!(results(active, Some(standby), "web"), [(CouldNotTell, true)]);
}

#[test]
fn a_program_that_only_the_unit_of_the_standby_names_is_missed() {
    let program = |subject: &str, outcome| {
        let mut report = report(outcome);
        report.checks[0].subject = subject.into();
        report
    };
    let mut observed = Observed::default();
    observed.reports.insert("n1".into(), program("/opt/old", Outcome::Present(String::new())));
    observed.reports.insert("n2".into(), program("/opt/new", Outcome::Missing("missing".into())));

    let unready_nodes = |history: &str| -> Vec<String> {
        let cib = parse(&format!(
            "<cib><status><node_state id='1' uname='n1'><lrm id='1'><lrm_resources>\
             <lrm_resource id='web'>{history}</lrm_resource></lrm_resources></lrm></node_state></status></cib>"
        ))
        .unwrap();
        Readiness::new(&cib, &observed).defects.iter().map(|defect| defect.node.into()).collect()
    };

    let started = "<lrm_rsc_op id='web_last_0' operation='start' interval='0' call-id='1' rc-code='0' op-status='0'/>";
    assert_eq!(unready_nodes(started), ["n2"]);
    assert!(unready_nodes("").is_empty(), "no node shows what the service needs");
}

#[test]
fn a_readiness_command_is_quoted_nowhere() {
    let cib = parse(
        "<cib><configuration><resources><primitive id='web'><meta_attributes id='m'>\
         <nvpair id='c' name='readiness-command' value='login -pS3'/></meta_attributes>\
         </primitive></resources></configuration></cib>",
    )
    .unwrap();
    let mut failing = report(Outcome::Failed("refused".into()));
    failing.checks[0].subject = "login -pS3".into();
    let mut observed = Observed::default();
    observed.reports.insert("n2".into(), failing);

    let readiness = Readiness::new(&cib, &observed);

    let remedy = readiness.defects[0].remedy().to_string();
    assert!(remedy.starts_with("run the readiness-command of web on n2"), "{remedy}");
    let evidence = readiness.evidence(&["n2"], &["web".into()]);
    assert_eq!(evidence[0].subject, "the readiness-command of web");
}

#[test]
fn only_a_missing_file_is_to_be_restored() {
    let remedy = |need, outcome| {
        let check = Check { need, ..report(outcome).checks.remove(0) };
        let defect = Defect {
            node: "n2",
            check: &check,
            reason: String::new(),
            is_conclusive: false,
            is_private: false,
        };
        defect.remedy().to_string()
    };
    let absent = || Outcome::Absent(String::new());

    assert!(remedy(Need::File, absent()).starts_with("restore what is missing on n2"));
    assert_eq!(
        remedy(Need::File, Outcome::Failed(String::new())),
        "correct the configuration on n2"
    );
    assert_eq!(remedy(Need::Resource, absent()), "correct that on n2");
}

#[test]
fn the_kinds_of_checks_that_only_release_0_5_makes_are_still_read() {
    let json = r#"{"checked_at": 100, "checks": [
        {"need": "ports", "subject": "/etc/nginx/nginx.conf", "resources": ["web"], "outcome": {"present": "80"}},
        {"need": "site", "subject": "the document root /srv", "resources": ["web"], "outcome": {"absent": "it is empty"}}
    ], "unchecked": [
        {"need": "listening-address", "subject": "192.0.2.1", "resources": ["web"], "reason": "", "is_expected": true}
    ]}"#;
    let older: NodeReport = serde_json::from_str(json).unwrap();

    let of_older_standby = results(passing(), Some(older.clone()), "web");
    assert_eq!(of_older_standby, [(Passed, false), (CouldNotTell, true), (CouldNotTell, true)]);
    assert_eq!(results(older, Some(passing()), "web"), [(Passed, false)]);
}
