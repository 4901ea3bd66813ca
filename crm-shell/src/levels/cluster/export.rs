//! `cluster export`: the files with which Pacemaker and Corosync can take the cluster back.

use std::collections::BTreeSet;
use std::path::Path;

use crm_client::paths;
use crm_core::cib::Element;
use crm_core::model::properties::written::use_older_names;
use crm_core::model::status;
use crm_core::scheduler::model::Release;
use crm_messaging::config::{Editor, entries};
use crm_remote::credentials::{AUTHKEY, KEPT_AUTHKEY};
use nix::unistd::{Gid, Group, Uid, User, chown};

use super::adopted_dlm;
use super::migrate::pacemaker::{Files, failed, is_in_maintenance, write};
use super::migrate::{environment, units};
use crate::conf_file::{self, of_new_cluster, on_corosync};
use crate::session::{Call, Outcome, Session};

/// Pacemaker's daemons run as this user of this group, and read the CIB as it.
const OWNER: (&str, &str) = ("hacluster", "haclient");

/// `cluster export [<directory>]`
pub fn export(session: &mut Session, call: &Call<'_>) -> Outcome {
    let to = Files::of(call.get(0));
    // Corosync's own files are in use, and cluster.conf is only a partial copy.
    let keeps_corosync = call.get(0).is_none() && on_corosync::is_selected();
    let mut document = session.access.cib()?;
    status::remove_section(&mut document);
    let hidden = document.descendants().filter(|e| e.attr("value") == Some("lrm://")).count();
    use_older_names(&mut document);
    let conf = with_encryption(&of_new_cluster(&conf_file::read_config()?));
    let key = std::fs::read(paths::authkey()).map_err(failed(&paths::authkey()))?;
    if !keeps_corosync {
        write(&to.conf, conf.as_bytes(), 0o644)?;
        write(&to.key, &key, 0o400)?;
    }
    write(&to.cib, document.to_pretty().as_bytes(), 0o600)?;
    // The checksum is that of the old document; without one Pacemaker takes what is there.
    let checksum = to.cib.with_extension("xml.sig");
    if checksum.exists() {
        std::fs::remove_file(&checksum).map_err(failed(&checksum))?;
    }
    if hidden > 0 {
        session
            .warn(format!("these files lack the values of secret parameters ({hidden} in total)"));
    }
    obstacles(&document, &conf).into_iter().for_each(|obstacle| session.warn(obstacle));
    if let Some(text) = oldest_pacemaker(&document) {
        session.note(text);
    }
    if let Some(directory) = call.get(0) {
        session.note(format!(
            "wrote the cluster's files to {directory}; 'crm cluster import {directory}' on new machines begins with them"
        ));
        return Ok(());
    }
    let user = User::from_name(OWNER.0).ok().flatten().map(|user| user.uid);
    let group = Group::from_name(OWNER.1).ok().flatten().map(|group| group.gid);
    if user.is_some() {
        chown(&to.cib, user, group).map_err(|e| failed(&to.cib)(e.into()))?;
    } else {
        let (owner, cib) = (format!("{}:{}", OWNER.0, OWNER.1), to.cib.display());
        session.warn(format!(
            "Pacemaker is not installed here: after that, 'chown {owner} {cib}' lets it read the file"
        ));
    }
    if !is_in_maintenance(&document) {
        session.warn(
            "the cluster is not in maintenance mode: its services would move and stop. 'crm maintenance on', and \
             export again, to keep them running",
        );
    }
    if crm_client::systemd::manages_machine() {
        restore_surroundings(session, user, group)?;
    }
    let written = if keeps_corosync {
        adopted_dlm::restore(session);
        format!("{}; Corosync's files are unchanged", to.cib.display())
    } else {
        format!("{}, {} and {}", to.conf.display(), to.key.display(), to.cib.display())
    };
    let mut disabled = units::disabled();
    let sbd = crm_sbd::settings::variables().map(|all| crm_sbd::Settings::new(&all));
    if sbd.is_ok_and(|sbd| !sbd.devices.is_empty()) {
        disabled.insert(units::SBD.into());
    }
    session.note(format!(
        "wrote {written}. When the export has run on every node, run on each:\n  {}",
        commands_to_return(keeps_corosync, &disabled).join("\n  ")
    ));
    Ok(())
}

