//! Commits that the cluster makes by itself.

use super::*;

fn committed(change: proto::CommitRequest) -> Request {
    Request::Commit(Box::new(change))
}

/// A change by `path` and element, with what goes with it.
fn creates(section: &str, element: &str, more: proto::CommitRequest) -> proto::CommitRequest {
    let patch = format!(
        "<diff format='2'><change operation='create' path='/cib/configuration/{section}'>{element}\
         </change></diff>"
    );
    proto::CommitRequest { change: Some(proto::commit_request::Change::Patch(patch)), ..more }
}

fn resource(id: &str, trial_s: u32) -> proto::CommitRequest {
    let element = format!("<primitive id='{id}' class='lsb' type='x'/>");
    creates("resources", &element, proto::CommitRequest { trial_s, ..Default::default() })
}

fn configured(n: &Alone) -> Vec<&str> {
    let configuration = n.controller.replica().cib().child("configuration").unwrap();
    let sections = ["resources", "constraints"].into_iter().filter_map(|s| configuration.child(s));
    sections.flat_map(|s| s.children()).filter_map(|e| e.id()).collect()
}

/// Who made the newest commit, and how.
fn newest(n: &Alone) -> (String, String) {
    let all = n.controller.replica().past().answer(&Default::default()).unwrap().revisions;
    (all[0].author.clone(), all[0].command.clone())
}

/// Waits as the daemon does: wakes up when the controller wants to be woken.
fn wait(n: &mut Alone, seconds: u64) {
    let end = n.ms + seconds * 1000;
    while let Some(at) = n.controller.wake_at().and_then(|at| u64::try_from(at.as_millis()).ok()) {
        assert!(at > n.ms || n.ms < end, "it wakes up all the time");
        if at >= end {
            break;
        }
        n.ms = n.ms.max(at);
        n.feed(Input::Tick);
    }
    n.ms = end;
    n.feed(Input::Tick);
}

#[test]
fn what_nobody_confirms_is_taken_back_and_the_rest_is_kept() {
    let mut n = at_rest();
    n.client(1, committed(resource("a", 60)));
    n.stored(2);
    n.client(2, committed(resource("b", 0)));
    n.stored(3);
    wait(&mut n, 58);
    assert_eq!(configured(&n), ["a", "b"]);
    assert_eq!(n.controller.state_reply().trials.len(), 1);
    assert!(n.controller.state_reply().trials[0].left_ms < 3000);
    wait(&mut n, 3);
    assert_eq!(configured(&n), ["b"]);
    let text = "crmd: revision 2 was not confirmed in time".to_string();
    assert_eq!(newest(&n), ("hacluster".into(), text));
    assert_eq!(n.controller.state_reply().trials, []);
    n.stored(4);
    let version = n.controller.replica().version().configuration();
    wait(&mut n, 600);
    assert_eq!(n.controller.replica().version().configuration(), version, "once");
}

#[test]
fn a_commit_that_awaits_resources_stays_only_if_they_are_up() {
    for (rc, left, note) in [
        (0, &["a"][..], "crmd: the resources are up, so revision 2 stays"),
        (1, &[], "crmd: a did not come up after revision 2"),
    ] {
        let mut n = at_rest();
        n.client(
            1,
            committed(proto::CommitRequest { awaited: vec!["a".into()], ..resource("a", 60) }),
        );
        n.stored(2);
        n.planned(one("start", None));
        n.ended(0, rc);
        wait(&mut n, 61);
        assert_eq!((&configured(&n)[..], &*newest(&n).1), (left, note));
        assert_eq!(n.controller.state_reply().trials, []);
    }
}

#[test]
fn what_is_confirmed_stays() {
    let mut n = at_rest();
    n.client(1, committed(resource("a", 60)));
    n.stored(2);
    n.done();
    n.client(2, committed(resource("b", 60)));
    assert_eq!(n.done(), ["refuse 2 NotNow"], "one trial at a time");
    let settles = Some(proto::Version { admin_epoch: 0, epoch: 2, num_updates: 0 });
    let confirm = proto::CommitRequest { settles, always: true, ..Default::default() };
    n.client(3, committed(confirm.clone()));
    n.stored(3);
    assert!(n.done().contains(&"reply 3".to_string()));
    n.client(4, committed(confirm));
    assert_eq!(n.done(), ["refuse 4 NotNow"], "it is confirmed already");
    wait(&mut n, 600);
    assert_eq!(configured(&n), ["a"]);
}

#[test]
fn later_changes_of_what_is_taken_back_go_with_it() {
    let mut n = at_rest();
    n.client(1, committed(resource("a", 60)));
    n.stored(2);
    let location = "<rsc_location id='l' rsc='a' node='n1' score='1'/>";
    n.client(2, committed(creates("constraints", location, Default::default())));
    n.stored(3);
    wait(&mut n, 61);
    // A constraint on a resource that is gone would be refused.
    assert_eq!(configured(&n), [""; 0]);
    assert!(newest(&n).1.contains("everything is as it was"), "{:?}", newest(&n));
}

#[test]
fn a_request_whose_time_is_over_leaves_nothing_behind() {
    let mut n = at_rest();
    n.client(1, committed(resource("a", 0)));
    n.stored(2);
    let request = |id: &str, end: &str| {
        format!(
            "<rsc_location id='{id}' rsc='a'><rule id='{id}-r' score='-INFINITY' boolean-op='and'>\
             <expression id='{id}-e' attribute='#uname' operation='eq' value='n1'/>\
             <date_expression id='{id}-d' operation='lt' end='{end}'/></rule></rsc_location>"
        )
    };
    // The clock began at 1970-01-01 00:16:40.
    for (id, end) in [("cli-ban-a-on-n1", "1970-01-01 00:18:00Z"), ("mine", "1970-01-01 00:18:00Z")]
    {
        n.client(2, committed(creates("constraints", &request(id, end), Default::default())));
    }
    n.stored(4);
    wait(&mut n, 70);
    assert_eq!(configured(&n).len(), 3);
    wait(&mut n, 20);
    assert_eq!(configured(&n), ["a", "mine"]);
    assert_eq!(newest(&n).1, "crmd: the lifetime of cli-ban-a-on-n1 has expired");
}
