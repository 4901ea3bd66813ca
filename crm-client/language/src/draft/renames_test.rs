//! A new ID in a file is a rename, a new resource, or refused.

use crm_core::cib::parse;

use super::*;
use crate::agents::Installed;

const IMPORTER: &str = "primitive importer ocf:site:job params queue=mail";
const LOADER: &str = "primitive loader ocf:site:job params queue=mail";
const RENAME: &str = "'crm configure rename importer loader'";

/// Edits the configuration of a running cluster. Returns the result, or the refusal with its help.
fn edited(
    start: &str,
    force: bool,
    edit: impl FnOnce(&mut Editing<'_>) -> Result<()>,
) -> std::result::Result<Configuration, String> {
    let empty = parse("<cib><configuration/></cib>").unwrap();
    let mut editing = Editing {
        draft: &mut Draft::new(Configuration::new(&empty)),
        agents: &mut Installed::new(&[]),
        hidden: &[],
        checks: Checks::Never,
        force,
        is_live: true,
        messages: Vec::new(),
    };
    editing.add_text("start", start.into()).unwrap();
    let before = editing.draft.now.clone();

    match edit(&mut editing) {
        Ok(()) => Ok(editing.draft.now.clone()),
        Err(Rejected::Because(_, message)) => {
            assert_eq!(editing.draft.now.root(), before.root());
            Err(format!("{}: {}", message.text, message.help.unwrap_or_default()))
        }
        Err(Rejected::Reported) => panic!("{:?}", editing.messages),
    }
}

fn apply(text: &str, prunes: bool) -> impl FnOnce(&mut Editing<'_>) -> Result<()> {
    let files = vec![("file".into(), text.into())];
    let declaration = Declaration { files, prunes, deleted_later: None, is_preview: false };
    move |editing| editing.declare(&declaration).map(drop)
}

fn refusal(start: &str, edit: impl FnOnce(&mut Editing<'_>) -> Result<()>) -> String {
    edited(start, false, edit).expect_err("the edit is refused")
}

#[test]
fn a_new_id_must_not_lose_a_hold_or_a_secret() {
    for (rest, lost) in [
        (" meta target-role=Stopped", "the hold target-role=Stopped of importer"),
        (" meta maintenance=true", "the hold maintenance=true of importer"),
        ("\nlocation cli-ban-importer-on-n1 importer -inf: n1", "cli-ban-importer-on-n1"),
        ("\ngroup jobs importer meta is-managed=false", "the hold is-managed=false of jobs"),
        (" key=lrm://", "the secret key"),
    ] {
        for file in [LOADER.to_string(), format!("{LOADER} key=lrm://")] {
            let refusal = refusal(&format!("{IMPORTER}{rest}"), apply(&file, true));

            assert!(refusal.contains(lost) && refusal.contains(RENAME), "{refusal}");
        }
    }
}

#[test]
fn a_new_id_that_loses_nothing_is_a_new_resource() {
    for (old, new) in [
        ("", ""),
        (" meta target-role=Stopped", " meta target-role=stopped"),
        (" key=lrm://", " key=own"),
        ("\ngroup jobs importer meta target-role=Stopped", "\ngroup jobs loader"),
        (
            "\nlocation cli-ban-importer-on-n1 importer -inf: n1",
            "\nlocation cli-ban-loader-on-n1 loader -inf: n1",
        ),
    ] {
        let file = format!("{LOADER}{new}");
        let result = edited(&format!("{IMPORTER}{old}"), false, apply(&file, true)).unwrap();

        assert!(result.find("importer").is_none() && result.renames().is_empty(), "{old}");
    }
}

#[test]
fn a_stopped_resource_can_be_replaced_deliberately() {
    let stopped = format!("{IMPORTER} meta target-role=Stopped");
    let after_deletion = edited(&stopped, false, |editing| {
        editing.delete(&["importer".into()])?;
        apply(LOADER, true)(editing)
    });
    let forced = edited(&stopped, true, apply(LOADER, true));
    let by_another_agent = edited(&stopped, false, apply(&LOADER.replace("job", "other"), true));

    for result in [after_deletion, forced, by_another_agent].map(std::result::Result::unwrap) {
        assert!(result.find("importer").is_none() && result.find("loader").is_some());
    }
}

#[test]
fn an_address_is_renamed_only_if_its_old_id_is_deleted() {
    let site = |id: &str| {
        format!("primitive {id} ocf:heartbeat:IPaddr2 params ip=192.0.2.1\ngroup web {id}")
    };
    let (old, new) = (site("vip"), site("address"));

    let pruned = edited(&old, false, apply(&new, true)).unwrap();
    assert_eq!(pruned.renames(), Renames::one("vip", "address"));

    for force in [false, true] {
        let applied = edited(&old, force, apply(&new, false));
        let updated = edited(&old, force, |it| it.load_text("file", new.clone(), Method::Update));

        for refusal in [applied, updated].map(|result| result.err().unwrap()) {
            assert!(refusal.contains("'crm configure rename vip address'"), "{refusal}");
        }
    }
}

#[test]
fn a_group_is_not_renamed_without_pruning() {
    let start = format!("{IMPORTER}\ngroup jobs importer");
    let refusal = refusal(&start, apply(&start.replace("jobs", "work"), false));

    assert!(refusal.contains("'crm configure rename jobs work'"), "{refusal}");
}
