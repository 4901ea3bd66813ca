use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use super::*;

/// DRBD as two scripts and a file that holds the state: role, connection, peer, disk, peer's disk.
struct Stand {
    place: tempfile::TempDir,
}

const ADM: &str = r#"#!/bin/sh
state=$(dirname "$0")/state
echo "$*" >> "${state%/*}/calls"
case "$*" in --stacked*) [ -e "$state.stacked" ] ;; *) [ ! -e "$state.stacked" ] ;; esac || exit 1
case "$*" in *drbd-r0.conf*) ;; *) [ ! -e "$state.undefined" ] || exit 1 ;; esac
for last; do :; done
case "$*" in *sh-dev*) [ "$last" = r0 ] && echo /dev/drbd0; exit ;; esac
[ -e "$state" ] && read -r role connection peer disk other < "$state"
case "$*" in
*fence-peer*) exit "$(cat "$state.handler")" ;;
*resume-io*) rm "$state.suspended" ;;
*outdate*) echo $role $connection $peer Outdated $other > "$state" ;;
*adjust*)
    if rm "$state.slow"; then sleep 1; exit 20; fi
    [ -e "$state" ] || echo Secondary Connected Secondary UpToDate UpToDate > "$state" ;;
*primary*)
    [ "$disk" = UpToDate ] || [ "$other" = UpToDate ] || { echo 'State change failed' >&2; exit 17; }
    echo Primary $connection $peer $disk $other > "$state" ;;
