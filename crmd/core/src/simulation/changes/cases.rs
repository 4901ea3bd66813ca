//! Single changes with their right results.

use crm_api::proto::SecretUpdate;
use crm_client::access::Access as _;
use crm_client::{Changeset, Edit};
use crm_language::draft::{Declaration, Method};

use super::*;
use crate::controller::Request;

const BASE: &str = "primitive fence stonith:external/demo\nrsc_defaults resource-stickiness=1000\n";

/// A primitive whose agent keeps its state under the ID.
fn worker(id: &str, thing: &str) -> String {
    format!(
        "primitive {id} ocf:sim:thing params by_name=1 manages={thing} op monitor interval=10s op stop timeout=100s\n"
    )
}

/// A primitive whose agent is known to ignore the ID.
fn mount(id: &str, thing: &str) -> String {
    worker(id, thing).replace(
        "ocf:sim:thing params by_name=1",
        &format!("ocf:heartbeat:Filesystem params directory=/{thing}"),
    )
}

impl Connection<'_> {
    /// Commits renames and a whole text, and does not wait.
    fn submit(&mut self, renames: &[(&str, &str)], text: &str) -> Outlook {
        self.0.things.steps.clear();
        let changeset = self.batch(renames, format!("{BASE}{text}"));
        self.execute(&changeset, Watch::No, Terms::default()).0
    }

    fn settle(&mut self, renames: &[(&str, &str)], text: &str) -> Outlook {
        let outlook = self.submit(renames, text);
        self.0.rest();
        outlook
    }

    /// Applies a file without pruning.
    fn add(&mut self, text: &str) -> crm_client::Result<()> {
        let mut changeset = Changeset::new(self.cib()?);
        let files = vec![("file".into(), text.into())];
        let declaration =
            Declaration { deleted_later: None, files, prunes: false, is_preview: false };
        Client::new(self).declare(&mut changeset, &declaration)?;
        self.execute(&changeset, Watch::No, Terms::default());
        self.0.rest();
        Ok(())
    }

    /// Replaces one object by a text, as the editor does.
    fn edit(&mut self, id: &str, text: String) -> crm_client::Result<Changeset> {
        let cib = self.cib()?;
        let mut client = Client::new(self);
        let revision = client.revision(&cib)?;
        client.changeset(cib, &revision, &[Edit::Replace { ids: vec![id.into()], text }])
    }

    /// The operations that have ended since the last submission.
    fn steps(&self) -> Vec<String> {
        let ended = self.0.things.steps.iter().filter(|step| step.is_end);
        ended.map(|step| format!("{} {} as {}", step.action, step.thing, step.resource)).collect()
    }
}

#[test]
fn a_resource_with_equal_parameters_is_a_new_one() {
    let world = &mut cluster(2, 1);
    let mut cluster = Connection(world, NodeId(1));
    cluster.settle(&[], &worker("mail", "queue"));

    let outlook = cluster.settle(&[], &worker("billing", "queue"));
    assert_eq!(cluster.steps(), ["stop queue as mail", "start queue as billing"]);
    assert!(outlook.text(false).contains("'crm configure rename mail billing'"));
}

#[test]
fn a_new_id_that_would_lose_a_hold_is_refused_until_it_is_stated() {
    let world = &mut cluster(2, 1);
    let mut cluster = Connection(world, NodeId(1));
    cluster.settle(&[], &worker("mail", "queue"));
    cluster.act(&Action::Stop(vec!["mail".into()]));
    cluster.0.rest();
    let text = worker("billing", "queue");

    let mut copy = cluster.cib().unwrap();
    let primitive = copy.find_id_mut("mail").unwrap();
    primitive.set_attr("id", "billing");
    primitive.retain(|part| part.name() != "meta_attributes");

    let mut refusals = vec![
        cluster.add(&text).err(),
        cluster.edit("mail", text.clone()).err(),
        Client::new(&mut cluster).changeset_of_copy(&copy, None).err(),
    ];
    for method in [Method::Update, Method::Replace, Method::Push] {
        let mut draft = Changeset::new(cluster.cib().unwrap()).draft;
        let loaded = Client::new(&mut cluster).editing(&mut draft, |editing| {
            editing.load_text("file", format!("{BASE}{text}"), method)
        });
        assert_eq!(draft.now.root(), draft.start.root());
        refusals.push(loaded.err());
    }
    for refusal in refusals {
        let refusal = refusal.unwrap().to_message().text;
        assert!(
            refusal.ends_with("would not get the hold target-role=Stopped of mail"),
            "{refusal}"
        );
    }

    cluster.settle(&[("mail", "billing")], &text);
    assert_eq!(cluster.steps(), [""; 0]);
}