/// Puts the key of remote nodes back if it left with Pacemaker's packages, and reports variables that Pacemaker lacks.
fn restore_surroundings(session: &mut Session, user: Option<Uid>, group: Option<Gid>) -> Outcome {
    let (usual, kept) = (Path::new(AUTHKEY), Path::new(KEPT_AUTHKEY));
    if !usual.exists() && kept.exists() {
        write(usual, &std::fs::read(kept).map_err(failed(kept))?, 0o640)?;
        chown(usual, user, group).map_err(|e| failed(usual)(e.into()))?;
        session.note(format!("restored {AUTHKEY}, the key of remote nodes"));
    }
    match environment::missing_in_pacemakers() {
        Ok(names) if names.is_empty() => {}
        Ok(names) => session.warn(format!(
            "Pacemaker does not read crm's environment file: copy {} to /etc/default/pacemaker or \
             /etc/sysconfig/pacemaker",
            names.join(", ")
        )),
        Err(error) => session.warn(error.to_string()),
    }
    Ok(())
}

/// What brings Pacemaker back, also after a reboot. sbd starts only together with Corosync, so it is enabled first.
fn commands_to_return(keeps_corosync: bool, disabled: &BTreeSet<String>) -> Vec<String> {
    let daemons = if keeps_corosync { "pacemaker" } else { "corosync pacemaker" };
    let has_sbd = disabled.contains(units::SBD);
    let others = disabled.iter().filter(|unit| *unit != units::SBD);
    let others: String = others.flat_map(|unit| [" ", unit]).collect();
    let mut commands = vec!["crm cluster stop".to_owned(), "crm cluster disable".into()];
    commands.extend(has_sbd.then(|| "systemctl enable sbd".into()));
    commands.push(format!(
        "# if they were removed, install {daemons} and the package with crm_mon; keep corosync.conf if you are asked"
    ));
    commands.push(format!("systemctl enable --now {daemons}{others}"));
    commands
}

/// The daemon always encrypts; Corosync does so only when its configuration asks for it, and only with knet.
pub(crate) fn with_encryption(conf: &str) -> String {
    let all = entries(conf);
    let value = |path: &str| all.iter().find(|entry| entry.path == path).map(|entry| &*entry.value);
    let is_set =
        ["totem.crypto_cipher", "totem.crypto_hash", "totem.secauth"].map(value) != [None; 3];
    let is_key = |path: &str| path.strip_prefix("totem.").is_some_and(|key| !key.contains('.'));
    let Some(first) =
        all.iter().find(|entry| is_key(&entry.path)).filter(|_| !is_set && is_knet(conf))
    else {
        return conf.to_string();
    };
    let mut editor = Editor::new(conf);
    editor.add_below(first, "crypto_cipher", "aes256");
    editor.add_below(first, "crypto_hash", "sha256");
    editor.apply()
}

fn is_knet(conf: &str) -> bool {
    entries(conf).iter().all(|entry| entry.path != "totem.transport" || entry.value == "knet")
}

/// Which Pacemaker 2 the document needs, if 2.1.5 would refuse its feature set.
fn oldest_pacemaker(document: &Element) -> Option<String> {
    let release = Release::of(document);
    (release > Release::V2 && release < Release::V3).then(|| {
        format!(
            "the CIB has the feature set of Pacemaker {release}, which older releases refuse. For one of those, run \
             cibadmin --modify --xml-text '<cib crm_feature_set=\"{}\"/>' and export again",
            Release::V2.feature_set()
        )
    })
}

