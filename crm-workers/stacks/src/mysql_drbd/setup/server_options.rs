//! Chooses the server's options so that everything that a crash recovery needs is on the volume.
//!
//! A *place* is a server option that names a file or directory with such data. The *reference* store is the one whose
//! configuration the others must match: the node whose database is moved in, or else the first.

use std::net::IpAddr;
use std::path::Path;

use crm_api::task::database::DATA;
use resource_agents::mysql::options::Options;
use resource_agents::mysql::places::{self, Content, Place};
use resource_agents::mysql::settings::{self, Harm, Settings};

use super::data::Origin;
use super::store::{Store, Stores};
use crate::request::Request;

/// Completes the values `options` and `socket`, and returns remarks for the plan.
pub fn choose(
    request: &mut Request,
    origin: Origin<'_>,
    stores: &Stores<'_>,
) -> Result<Vec<String>, String> {
    let defaults = default_options(request, origin)?;
    request.set_if_absent("options", defaults);

    let (reference_node, reference) = match origin {
        Origin::Node(node, store) => {
            check_original(node, store)?;
            (node, store)
        }
        Origin::Volume | Origin::Empty => stores[0],
    };

    let mut remarks = relocate_binary_log(request, reference);
    if matches!(origin, Origin::Volume) && !remarks.is_empty() {
        remarks.push(format!(
            "No binary log is copied. If the database on the volume has written its log elsewhere, first copy that from the last active \
             node into the volume's directory '{DATA}': a crash recovery and any replicas need it."
        ));
    }

    // Every node must find the files in the same places on the volume.
    let chosen = effective(request, reference);
    let expected = places::summary(&chosen);
    for (node, store) in stores {
        let options = effective(request, store);
        check_places(request, origin, node, &options)?;

        let actual = places::summary(&options);
        if actual != expected {
            return Err(format!(
                "the server has {actual} on {node}, but {expected} on {reference_node}, so it could not recover after a failover; make their configurations equal"
            ));
        }
    }

    // This includes a binary log that is enabled only later.
    for setting in settings::flushing() {
        let name = setting.option_name();
        let default = Options(reference.database.server.defaults.clone());
        if chosen.value(&name).is_none() && default.value(&name) != Some(setting.safe) {
            request.append("options", &setting.safe_option());
        }
    }
    for (node, store) in stores {
        let defaults = Options(store.database.server.defaults.clone());
        let settings = Settings::of(&defaults.then(&effective(request, store).0));
        if let Some(found) = settings.unsafe_value(Harm::LostCommits) {
            remarks.push(format!("WARNING: the server of {node} has {found}; set it to 1."));
        }
    }

    // Local clients read the socket from the same configuration.
    if let Some(socket) = chosen.path("socket").filter(|path| path.starts_with('/')) {
        request.set_if_absent("socket", socket);
    }
    Ok(remarks)
}

/// The options if the administrator has given none: listen on all addresses of the service address's family.
fn default_options(request: &Request, origin: Origin<'_>) -> Result<String, String> {
    let wildcard = if request.parsed::<IpAddr>("ip")?.is_ipv6() { "::" } else { "0.0.0.0" };
    let mut options = format!("--bind-address={wildcard}");

    // The accounts of an existing database may have host names, which the server has to resolve.
    if matches!(origin, Origin::Empty) {
        options += " --skip-name-resolve";
    }
    Ok(options)
}

/// The options with which the cluster would start the server on a node.
fn effective(request: &Request, store: &Store) -> Options {
    let data = format!("--datadir={}/{DATA}", request.text("directory"));
    Options(store.database.server.configured.clone()).then(&data).then(request.text("options"))
}

/// Adds options that move a binary log from outside the volume into the data directory. Returns a remark for each move.
fn relocate_binary_log(request: &mut Request, reference: &Store) -> Vec<String> {
    let options = effective(request, reference);
    let mut remarks = Vec::new();

    for place in places::all(&options) {
        if place.content == Content::BinaryLog
            && !place.directory.starts_with(request.text("directory"))
            && let Some((_, name)) = place.value.rsplit_once('/')
            && !name.is_empty()
            && !name.contains(' ')
        {
            request.append("options", &format!("--{}={name}", place.option));
            remarks.push(format!(
                "{place} is overridden, because a crash recovery needs the binary log: it is kept in {}/{DATA}.",
                request.text("directory")
            ));
        }
    }

    // MySQL would name the log after the host.
    if options.value("log-bin") == Some("") && !reference.database.is_mariadb {
        request.append("options", "--log-bin=binlog");
    }
    remarks
}

/// Checks that a database that is moved in has no files besides those that are copied: its data directory and binary
/// log.
fn check_original(node: &str, store: &Store) -> Result<(), String> {
    let options = Options(store.database.server.in_use.clone());
    let is_left_behind = |place: &Place<'_>| {
        place.content != Content::BinaryLog
            && !place.directory.starts_with(&store.database.server.directory)
    };

    match places::all(&options).into_iter().find(is_left_behind) {
        Some(place) => Err(refusal(node, &place, "names files that would not be copied")),
        None => Ok(()),
    }
}

/// Checks that all places in a node's `options` are on the volume, and will exist there.
fn check_places(
    request: &Request,
    origin: Origin<'_>,
    node: &str,
    options: &Options,
) -> Result<(), String> {
    let volume = Path::new(request.text("directory"));
    let data = volume.join(DATA);
    if places::data_directory(options) != data {
        return Err(format!("options: remove --datadir; the data directory is {}", data.display()));
    }

    for place in places::all(options) {
        let is_outside = !place.directory.starts_with(volume);
        // A new data directory has no subdirectories. It also has a temporary name while the server initializes it, so
        // an absolute path into it does not exist yet.
        let is_absolute = place.content == Content::Engine
            && place.option != "datadir"
            && place.value.starts_with('/');

        let reason = match origin {
            Origin::Volume if is_outside => {
                return Err(format!(
                    "{node}: the server's option {place} is outside the volume. If the database on the volume has run with it, copy those files \
                     from the last active node into the volume's directory '{DATA}'. Then remove the option on all nodes"
                ));
            }
            _ if is_outside => {
                "is outside the volume, so the database would not survive a failover"
            }
            Origin::Node(..) if !place.directory.starts_with(&data) => {
                "is outside the new data directory"
            }
            Origin::Empty if place.directory != data || is_absolute => {
                "names a directory that does not exist yet"
            }
            _ => continue,
        };
        return Err(refusal(node, &place, reason));
    }
    Ok(())
}

fn refusal(node: &str, place: &Place<'_>, reason: &str) -> String {
    format!(
        "{node}: the server's option {place} {reason}. Remove it on all nodes; if its files are not in the data directory, first stop the server and move them there"
    )
}
