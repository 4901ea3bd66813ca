//! Our disks beside sbd's own program: each reads and writes what the other has made. And the agents that
//! call `sbd`, with ours under that name.
//!
//! `CRM_SBD_PROGRAM` names the other one, or else `/usr/sbin/sbd`. It works on block devices only; on a plain
//! file a small library, made here with the C compiler, answers its question for the size of a sector.
//! `CRM_SBD_PLUGIN` names cluster-glue's plug-in, or else it is where the package `sbd` puts it. `fence_sbd` of the
//! package `fence-agents` is asked, too; for it the same library says that the file is a block device.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

use crm_sbd::{Disk, Header, Message, Timeouts};
use crm_tests::harness::{self, Test};
use crm_tests::skip::{self, Skip};
use libtest_mimic::{Arguments, Failed};

const PATIENCE: Duration = Duration::from_secs(60);
const SECTORS: &str = "\
#define _GNU_SOURCE
#include <dlfcn.h>
#include <linux/fs.h>
#include <stdarg.h>
#include <string.h>
#include <sys/stat.h>
static int as_disk(const char *name, const char *path, struct stat *about) {
    int (*next)(const char *, struct stat *) = dlsym(RTLD_NEXT, name);
    int result = next(path, about);
    const char *last = strrchr(path, '/');
    if (result == 0 && last && !strcmp(last, \"/disk\")) about->st_mode = S_IFBLK;
    return result;
}
int lstat(const char *path, struct stat *about) { return as_disk(\"lstat\", path, about); }
int lstat64(const char *path, struct stat64 *about) { return as_disk(\"lstat64\", path, (void *)about); }
int ioctl(int fd, unsigned long request, ...) {
    int (*next)(int, unsigned long, ...) = dlsym(RTLD_NEXT, \"ioctl\");
    va_list rest;
    va_start(rest, request);
    void *argument = va_arg(rest, void *);
    va_end(rest);
    if (request != BLKSSZGET) return next(fd, request, argument);
    *(int *)argument = 512;
    return 0;
}
";

/// Makes the library that answers for files.
fn library(directory: &Path) -> Result<PathBuf, String> {
    let (source, library) = (directory.join("sectors.c"), directory.join("sectors.so"));
    std::fs::write(&source, SECTORS).map_err(|e| e.to_string())?;
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", "-o"]).arg(&library).arg(&source).arg("-ldl");
    match compiler.output() {
        Ok(made) if made.status.success() => Ok(library),
        Ok(made) => Err(format!("the C compiler fails: {}", String::from_utf8_lossy(&made.stderr))),
        Err(_) => Err("there is no C compiler".into()),
    }
}

struct Theirs {
    program: PathBuf,
    directory: tempfile::TempDir,
}

impl Theirs {
    /// The program, or what is missing.
    fn find() -> Result<Theirs, String> {
        let named = std::env::var_os("CRM_SBD_PROGRAM").map(PathBuf::from);
        let program = named.unwrap_or_else(|| "/usr/sbin/sbd".into());
        // A link to us would only agree with itself.
        let real =
            program.canonicalize().map_err(|_| format!("there is no {}", program.display()))?;
        if real.file_name().is_none_or(|name| name != "sbd") {
            return Err(format!("{} is not sbd's own", program.display()));
        }
        let directory = tempfile::tempdir().map_err(|e| e.to_string())?;
        library(directory.path())?;
        Ok(Theirs { program, directory })
    }

    fn disk(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Runs a command on a disk; what it says.
    fn sbd(&self, disk: &Path, words: &str) -> Result<String, Failed> {
        let mut command = Command::new(&self.program);
        command.env("LD_PRELOAD", self.directory.path().join("sectors.so"));
        let output = command.args(["-n", "n9", "-d"]).arg(disk).args(words.split(' ')).output()?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        match output.status.success() {
            true => Ok(text),
            false => Err(format!("sbd {words}: {}: {text}", output.status).into()),
        }
    }
}

/// They read what we write, and obey it.
fn ours(theirs: &Theirs) -> Result<(), Failed> {
    let path = theirs.disk("ours");
    std::fs::write(&path, "")?;
    let mut disk = Disk::open(&path, PATIENCE)?;
    let allocate = Duration::ZERO;
    disk.create([0xab; 16], Timeouts { allocate, ..Timeouts::default() })?;
    disk.allocate("n1", &|_| {})?;
    disk.leave(0, Message::Crashdump, "n2")?;
    let dumped = theirs.sbd(&path, "dump")?;
    for line in [
        "Header version     : 2.1",
        "UUID               : abababab-abab-abab-abab-abababababab",
        "Timeout (msgwait)  : 10",
    ] {
        assert!(dumped.contains(line), "{dumped}");
    }
    assert_eq!(theirs.sbd(&path, "list")?, "0\tn1\tcrashdump\tn2\n");
    theirs.sbd(&path, "allocate n2")?;
    theirs.sbd(&path, "message n1 exit")?;
    let slots = disk.slots()?.1.into_iter().map(|s| (s.node, s.message, s.from));
    let expected = [("n1", Message::Exit, "n9"), ("n2", Message::Clear, "")];
    let expected = expected.map(|(node, message, from)| (node.into(), message, from.into()));
    assert_eq!(slots.collect::<Vec<(String, Message, String)>>(), expected);
    Ok(())
}

/// We read what they have made, and write it alike.
fn made_by_them(theirs: &Theirs) -> Result<(), Failed> {
    let path = theirs.disk("theirs");
    std::fs::write(&path, "")?;
    theirs.sbd(&path, "-1 7 -2 0 -4 14 create")?;
    theirs.sbd(&path, "allocate n1")?;
    let (header, slots) = Disk::open(&path, PATIENCE)?.slots()?;
    let times = [header.timeouts.watchdog, header.timeouts.msgwait].map(|time| time.as_secs());
    assert_eq!((times, slots.len()), ([7, 14], 1));
    let uuid = header.uuid.ok_or("a disk of 1.x has a number")?;
    let other = theirs.disk("copy");
    std::fs::write(&other, "")?;
    let mut disk = Disk::open(&other, PATIENCE)?;
    assert_eq!(disk.create(uuid, header.timeouts)?, Header { ..header });
    disk.allocate("n1", &|_| {})?;
    assert!(std::fs::read(&path)? == std::fs::read(&other)?, "the two disks differ");
    Ok(())
}

/// A disk with the slots of two nodes, and our program under the name `sbd`.
struct Ours {
    directory: tempfile::TempDir,
    disk: Disk,
}

impl Ours {
    fn new() -> Result<Ours, Failed> {
        let directory = tempfile::tempdir()?;
        let path = directory.path().join("disk");
        std::fs::write(&path, "")?;
        std::os::unix::fs::symlink(std::env::current_exe()?, directory.path().join("sbd"))?;
        let mut disk = Disk::open(&path, PATIENCE)?;
        // Nobody has to wait for the end of a node that there is not.
        let msgwait = Duration::ZERO;
        disk.create([1; 16], Timeouts { msgwait, ..Timeouts::default() })?;
        for node in ["n1", "n2"] {
            disk.allocate(node, &|_| {})?;
        }
        Ok(Ours { directory, disk })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }
}

/// The plug-in `external/sbd`, as the cluster asks it.
fn plugin(path: &Path) -> Result<(), Failed> {
    let mut ours = Ours::new()?;
    let (disk, programs) = (ours.path("disk"), ours.path(""));
    let ask = |words: &[&str]| -> Result<(bool, String), Failed> {
        let path_of_programs = format!("{}:/usr/sbin:/usr/bin:/sbin:/bin", programs.display());
        let mut command = Command::new(path);
        command.env("PATH", path_of_programs).env("timeout_bypass", "yes").env("sbd_device", &disk);
        let output = command.args(words).output()?;
        Ok((output.status.success(), String::from_utf8_lossy(&output.stdout).trim().to_owned()))
    };
    assert_eq!(ask(&["gethosts"])?, (true, "n1 n2".into()));
    assert_eq!(ask(&["status"])?, (true, String::new()));
    assert!(ask(&["reset", "n2"])?.0);
    assert!(!ask(&["reset", "n3"])?.0, "a node without a slot is not fenced");
    assert_eq!(ours.disk.slot_of("n2")?.1.message, Message::Reset);
    std::fs::write(&disk, [0; 4096])?;
    assert!(!ask(&["status"])?.0, "the disk is none any more");
    Ok(())
}

const AGENT: &str = "/usr/sbin/fence_sbd";

/// The agent `fence_sbd`, as the cluster asks it.
fn agent() -> Result<(), Failed> {
    let mut ours = Ours::new()?;
    let library = library(ours.directory.path())?;
    let (disk, sbd) = (ours.path("disk"), ours.path("sbd"));
    let ask = |action: &str, node: &str| -> Result<(Option<i32>, String), Failed> {
        let mut command = Command::new(AGENT);
        command.env("LD_PRELOAD", &library).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut agent = command.stderr(Stdio::piped()).spawn()?;
        let (disk, sbd) = (disk.display(), sbd.display());
        let input = format!("action={action}\ndevices={disk}\nplug={node}\nsbd_path={sbd}\n");
        agent.stdin.take().ok_or("no input")?.write_all(input.as_bytes())?;
        let output = agent.wait_with_output()?;
        let said = [output.stdout, output.stderr].concat();
        Ok((output.status.code(), String::from_utf8_lossy(&said).trim().to_owned()))
    };
    let mut check = |action: &str, node: &str, status: i32, message: Message| {
        let said = ask(action, node)?;
        assert_eq!(said.0, Some(status), "{action} {node}: {}", said.1);
        assert_eq!(ours.disk.slot_of("n2")?.1.message, message, "{action} {node}: {}", said.1);
        Ok::<String, Failed>(said.1)
    };
    assert_eq!(check("list", "", 0, Message::Clear)?, "n1,n1\nn2,n2");
    check("monitor", "", 0, Message::Clear)?;
    check("status", "n2", 0, Message::Clear)?;
    check("off", "n2", 0, Message::Off)?;
    check("status", "n2", 2, Message::Off)?;
    check("on", "n2", 0, Message::Clear)?;
    check("reboot", "n2", 0, Message::Reset)?;
    check("off", "n3", 1, Message::Reset)?;
    std::fs::write(&disk, [0; 4096])?;
    assert_ne!(ask("off", "n2")?.0, Some(0), "the disk is none any more");
    assert_ne!(ask("monitor", "")?.0, Some(0), "the disk is none any more");
    Ok(())
}

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().collect();
    if words.first().is_some_and(|called| Path::new(called).ends_with("sbd")) {
        return crm_sbd::tool::main(&words[1..]);
    }
    let theirs = || Theirs::find().map_err(Skip::Missing);
    let their_plugin = || {
        let path = std::env::var("CRM_SBD_PLUGIN");
        let path = path.unwrap_or_else(|_| "/usr/lib/stonith/plugins/external/sbd".into());
        skip::files(&[&path]).map(|()| PathBuf::from(path))
    };
    let tests = vec![
        Test::needing("sbd_reads_our_disks", theirs, |theirs| ours(&theirs)),
        Test::needing("we_read_the_disks_of_sbd", theirs, |theirs| made_by_them(&theirs)),
        Test::needing("the_plugin_fences_by_our_program", their_plugin, |path| plugin(&path)),
        Test::needing("the_agent_fences_by_our_program", || skip::files(&[AGENT]), |()| agent()),
    ];
    harness::run(&Arguments::from_args(), tests)
}
