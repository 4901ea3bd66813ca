//! Decides which database the stack will serve, and what happens to the others.
//!
//! A database is either on the *volume*, which is the content of the DRBD disks that are kept, or *local*: in the data
//! directory of a node's own server. `data=keep|replace` decides about the first, and `from=NODE|none` about the
//! second.

use crm_api::task::database::{DATA, FileSystem, StoredDatabase, VolumeCopy};

use super::store::{Store, Stores};
use crate::plan::size;
use crate::request::Request;

/// The database that the stack will serve.
#[derive(Clone, Copy)]
pub enum Origin<'a> {
    /// The one on the volume.
    Volume,
    /// A copy of this node's local database.
    Node(&'a str, &'a Store),
    /// A new one.
    Empty,
}

/// What the disks that are not erased contain together.
pub struct Volume<'a> {
    /// The nodes with a consistent copy.
    pub holders: Vec<&'a str>,
    pub file_system: Option<&'a FileSystem>,
}

impl<'a> Volume<'a> {
    /// Combines the copies on the `kept` disks. Fails if one is unreadable, or if there is data but no consistent copy.
    pub fn of(resource: &str, kept: &Stores<'a>) -> Result<Volume<'a>, String> {
        let how_to_start_over = format!(
            "To destroy the data and begin again, run 'drbdadm down {resource}' and delete /etc/drbd.d/{resource}.res on all nodes, and add erase=true"
        );
        let mut volume = Volume { holders: Vec::new(), file_system: None };
        let mut inconsistent_node = None;

        for &(node, store) in kept {
            match &store.copy {
                None | Some(VolumeCopy::New) => {}
                Some(VolumeCopy::Inconsistent) => inconsistent_node = Some(node),
                Some(VolumeCopy::Blank) => volume.holders.push(node),
                Some(VolumeCopy::Formatted(file_system)) => {
                    volume.holders.push(node);
                    // Prefer a copy with a database: an outdated one may be from before the database was created.
                    if volume.database().is_none() {
                        volume.file_system = Some(file_system);
                    }
                }
                Some(VolumeCopy::Unreadable(reason)) => {
                    let path = &store.path;
                    return Err(format!(
                        "{node}: cannot tell what {path} contains: {reason}. {how_to_start_over}"
                    ));
                }
            }
        }

        if let Some(node) = inconsistent_node
            && volume.holders.is_empty()
        {
            return Err(format!(
                "the copy of {resource} on {node} is Inconsistent, and no node has a complete one; attach the disk that has it. {how_to_start_over}"
            ));
        }
        Ok(volume)
    }

    pub fn database(&self) -> Option<&'a StoredDatabase> {
        self.file_system?.database.as_ref()
    }
}

/// Decides which database the stack will serve. Fails where the administrator has to choose between databases.
pub fn origin<'a>(
    request: &Request,
    volume: &Volume<'_>,
    stores: &Stores<'a>,
) -> Result<Origin<'a>, String> {
    let source = requested_source(request, stores)?;

    // Unless it is to be replaced, what the volume contains takes precedence over `from`.
    if request.get("data") != Some("replace") {
        if let Some(database) = volume.database() {
            check_kept(request, database, stores)?;
            return Ok(Origin::Volume);
        }
        if let Some(file_system) = volume.file_system
            && let Some(name) = &file_system.other_file
        {
            return Err(format!(
                "the volume has files ({name}), but no database in its directory '{DATA}'; move the database there, or add data=replace to put a new one beside these files"
            ));
        }
        if request.get("data").is_some() {
            return Err("data=keep: no disk has a database".into());
        }
    }

    if let Some((node, store)) = source {
        check_source(request, node, store)?;
        check_space(store, volume, stores)?;
        return Ok(Origin::Node(node, store));
    }

    // A local database is left behind only with an explicit `from=none`.
    if request.get("from").is_none() {
        for (node, store) in stores {
            require_no_database(request, node, store)?;
        }
    }
    Ok(Origin::Empty)
}

/// The node that `from` names, and its store.
fn requested_source<'a>(
    request: &Request,
    stores: &Stores<'a>,
) -> Result<Option<(&'a str, &'a Store)>, String> {
    let from = match request.get("from") {
        None | Some("none") => return Ok(None),
        Some(from) => from,
    };

    match stores.iter().find(|(node, _)| *node == from) {
        Some(source) => Ok(Some(*source)),
        None => Err(format!("from: {from} is none of the nodes with a disk")),
    }
}