/// What will not work under Pacemaker and Corosync, a sentence each.
fn obstacles(document: &Element, conf: &str) -> Vec<String> {
    let mut all = Vec::new();
    if Release::of(document) == Release::V3 {
        all.push(format!(
            "the CIB has the schema {}, which needs Pacemaker 3. For Pacemaker 2, run 'crm configure schema \
             pacemaker-3.9' and export again",
            document.attr("validate-with").unwrap_or_default()
        ));
    }
    let resources = document.at(&["configuration", "resources"]).into_iter();
    let own =
        resources.flat_map(Element::descendants).filter(|e| e.attr("provider") == Some("crm"));
    let own: Vec<String> = own
        .map(|e| {
            format!(
                "{} (ocf:crm:{})",
                e.id().unwrap_or_default(),
                e.attr("type").unwrap_or_default()
            )
        })
        .collect();
    if !own.is_empty() {
        all.push(format!(
            "Pacemaker cannot run {}: agents of the provider crm are built into this program. Replace them with \
             agents of the package resource-agents before you switch",
            own.join(", ")
        ));
    }
    if !is_knet(conf) {
        all.push(
            "Corosync encrypts only with 'transport: knet': its traffic will be in plain text"
                .into(),
        );
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document(schema: &str, configuration: &str) -> Element {
        let text = format!(
            "<cib validate-with='{schema}'><configuration>{configuration}</configuration></cib>"
        );
        crm_core::cib::parse(&text).unwrap()
    }

    #[test]
    fn properties_get_their_older_names_and_keep_the_value_in_force() {
        let mut cib = document(
            "pacemaker-3.9",
            "<crm_config><cluster_property_set id='s'><nvpair id='a' name='stonith-timeout' value='10s'/>\
             <nvpair id='b' name='fencing-timeout' value='90s'/><nvpair id='c' name='stonith-action' value='off'/>\
             </cluster_property_set></crm_config>",
        );
        use_older_names(&mut cib);
        let pairs: Vec<_> =
            cib.descendants().filter_map(|e| e.attr("name").zip(e.attr("value"))).collect();
        assert_eq!(pairs, [("stonith-timeout", "90s"), ("stonith-action", "off")]);
        assert_eq!(obstacles(&cib, ""), [""; 0]);
    }

    #[test]
    fn the_schema_and_built_in_agents_are_reported() {
        let resources = "<resources><group id='g'><primitive id='d2' class='ocf' provider='crm' type='Dummy'/>\
                         <primitive id='d3' class='ocf' provider='heartbeat' type='Dummy'/></group></resources>";
        let all = obstacles(&document("pacemaker-4.0", resources), "");
        assert!(
            all[0].contains("pacemaker-4.0") && all[1].contains("run d2 (ocf:crm:Dummy):"),
            "{all:?}"
        );
    }

    #[test]
    fn a_feature_set_that_older_releases_refuse_is_reported() {
        let needs =
            |set| oldest_pacemaker(&document("pacemaker-3.9", "").with("crm_feature_set", set));
        assert!(needs("3.19.5").is_some_and(|text| text.contains("Pacemaker 2.1.8,")));
        assert_eq!(needs("3.16.1"), None);
    }

    #[test]
    fn the_way_back_enables_what_was_disabled() {
        let disabled = ["sbd.service", "corosync-qdevice.service"].map(str::to_owned).into();
        let commands = commands_to_return(false, &disabled);
        assert_eq!(commands[2], "systemctl enable sbd");
        assert_eq!(
            commands[4],
            "systemctl enable --now corosync pacemaker corosync-qdevice.service"
        );
        assert_eq!(
            commands_to_return(true, &BTreeSet::new())[3],
            "systemctl enable --now pacemaker"
        );
    }

    #[test]
    fn corosync_is_told_to_encrypt_where_it_can() {
        let conf = "totem {\n    version: 2\n}\n";
        let encrypted = with_encryption(conf);
        assert!(entries(&encrypted).iter().any(|e| e.path == "totem.crypto_cipher"), "{encrypted}");
        assert_eq!(with_encryption(&encrypted), encrypted);
        let udp = "totem {\n    transport: udpu\n}\n";
        assert_eq!(with_encryption(udp), udp);
        assert!(obstacles(&document("pacemaker-3.9", ""), udp)[0].contains("plain text"));
    }
}
