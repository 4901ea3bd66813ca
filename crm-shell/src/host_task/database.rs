//! Creates the file system and the database on a DRBD device that the cluster does not manage yet.

use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crm_api::task::database::{DATA, DatabaseFacts, DatabaseTask, Storage};
use nix::mount::{MsFlags, mount, umount};
use nix::sched::{CloneFlags, unshare};
use nix::unistd::User;
use serde_json::{Value, json};

use super::drbd::adm;
use super::program::{about, find, run};
use super::{Result, disk};

const SERVERS: [&str; 2] = ["mariadbd", "mysqld"];
const INSTALLERS: [&str; 2] = ["mariadb-install-db", "mysql_install_db"];
const OWN_SCHEMAS: [&str; 4] = ["mysql", "performance_schema", "sys", "lost+found"];
const MAX_SCHEMAS: usize = 5;

pub(super) fn perform(task: DatabaseTask) -> Result<Value> {
    match task {
        DatabaseTask::Inspect(storage) => return Ok(json!(inspect(&storage)?)),
        DatabaseTask::Format(storage) => as_primary(&storage, |device| format(&storage, device))?,
        DatabaseTask::Initialize(storage) => mounted(&storage, |data| initialize(&storage, data))?,
        DatabaseTask::MoveIn(storage) => mounted(&storage, |data| move_in(&storage.local, data))?,
    }
    Ok(Value::Null)
}

fn installed(names: [&'static str; 2]) -> Result<&'static str> {
    names.into_iter().find(|name| find(name).is_some()).ok_or_else(|| {
        format!("{} is missing; install the package mariadb-server or mysql-server", names[0])
    })
}

/// Without the local data.
fn server() -> Result<DatabaseFacts> {
    let banner = run(installed(SERVERS)?, &["--no-defaults", "--version"])?;
    let version =
        banner.split_whitespace().skip_while(|word| *word != "Ver").nth(1).unwrap_or_default();
    let user = User::from_name("mysql").ok().flatten().ok_or("there is no user mysql")?;
    Ok(DatabaseFacts {
        is_mariadb: banner.contains("MariaDB"),
        series: Vec::from_iter(version.split('.').take(2)).join("."),
        owner: (user.uid.as_raw(), user.gid.as_raw()),
        ..DatabaseFacts::default()
    })
}

fn entries(directory: impl AsRef<Path>) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path())
}

fn inspect(Storage { fstype, directory, config, local, .. }: &Storage) -> Result<DatabaseFacts> {
    let mut facts = server()?;
    find(&format!("mkfs.{fstype}")).ok_or_else(|| format!("mkfs.{fstype} is not installed"))?;
    fs::metadata(config).map_err(about(config))?;
    if entries(directory).next().is_some() {
        return Err(format!(
            "{directory} is not empty, and the mount would hide its files; choose another one with directory=PATH"
        ));
    }
    if Path::new(local).join("mysql").is_dir() {
        let files = entries(local).flat_map(|path| entries(path.clone()).chain([path]));
        facts.local_bytes = Some(files.filter_map(|path| Some(path.metadata().ok()?.len())).sum());
    }
    let schemas = entries(local)
        .filter(|path| path.is_dir())
        .filter_map(|path| Some(path.file_name()?.to_string_lossy().into_owned()));
    facts.local_schemas = schemas
        .filter(|name| !OWN_SCHEMAS.contains(&name.as_str()) && !name.starts_with(['#', '.']))
        .take(MAX_SCHEMAS)
        .collect();
    Ok(facts)
}

fn as_primary(storage: &Storage, work: impl FnOnce(&str) -> Result) -> Result {
    let device = adm(&["sh-dev"], &storage.resource)?;
    adm(&["primary"], &storage.resource)?;
    let outcome = work(&device);
    // udev examines a device that was written to, and keeps it open meanwhile.
    let _ = run("udevadm", &["settle", "--timeout=10"]);
    outcome.and(adm(&["secondary"], &storage.resource).map(drop))
}

fn format(Storage { fstype, resource, .. }: &Storage, device: &str) -> Result {
    let found = disk::signatures(device)?;
    if found.contains(fstype) {
        return Ok(());
    }
    if !found.is_empty() || !disk::begins_blank(device)? {
        return Err(format!(
            "{device} has data, but no {fstype} file system. To begin again, run 'drbdadm down {resource}' and delete \
             /etc/drbd.d/{resource}.res on all nodes, and add erase=true"
        ));
    }
    // DRBD may turn the discarding of all blocks into writing them.
    let keep_blocks = if fstype == "xfs" { "-K" } else { "-Enodiscard" };
    run(&format!("mkfs.{fstype}"), &["-q", keep_blocks, device]).map(drop)
}

