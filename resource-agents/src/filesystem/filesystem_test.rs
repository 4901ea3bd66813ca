use std::collections::BTreeMap;

use nix::sys::signal::Signal;

use super::fstype::{kernel_may_mount, repairs_itself};
use super::target::normalize_tag;
use super::*;
use crate::declare::{Code, Failure};

fn context(pairs: &[(&str, &str)]) -> Result<Context, Failure> {
    let environment: BTreeMap<String, String> =
        pairs.iter().map(|(k, v)| (format!("OCF_RESKEY_{k}"), (*v).to_owned())).collect();
    Context::new(&AGENT, environment)
}

#[test]
fn mistakes_are_found_before_a_start() {
    let base = [("device", "/dev/none"), ("fstype", "ext4")];
    let with = |more: &[(&'static str, &'static str)]| {
        let mut all = base.to_vec();
        all.extend(more);
        context(&all).and_then(|context| run(&context, "validate-all")).unwrap_err()
    };
    assert!(with(&[]).reason.contains("\"directory\" is required"));
    assert!(with(&[("directory", "data")]).reason.contains("begin with /"));
    assert!(with(&[("directory", "/")]).reason.contains("mounted over"));
    let missing = with(&[("directory", "/srv/x")]);
    assert_eq!((missing.code, missing.reason.contains("/dev/none")), (Code::NotInstalled, true));
    let clone = with(&[("directory", "/srv/x"), ("CRM_meta_clone", "0")]);
    assert_eq!(clone.code, Code::NotConfigured);
    assert!(clone.reason.contains("force_clones"), "{}", clone.reason);
    let odd = with(&[("directory", "/srv/x"), ("run_fsck", "maybe")]);
    assert!(odd.reason.contains("auto, force, no"), "{}", odd.reason);
}

#[test]
fn a_type_that_the_kernel_cannot_have_is_a_mistake() {
    let filesystems = "nodev\ttmpfs\n\text4\n";
    let may = |kind: &str| {
        kernel_may_mount(kind, filesystems, Some("alias fs-xfs xfs\nalias fs-ext3 ext4\n"))
    };
    assert!(["tmpfs", "ext4", "xfs", "ext3", "auto"].into_iter().all(may));
    assert!(!may("ext") && !may("xf"));
    assert!(kernel_may_mount("xf", filesystems, None));
}

#[test]
fn what_is_not_mounted_is_not_running_and_stops_well() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().to_str().unwrap();
    let context = context(&[
        ("device", "/srv"),
        ("directory", path),
        ("fstype", "none"),
        ("options", "bind"),
    ])
    .unwrap();
    assert_eq!(run(&context, "monitor"), Ok(Code::NotRunning));
    assert_eq!(run(&context, "stop"), Ok(Code::Ok));
}

#[test]
fn devices_may_be_named_as_for_mount() {
    for (device, wanted) in [
        ("-L data", "LABEL=data"),
        ("-Ldata", "LABEL=data"),
        ("--label=data", "LABEL=data"),
        ("-U 12-34", "UUID=12-34"),
        ("--uuid 12-34", "UUID=12-34"),
        ("/dev/sda1", "/dev/sda1"),
    ] {
        assert_eq!(normalize_tag(device), wanted);
    }
}

#[test]
fn a_generous_timeout_does_not_prolong_the_wait_for_processes() {
    let base =
        [("device", "/x"), ("directory", "/y"), ("fstype", "ext4"), ("CRM_meta_timeout", "60000")];
    let deadlines = |more: &[(&'static str, &'static str)]| {
        stop::Deadlines::new(&context(&[&base[..], more].concat()).unwrap())
    };
    let normal = deadlines(&[]);
    assert_eq!((normal.grace.as_secs(), normal.limit.as_secs()), (3, 54));
    assert_eq!(normal.signal(), Signal::SIGTERM);
    assert_eq!(deadlines(&[("fast_stop", "no")]).grace.as_secs(), 30);
}

#[test]
fn only_types_that_need_it_are_checked_first() {
    assert!(["ext3", "ext4", "xfs", "vfat", "nfs", "zfs"].into_iter().all(repairs_itself));
    assert!(["ext2", "minix", "btrfs"].into_iter().all(|fstype| !repairs_itself(fstype)));
}
