//! Reads, builds and copies the data directory of a MariaDB or MySQL server.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use crm_api::task::database::{DATA, Storage};
use resource_agents::mysql::options::Options;

use crate::machine::Result;
use crate::machine::program::{about, run};

/// The name of the data directory while it is being filled.
pub(super) const INCOMPLETE: &str = "data.incomplete";
/// The directories that are not schemas of the user.
const OWN_SCHEMAS: [&str; 4] = ["mysql", "performance_schema", "sys", "lost+found"];
const MAX_SCHEMAS: usize = 5;

/// The sorted entries of a directory. One that does not exist has none.
pub(super) fn names(directory: &Path) -> Result<Vec<String>> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(about(directory))?,
    };

    let mut names = Vec::new();
    for entry in entries {
        names.push(entry.map_err(about(directory))?.file_name().to_string_lossy().into_owned());
    }
    names.sort();
    Ok(names)
}

/// The first [`MAX_SCHEMAS`] schemas in a data directory, without the server's own.
pub(super) fn schemas(data: &Path) -> Result<Vec<String>> {
    let is_schema = |name: &String| {
        !OWN_SCHEMAS.contains(&name.as_str())
            && !name.starts_with(['#', '.'])
            && data.join(name).is_dir()
    };
    Ok(names(data)?.into_iter().filter(is_schema).take(MAX_SCHEMAS).collect())
}

/// The files in the data directory and in its schemas, and those of the binary log.
pub(super) fn files(data: &Path, options: &Options) -> Result<Vec<PathBuf>> {
    let mut files = match BinaryLog::read(data, options)? {
        Some(log) => log.files,
        None => Vec::new(),
    };
    for path in names(data)?.iter().map(|name| data.join(name)) {
        if path.is_dir() {
            files.extend(names(&path)?.iter().map(|name| path.join(name)));
        } else {
            files.push(path);
        }
    }

    files.sort();
    files.dedup();
    Ok(files)
}

/// Builds the volume's data directory: `fill` writes to [`INCOMPLETE`], which is renamed once it is complete and on
/// disk. An existing data directory is an error, unless `storage.set_aside` has a new name for it.
pub(super) fn build(storage: &Storage, fill: impl FnOnce(&Path) -> Result) -> Result {
    let root = Path::new(&storage.directory);
    let data = root.join(DATA);
    let incomplete = root.join(INCOMPLETE);
    if storage.set_aside.is_none() && data.try_exists().map_err(about(&data))? {
        return Err(format!(
            "{} has a database that the plan did not expect; it was not changed",
            data.display()
        ));
    }

    if incomplete.exists() {
        fs::remove_dir_all(&incomplete).map_err(about(&incomplete))?;
    }
    fs::DirBuilder::new().mode(0o750).create(&incomplete).map_err(about(&incomplete))?;
    fill(&incomplete)?;
    run("sync", &["--file-system", &incomplete.to_string_lossy()])?;

    if let Some(name) = &storage.set_aside {
        fs::rename(&data, root.join(name)).map_err(about(&data))?;
    }
    fs::rename(&incomplete, &data).map_err(about(&data))
}

/// Copies the database of a stopped server with these options. The copy has the binary log in its data directory.
pub(super) fn copy(source: &Path, options: &Options, target: &Path) -> Result {
    copy_into(&source.join("."), target)?;
    let _ = fs::remove_dir(target.join("lost+found"));

    let Some(log) = BinaryLog::read(source, options)? else { return Ok(()) };
    let log_files = log.files.iter().chain([&log.index]).chain(&log.state);
    for file in log_files.filter(|file| file.parent() != Some(source)) {
        copy_into(file, target)?;
    }

    // With the old paths in its index, the server would read and purge the original's files.
    let names = log.files.iter().filter_map(|file| file.file_name());
    let lines: Vec<String> = names.map(|name| format!("./{}\n", name.display())).collect();
    let index = target.join(log.index.file_name().unwrap_or_default());
    fs::write(&index, lines.concat()).map_err(about(&index))
}

/// Copies `source` into a directory. Symbolic links are followed, because their targets would not be replicated.
fn copy_into(source: &Path, directory: &Path) -> Result {
    let source = source.to_string_lossy();
    run("cp", &["--archive", "--dereference", "--", &source, &directory.to_string_lossy()])
        .map(drop)
}

/// The paths of a server's binary log.
struct BinaryLog {
    /// The file that lists the log files.
    index: PathBuf,
    files: Vec<PathBuf>,
    /// MariaDB saves its GTID position there at a shutdown.
    state: Option<PathBuf>,
}

impl BinaryLog {
    /// Reads the log's index. `None` if the options name no path for the log, or if the server has not written it yet.
    fn read(data: &Path, options: &Options) -> Result<Option<BinaryLog>> {
        let base = options.path("log-bin").map(|name| data.join(name));
        let configured_index = options.path("log-bin-index").map(|name| data.join(name));
        let index = match (configured_index, &base) {
            (Some(index), _) if index.extension().is_some() => index,
            (Some(index), _) => index.with_extension("index"),
            (None, Some(base)) => base.with_extension("index"),
            (None, None) => return Ok(None),
        };

        let listing = match fs::read_to_string(&index) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            listing => listing.map_err(about(&index))?,
        };

        // The index still lists files that were deleted by hand.
        let files = listing.lines().map(|line| data.join(line)).filter(|file| file.is_file());
        let state = base.map(|base| base.with_extension("state")).filter(|file| file.is_file());
        Ok(Some(BinaryLog { index, files: files.collect(), state }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_database_is_replaced_only_if_the_plan_says_so() {
        let volume = tempfile::tempdir().unwrap();
        let fill = |text: &str, set_aside: Option<&str>| {
            let storage = Storage {
                directory: volume.path().to_str().unwrap().into(),
                set_aside: set_aside.map(Into::into),
                ..Storage::default()
            };
            build(&storage, |new| fs::write(new.join("ibdata1"), text).map_err(about(new)))
        };
        let read = |name| fs::read_to_string(volume.path().join(name).join("ibdata1")).unwrap();

        fill("production", None).unwrap();
        assert!(fill("other", None).unwrap_err().contains("did not expect"));
        assert_eq!(read(DATA), "production");

        fill("other", Some("aside")).unwrap();
        assert_eq!([read(DATA), read("aside")], ["other", "production"]);
    }

    #[test]
    fn a_copy_has_its_own_binary_log() {
        let [source, logs, target] = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let base = logs.path().join("bin").display().to_string();
        fs::write(format!("{base}.index"), format!("{base}.000006\n{base}.000007\n")).unwrap();
        for name in ["bin.000007", "bin.state", "error.log"] {
            fs::write(logs.path().join(name), "").unwrap();
        }

        copy(source.path(), &Options(format!("--log_bin={base}.log")), target.path()).unwrap();

        assert_eq!(names(target.path()).unwrap(), ["bin.000007", "bin.index", "bin.state"]);
        assert_eq!(fs::read_to_string(target.path().join("bin.index")).unwrap(), "./bin.000007\n");
    }
}