#[test]
fn a_file_without_pruning_removes_nothing() {
    let world = &mut cluster(2, 1);
    let mut cluster = Connection(world, NodeId(1));
    let proxy = |id: &str, node: &str| {
        format!(
            "primitive {id} systemd:proxy\nlocation not-{id} {id} resource-discovery=never -inf: {node}\n"
        )
    };
    cluster.settle(
        &[],
        &(proxy("a", "n2")
            + "primitive w1 ocf:site:Worker params queue=mail\n"
            + &mount("fs", "d")),
    );
    cluster.add("location home fs 1: n1").unwrap();

    cluster.add(&proxy("b", "n1")).unwrap();
    cluster.add("primitive w2 ocf:site:Worker params queue=mail").unwrap();
    cluster.add("primitive shop ocf:site:mysql params instance=shop").unwrap();
    cluster.add("primitive blog ocf:site:mysql params instance=blog").unwrap();
    let refusal = cluster.add(&mount("other", "d")).unwrap_err().to_message().text;

    let cib = cluster.cib().unwrap();
    assert!(
        ["a", "b", "w1", "w2", "fs", "shop", "blog"].iter().all(|id| cib.find_id(id).is_some())
    );
    assert!(refusal.contains("other would manage the same thing as fs"), "{refusal}");
}

#[test]
fn a_mount_that_is_renamed_and_changed_in_a_file_exists_once() {
    let world = &mut cluster(2, 1);
    let mut cluster = Connection(world, NodeId(1));
    let file = |id: &str| mount(id, "d") + &format!("location home {id} 1: n1\n");
    cluster.settle(&[], &file("fs"));
    let changed = file("web-fs").replace("manages", "options=noatime manages");

    assert!(cluster.add(&changed).is_err(), "a file without pruning removes nothing");
    cluster.settle(&[], &changed);
    assert_eq!(cluster.steps(), ["stop d as web-fs", "start d as web-fs"]);
    assert!(cluster.cib().unwrap().child("configuration").unwrap().find_id("fs").is_none());
}

#[test]
fn an_id_can_be_used_again_by_the_next_commit() {
    let slow = |id: &str| worker(id, "v1").replace("manages", "slow=1 manages");
    let both = slow("job-old") + &worker("job", "v2");
    for is_restarted in [false, true] {
        let world = &mut cluster(2, 1);
        let mut cluster = Connection(world, NodeId(1));
        cluster.settle(&[], &slow("job"));

        let outlook = cluster.submit(&[("job", "job-old")], &slow("job-old"));
        assert!(outlook.text(false).contains("job restarts as job-old"));
        if is_restarted {
            cluster.0.rest();
        }
        cluster.add(&both).unwrap();

        let mut steps = cluster.steps();
        steps[1..].sort();
        assert_eq!(steps, ["stop v1 as job", "start v1 as job-old", "start v2 as job"]);
    }
}

#[test]
fn secrets_follow_a_rename_with_other_changes_and_its_undo() {
    for primitive in [mount, worker] {
        let world = &mut cluster(2, 1);
        let mut cluster = Connection(world, NodeId(1));
        cluster.settle(&[], &primitive("old", "x"));
        let secret = SecretUpdate {
            resource: "old".into(),
            parameter: "password".into(),
            value: Some("s".into()),
        };
        cluster.0.request(NodeId(1), Request::UpdateSecret(secret));
        cluster.0.rest();

        cluster.settle(
            &[("old", "new")],
            &primitive("new", "x").replace("manages", "user=root manages"),
        );
        assert_eq!(cluster.0.coordinator().owners_of_secrets(), ["new"]);

        cluster.act(&Action::Undo(None));
        cluster.0.rest();
        assert_eq!(cluster.0.coordinator().owners_of_secrets(), ["old"]);
    }
}

#[test]
fn holds_stay_with_their_primitives_when_groups_merge_or_split() {
    let members = ["a", "b", "c", "d"].map(|id| worker(id, id)).concat();
    let two = format!("{members}group g1 a b\ngroup g2 c d\n");
    let one = format!("{members}group all c d a b\n");
    for (old, held, new, expected) in [(&two, "g1", &one, "c d"), (&one, "all", &two, "")] {
        let world = &mut cluster(2, 1);
        let mut cluster = Connection(world, NodeId(1));
        cluster.settle(&[], old);
        cluster.act(&Action::Stop(vec![held.into()]));
        cluster.0.rest();

        cluster.settle(&[], new);
        assert_eq!(Vec::from_iter(running(cluster.0)).join(" "), expected);
        assert_eq!(cluster.steps(), [""; 0]);
    }
}

#[test]
fn a_rename_in_the_editor_keeps_the_group_or_is_refused() {
    let world = &mut cluster(2, 1);
    let mut cluster = Connection(world, NodeId(1));
    cluster.settle(
        &[],
        &(mount("fs", "d") + &worker("app", "x") + "group web fs app\norder first fence web\n"),
    );

    let renamed = cluster.edit("fs", mount("data", "d")).unwrap().draft.now;
    assert_eq!(renamed.find("data").and_then(|member| member.parent?.id()), Some("web"));
    let renamed = cluster.edit("web", "group site fs app".into()).unwrap().draft.now;
    assert_eq!(renamed.find("first").unwrap().element.attr("then"), Some("site"));

    let refusal = cluster.edit("app", worker("www", "x")).err().unwrap().to_message().text;
    assert!(refusal.starts_with("web refers to app"), "{refusal}");
}