/// Checks that all stores can serve the volume's database, and that it is not chosen silently over a newer local one.
fn check_kept(
    request: &Request,
    database: &StoredDatabase,
    stores: &Stores<'_>,
) -> Result<(), String> {
    let is_decided = request.get("data").is_some() || request.get("from") == Some("none");

    for (node, store) in stores {
        let (user, _) = store.database.owner;
        let owner = database.owner;
        if user != owner {
            return Err(format!(
                "the database on the volume belongs to the user ID {owner}, but mysql has {user} on {node}. On all nodes, stop the \
                 server, run 'usermod -u {owner} mysql', and correct the owner of its local files"
            ));
        }

        // After an interrupted setup, clients may have returned to the original.
        let local_schemas = &store.database.local_schemas;
        let may_be_newer = store.database.server.is_running || database.schemas.is_empty();
        if !is_decided && !local_schemas.is_empty() && may_be_newer {
            return Err(format!(
                "the volume has a database ({}), and {node} has another in {} ({}) that may be in use; add data=keep to serve the \
                 first, or data=replace from={node} to serve the second",
                listed(&database.schemas),
                store.database.server.directory,
                listed(local_schemas)
            ));
        }
    }
    Ok(())
}

/// Fails if a running server uses another data directory than the configured one, unless `source` settles which is
/// meant.
fn require_known_directory(request: &Request, node: &str, store: &Store) -> Result<(), String> {
    match &store.database.server.other_directory {
        Some(other) if request.get("source").is_none() => Err(format!(
            "a server on {node} uses {other}, but the data directory according to {} is {}; name the right one with source=PATH, or add from=none to move no database in",
            request.text("config"),
            store.database.server.directory
        )),
        _ => Ok(()),
    }
}

fn require_no_database(request: &Request, node: &str, store: &Store) -> Result<(), String> {
    require_known_directory(request, node, store)?;
    if store.database.local_schemas.is_empty() {
        return Ok(());
    }

    Err(format!(
        "{node} has a database in {} ({}); add from={node} to move it in, or from=none to stop it and begin with an empty one",
        store.database.server.directory,
        listed(&store.database.local_schemas)
    ))
}

/// Checks that the node has a local database that can be copied completely.
fn check_source(request: &Request, node: &str, store: &Store) -> Result<(), String> {
    require_known_directory(request, node, store)?;
    if store.database.local_bytes.is_none() {
        return Err(format!(
            "{node} has no database in {}; name its data directory with source=PATH",
            store.database.server.directory
        ));
    }

    if let Some(link) = &store.database.server.external_table {
        return Err(format!(
            "{node}: {link} refers to a table outside the data directory, which would not be replicated; recreate the table without DATA DIRECTORY"
        ));
    }
    Ok(())
}

/// Checks that the local database of `source` fits on every disk.
fn check_space(source: &Store, volume: &Volume<'_>, stores: &Stores<'_>) -> Result<(), String> {
    for (node, store) in stores {
        let free = match volume.file_system {
            // A database that is replaced stays on the volume under another name.
            Some(file_system) if file_system.database.is_some() => file_system.free_bytes,
            // A tenth is left for the file system's own needs.
            _ => store.disk.bytes / 10 * 9,
        };

        if let Some(bytes) = source.database.local_bytes
            && bytes > free
        {
            return Err(format!(
                "the database has {}, which does not fit on {} of {node} ({} free)",
                size(bytes),
                store.path,
                size(free)
            ));
        }
    }
    Ok(())
}

/// Remarks for the plan on what happens to each copy and each database.
pub fn remarks(origin: Origin<'_>, volume: &Volume<'_>, stores: &Stores<'_>) -> Vec<String> {
    let mut remarks = Vec::new();

    if let Some(database) = volume.database() {
        let fate = match origin {
            Origin::Volume => "is kept, and the cluster serves it",
            _ => "is REPLACED: its files are set aside, and clients no longer see its rows",
        };
        remarks.push(format!("The database on the volume ({}) {fate}.", listed(&database.schemas)));
    }

    for (node, store) in stores {
        if volume.database().is_some() && !volume.holders.contains(node) {
            remarks.push(format!(
                "{} of {node} is overwritten with the copy of {}. Writes that never reached that copy are lost.",
                store.path,
                volume.holders.join(" or ")
            ));
        }

        if matches!(origin, Origin::Node(source, _) if source == *node) {
            remarks.push(format!(
                "The database of {node} is down from the stop of its unit until the cluster has started it."
            ));
        } else if !store.database.local_schemas.is_empty() {
            remarks.push(format!(
                "The database in {} of {node} ({}) is NOT copied or served. Its files stay as they are.",
                store.database.server.directory,
                listed(&store.database.local_schemas)
            ));
        }
    }
    remarks
}

/// The reminder to set a root password for a new MySQL database.
///
/// MariaDB needs none, because only the system's root can log in as its root.
pub fn reminder(origin: Origin<'_>, stores: &Stores<'_>) -> Option<&'static str> {
    let is_mysql = stores.iter().any(|(_, store)| !store.database.is_mariadb);

    (matches!(origin, Origin::Empty) && is_mysql).then_some(
        "MySQL's account root@localhost has NO PASSWORD, so every local user can log in as root. Set one on the active node: \
         mysql -e \"ALTER USER root@localhost IDENTIFIED BY '...'\"",
    )
}

/// Lists schemas for a message.
pub fn listed(schemas: &[String]) -> String {
    if schemas.is_empty() { "no schemas".into() } else { schemas.join(", ") }
}