/// The mount is private, so that it ends with this process. `work` gets the data directory.
fn mounted(storage: &Storage, work: impl FnOnce(&Path) -> Result) -> Result {
    let (directory, none) = (Path::new(&storage.directory), None::<&str>);
    let failed = |error: nix::Error| about(directory)(error.into());
    run("install", &["-d", "-m755", "--", &storage.directory])?;
    as_primary(storage, |device| {
        unshare(CloneFlags::CLONE_NEWNS).map_err(failed)?;
        mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_SLAVE, none).map_err(failed)?;
        mount(Some(device), directory, Some(&*storage.fstype), MsFlags::empty(), none)
            .map_err(failed)?;
        work(&directory.join(DATA)).and(umount(directory).map_err(failed))
    })
}

/// Fills a directory that gets its name only when it is complete. One that has had the name is kept.
fn build(data: &Path, fill: impl FnOnce(&str) -> Result<String>) -> Result {
    let new = data.with_extension("incomplete");
    if new.exists() {
        fs::remove_dir_all(&new).map_err(about(&new))?;
    }
    fs::DirBuilder::new().mode(0o750).create(&new).map_err(about(&new))?;
    fill(&new.to_string_lossy())?;
    run("sync", &["--file-system", &new.to_string_lossy()])?;
    if data.exists() {
        fs::rename(
            data,
            data.with_extension(format!("before-{}", jiff::Timestamp::now().as_second())),
        )
        .map_err(about(data))?;
    }
    fs::rename(&new, data).map_err(about(data))
}

fn initialize(storage: &Storage, data: &Path) -> Result {
    if data.exists() {
        return Ok(());
    }
    let DatabaseFacts { is_mariadb, owner: (user, group), .. } = server()?;
    let (programs, mode): (_, &[&str]) = match is_mariadb {
        true => (INSTALLERS, &["--skip-test-db", "--skip-name-resolve"]),
        false => (SERVERS, &["--initialize-insecure"]),
    };
    build(data, |new| {
        std::os::unix::fs::chown(new, Some(user), Some(group)).map_err(about(new))?;
        let (config, datadir) =
            (format!("--defaults-file={}", storage.config), format!("--datadir={new}"));
        run(installed(programs)?, &[&[&config, &datadir, "--user=mysql"], mode].concat())
    })
}

/// Every start and stop of a server changes a file at the top of its directory.
fn last_use(directory: &Path) -> Option<SystemTime> {
    entries(directory)
        .filter_map(|path| path.metadata().ok().filter(fs::Metadata::is_file)?.modified().ok())
        .max()
}

/// The original may have been used again since an interrupted setup, so an earlier copy is not always good.
fn move_in(local: &str, data: &Path) -> Result {
    let source = fs::canonicalize(local).map_err(about(local))?;
    let is_server = |process: &PathBuf| {
        fs::read_link(process.join("cwd")).is_ok_and(|it| it == source)
            && fs::read_to_string(process.join("comm"))
                .is_ok_and(|name| SERVERS.contains(&name.trim()))
    };
    if let Some(process) = entries("/proc").find(is_server) {
        return Err(format!("a server still uses {local} ({}); stop it", process.display()));
    }
    if last_use(data) >= last_use(&source) {
        return Ok(());
    }
    // The target of a link would not be replicated.
    build(data, |new| {
        run("cp", &["--archive", "--dereference", "--", &format!("{local}/."), new])?;
        let _ = fs::remove_dir(Path::new(new).join("lost+found"));
        Ok(String::new())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_move_copies_again_only_if_the_original_is_newer() {
        let [local, volume] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let data = volume.path().join(DATA);
        let write = |directory: &Path, text: &str, time| {
            fs::write(directory.join("ibdata1"), text).unwrap();
            fs::File::open(directory.join("ibdata1"))
                .unwrap()
                .set_modified(SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(time))
                .unwrap();
            move_in(local.path().to_str().unwrap(), &data).unwrap();
            (fs::read_to_string(data.join("ibdata1")).unwrap(), entries(&volume).count())
        };
        assert_eq!(write(local.path(), "first", 1), ("first".into(), 1));
        assert_eq!(write(&data, "in production", 2), ("in production".into(), 1));
        assert_eq!(write(local.path(), "used again", 3), ("used again".into(), 2));
    }
}