#[test]
fn a_restart_does_not_wait_for_an_unrelated_removal() {
    let world = &mut cluster(2, 1);
    let mut cluster = Connection(world, NodeId(1));
    let web = mount("vip", "ip") + &worker("nginx", "server") + "group web vip nginx\n";
    cluster.settle(&[], &(worker("store", "data").replace("manages", "slow=1 manages") + &web));

    cluster.settle(&[], &web.replace("manages=ip", "cidr_netmask=24 manages=ip"));
    assert_eq!(cluster.steps().last().unwrap(), "stop data as store");
    assert_eq!(cluster.steps().len(), 5);
}

#[test]
fn an_unrelated_removal_does_not_move_a_service_that_restarts() {
    let world = &mut cluster(2, 1);
    let mut cluster = Connection(world, NodeId(1));
    let web = mount("vip", "ip").replace("manages", "slow=1 manages")
        + &worker("nginx", "server")
        + "group web vip nginx\n";
    let store = worker("store", "data");
    cluster.settle(&[], &format!("{web}{store}location home web 50: n2\n"));
    cluster.settle(&[], &format!("{web}{store}location home web 50: n1\n"));

    let changed = web.replace("manages=ip", "cidr_netmask=24 manages=ip");
    cluster.settle(&[], &format!("{changed}location home web 50: n1\n"));

    let starts = cluster.0.things.steps.iter().filter(|step| step.is_end && step.action == "start");
    assert_eq!(Vec::from_iter(starts.map(|step| step.node)), [NodeId(2); 2]);
}

#[test]
fn a_successor_does_not_adopt_what_is_being_removed() {
    let world = &mut cluster(2, 1);
    let mut cluster = Connection(world, NodeId(1));
    let server = |id: &str| worker(id, "port").replace("by_name=1", "slow=1");
    cluster.settle(&[], &server("old"));

    cluster.settle(&[], &server("new"));
    assert_eq!(cluster.steps(), ["stop port as old", "start port as new"]);
}

#[test]
fn two_resources_can_swap_what_they_manage() {
    let world = &mut cluster(2, 1);
    let mut cluster = Connection(world, NodeId(1));
    let slow = worker("app", "x").replace("manages", "slow=1 manages");
    let site = |first: &str, second: &str| {
        mount("a", first) + &mount("b", second) + &slow + "group g a app\n"
    };
    cluster.settle(&[], &site("one", "two"));

    cluster.settle(&[], &site("two", "one"));
    let position = |step: &str| cluster.steps().iter().position(|other| other == step).unwrap();
    assert!(position("stop one as a") < position("start one as b"));
    assert!(position("stop two as b") < position("start two as a"));
    assert_eq!(running(cluster.0).len(), 3);
}

#[test]
fn a_released_resource_is_forgotten_by_its_node() {
    let world = &mut cluster(2, 1);
    let mut cluster = Connection(world, NodeId(1));
    cluster.settle(&[], &(mount("legacy", "x") + "location home legacy inf: n1\n"));
    cluster.act(&Action::Maintenance { resource: None, on: true });
    cluster.settle(&[], "");

    let cleanup =
        crm_api::proto::CleanupRequest { resource: "legacy".into(), ..Default::default() };
    cluster.cleanup(&cleanup).unwrap();
    cluster.act(&Action::Maintenance { resource: None, on: false });
    cluster.0.rest();

    assert_eq!(cluster.steps(), [""; 0]);
    assert!(!cluster.0.controller_of(NodeId(1)).runs("legacy"));
}

#[test]
fn the_preview_says_that_a_maintenance_does_not_delay_a_removal() {
    let world = &mut cluster(2, 1);
    let mut cluster = Connection(world, NodeId(1));
    let rest = worker("a", "a");
    cluster.settle(&[], &format!("{rest}{}group g a b\n", worker("b", "b")));
    cluster.act(&Action::Maintenance { resource: Some("g".into()), on: true });

    let outlook = cluster.settle(&[], &format!("{rest}group g a\n"));
    assert!(outlook.text(false).contains("b is stopped although it is not managed"));
}

#[test]
fn pruning_keeps_the_recipients_of_alarms_unless_the_files_have_some() {
    let alert = |id: &str| format!("alert {id} \"crm:mail\" to \"{id}@example.com\"\n");
    let world = &mut cluster(2, 1);
    let mut cluster = Connection(world, NodeId(1));
    cluster.settle(&[], &alert("first"));

    cluster.settle(&[], "");
    assert!(cluster.cib().unwrap().find_id("first").is_some());
    cluster.settle(&[], &alert("second"));
    assert!(cluster.cib().unwrap().find_id("first").is_none());
}