*secondary*) echo Secondary $connection $peer $disk $other > "$state" ;;
*dump*) printf 'resource r0 {\n on n1 {\n }\n on n2 {\n }\n}\n' ;;
*down*) rm -f "$state" ;;
esac
"#;
const SETUP: &str = r#"#!/bin/sh
read -r role connection peer disk other < "$(dirname "$0")/state" || exit 10
echo "exists resource name:r0 role:$role suspended:$(cat "${0%/*}/state.suspended")
exists connection name:r0 connection:$connection role:$peer
exists device name:r0 disk:$disk
exists peer-device name:r0 peer-disk:$other"
"#;
const MASTER: &str = "#!/bin/sh\necho \"$*\" >> \"$(dirname \"$0\")/scores\"\n";

/// A failed promotion lasts for most of its timeout.
const BRIEF: &[(&str, &str)] = &[("CRM_meta_timeout", "100")];

impl Stand {
    fn new() -> Self {
        let place = tempfile::tempdir().unwrap();
        for (name, text) in [("drbdadm", ADM), ("drbdsetup", SETUP), ("crm_master", MASTER)] {
            let path = place.path().join(name);
            fs::write(&path, text).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        }
        fs::write(place.path().join("module"), "version: 8.4.11 (api:1)\n").unwrap();
        fs::write(place.path().join("drbd.conf"), "").unwrap();
        Self { place }
    }

    fn state(&self, text: &str) {
        self.write("state", text);
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.place.path().join(name), text).unwrap();
    }

    fn call(&self, action: &str, pairs: &[(&str, &str)]) -> Outcome {
        let path = |name: &str| self.place.path().join(name).display().to_string();
        let tools = self.place.path().display().to_string();
        let file = path("drbd.conf");
        let base = [
            ("drbd_resource", "r0"),
            ("drbdconf", &file),
            ("CRM_meta_promoted_max", "1"),
            ("CRM_meta_notify", "true"),
            ("CRM_meta_interval", "10000"),
            ("CRM_meta_timeout", "20000"),
        ];
        let all =
            base.iter().chain(pairs).map(|(k, v)| (format!("OCF_RESKEY_{k}"), (*v).to_owned()));
        let mut all: std::collections::BTreeMap<_, _> = all.collect();
        all.insert("PATH".into(), format!("{tools}:/usr/bin:/bin"));
        all.insert("OCF_RESOURCE_INSTANCE".into(), "data".into());
        all.insert("CRM_RUN_DIR".into(), tools.clone());
        all.insert("HA_SBIN_DIR".into(), tools);
        let context = Context::new(&AGENT, all)?;
        Device::new(&context, path("module")).run(action)
    }

    fn last_score(&self) -> String {
        let all = fs::read_to_string(self.place.path().join("scores")).unwrap_or_default();
        all.lines().last().unwrap_or_default().to_owned()
    }
}

#[test]
fn a_life_with_two_roles() {
    let stand = Stand::new();
    assert_eq!(stand.call("monitor", &[]), Ok(Code::NotRunning));
    assert_eq!(stand.call("start", &[]), Ok(Code::Ok));
    assert_eq!(stand.last_score(), "-Q -l reboot -v 10000");
    assert_eq!(stand.call("monitor", &[]), Ok(Code::Ok));
    assert_eq!(stand.call("promote", &[]), Ok(Code::Ok));
    assert_eq!(stand.call("monitor", &[]), Ok(Code::RunningPromoted));
    assert_eq!(stand.call("demote", &[]), Ok(Code::Ok));
    assert_eq!(stand.call("stop", &[]), Ok(Code::Ok));
    assert_eq!(stand.last_score(), "-Q -l reboot -D");
    assert_eq!(stand.call("stop", &[]), Ok(Code::Ok));
    assert_eq!(stand.call("promote", BRIEF).unwrap_err().code, Code::NotRunning);
}

#[test]
fn a_change_of_role_takes_one_call_unless_the_resource_is_stacked() {
    for (is_stacked, calls) in [(false, 2), (true, 8)] {
        let stand = Stand::new();
        stand.state("Secondary Connected Secondary UpToDate UpToDate\n");
        if is_stacked {
            fs::write(stand.place.path().join("state.stacked"), "").unwrap();
        }
        assert_eq!(stand.call("promote", &[]), Ok(Code::Ok));
        assert_eq!(stand.call("demote", &[]), Ok(Code::Ok));
        let made = fs::read_to_string(stand.place.path().join("calls")).unwrap();
        assert_eq!(made.lines().count(), calls, "{made}");
        // The monitor checks the definition, so it comes after the count.
        assert_eq!(stand.call("promote", &[]), Ok(Code::Ok));
        assert_eq!(stand.call("monitor", &[]), Ok(Code::RunningPromoted));
    }
}

#[test]
fn bad_data_is_never_promoted() {
    let stand = Stand::new();
    for disk in ["Outdated", "Inconsistent"] {
        stand.state(&format!("Secondary Connecting Unknown {disk} DUnknown\n"));
        let failure = stand.call("promote", BRIEF).unwrap_err();
        assert!(failure.reason.contains(&format!("is {disk}")), "{}", failure.reason);
        assert_eq!(stand.call("monitor", &[]), Ok(Code::Ok));
        assert_eq!(stand.last_score(), "-Q -l reboot -D");
    }
}

#[test]
fn a_lost_definition_fails_a_secondary_and_spares_a_primary() {
    let stand = Stand::new();
    fs::write(stand.place.path().join("state.undefined"), "").unwrap();
    stand.state("Primary Connected Secondary UpToDate UpToDate\n");
    assert_eq!(stand.call("monitor", &[]), Ok(Code::RunningPromoted));
    stand.state("Secondary Connected Primary UpToDate UpToDate\n");
    assert_eq!(stand.call("monitor", &[]).unwrap_err().code, Code::NotInstalled);

    // This drbdadm fails without a resource too, so a rebuild would not help.
    assert!(stand.call("start", &[]).unwrap_err().reason.starts_with("drbdadm cannot read"));
}

#[test]
fn a_split_brain_is_explained() {
    let stand = Stand::new();
    stand.state("Primary StandAlone Unknown UpToDate DUnknown\n");
    let failure = stand.call("monitor", &[]).unwrap_err();
    assert_eq!(failure.code, Code::DegradedPromoted);
    assert!(failure.reason.contains("split brain"));
}

#[test]
fn only_the_connection_to_a_fenced_peer_is_dropped() {
    for (fenced, expected) in [("", 0), ("n3", 0), ("n3 n2", 2)] {
        for action in ["promote", "notify"] {
            let stand = Stand::new();
            stand.state("Secondary Connected Primary UpToDate UpToDate\n");
            let pairs = [
                ("CRM_meta_on_node", "n1"),
                ("CRM_meta_fenced_uname", fenced),
                ("CRM_meta_notify_type", "post"),
                ("CRM_meta_notify_operation", "stop"),
            ];
            assert_eq!(stand.call(action, &pairs), Ok(Code::Ok));
            let calls = fs::read_to_string(stand.place.path().join("calls")).unwrap_or_default();
            assert_eq!(calls.matches("connect ").count(), expected, "{action}: {calls}");
        }
    }
}

#[test]
fn mistakes_are_named() {
    let stand = Stand::new();
    for (pairs, code, words) in [
        (&[("drbd_resource", "r1")][..], Code::NotInstalled, "no resource r1"),
        (&[("CRM_meta_promoted_max", "0")], Code::NotConfigured, "promotable clone"),
        (&[("CRM_meta_notify", "false")], Code::NotConfigured, "notify=true"),
        (&[("require_drbd_module_version_ge", "9.0.0")], Code::NotInstalled, "8.4.11"),
        (&[("drbdconf", "/no/such")], Code::NotInstalled, "/no/such"),
        (&[("drbd_resource", "r0;reboot")], Code::NotConfigured, "characters"),
    ] {
        let failure = stand.call("start", pairs).unwrap_err();
        assert_eq!(failure.code, code, "{}", failure.reason);
        assert!(failure.reason.contains(words), "{}", failure.reason);
    }
}

#[test]
fn only_a_recurring_monitor_keeps_quiet_about_a_score_that_the_cluster_has() {
    for (known, interval, told) in [
        ("data 10000\n", "10000", ""),
        ("data 1000\nother 10000\n", "10000", "-Q -l reboot -v 10000"),
        ("data 10000\n", "0", "-Q -l reboot -v 10000"),
    ] {
        let stand = Stand::new();
        stand.state("Secondary Connected Secondary UpToDate UpToDate\n");
        fs::write(stand.place.path().join("promotion-scores"), known).unwrap();
        fs::write(stand.place.path().join("promotion-score.data"), "10000").unwrap();
        assert_eq!(stand.call("monitor", &[("CRM_meta_interval", interval)]), Ok(Code::Ok));
        assert_eq!(stand.last_score(), told, "{known}, every {interval} ms");
    }
}

#[test]
fn a_notification_sets_the_score_unless_the_daemon_and_the_agent_agree_on_it() {
    const WELL: &str = "Secondary Connected Secondary UpToDate UpToDate\n";
    let notification = [
        ("CRM_meta_interval", "0"),
        ("CRM_meta_notify_type", "post"),
        ("CRM_meta_notify_operation", "demote"),
    ];
    for (before, published, told) in [
        (WELL, "data 10000\n", ""),
        (WELL, "", "-Q -l reboot -v 10000"),
        // In these two, the daemon's file is late.
        (
            "Secondary Connecting Unknown UpToDate DUnknown\n",
            "data 10000\n",
            "-Q -l reboot -v 10000",
        ),
        (
            "Secondary Connecting Unknown Outdated DUnknown\n",
            "data 10000\n",
            "-Q -l reboot -v 10000",
        ),
    ] {
        let stand = Stand::new();
        for state in [WELL, before] {
            stand.state(state);
            assert_eq!(stand.call("monitor", &[("CRM_meta_interval", "0")]), Ok(Code::Ok));
        }
        fs::remove_file(stand.place.path().join("scores")).unwrap();
        fs::write(stand.place.path().join("promotion-scores"), published).unwrap();
        stand.state(WELL);
        assert_eq!(stand.call("notify", &notification), Ok(Code::Ok));
        assert_eq!(stand.last_score(), told, "{before} {published}");
    }
}

#[test]
fn a_primary_without_its_definition_resumes_only_after_its_handler_has_succeeded() {
    let stand = Stand::new();
    stand.state("Primary Connected Secondary UpToDate UpToDate\n");
    assert_eq!(stand.call("monitor", &[]), Ok(Code::RunningPromoted));

    stand.write("state.undefined", "");
    stand.write("state.suspended", "fencing");
    stand.state("Primary Connecting Unknown UpToDate DUnknown\n");
    for (exit_status, is_suspended) in [("0", true), ("1", true), ("6", true), ("7", false)] {
        stand.write("state.handler", exit_status);
        assert_eq!(stand.call("monitor", &[]), Ok(Code::RunningPromoted));
        assert_eq!(stand.place.path().join("state.suspended").exists(), is_suspended);
    }
}

#[test]
fn the_time_limit_of_drbdadm_does_not_fail_a_start() {
    let stand = Stand::new();
    stand.write("state.slow", "");
    assert_eq!(stand.call("start", &[("CRM_meta_timeout", "240000")]), Ok(Code::Ok));
    assert_eq!(stand.last_score(), "-Q -l reboot -v 10000");
}
