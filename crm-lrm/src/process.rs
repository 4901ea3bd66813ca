//! One run of one program: a process group of its own, bounded output, an end in any case.
//!
//! The program never sees a shell. Its group dies with it when its time is over; what it left
//! behind after an orderly end (the service it has started) lives on.

mod exit;
mod lifeline;
mod resident;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::OpenOptions;
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::PathBuf;
use std::process::{Child, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use rustix::fs::OFlags;
use tokio::io::unix::AsyncFd;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};

pub(crate) use self::exit::Exit;
use self::lifeline::Lifeline;
pub(crate) use self::resident::Resident;
use crate::leftover::Note;
use crate::output::Captured;
use crate::sys;

/// What is still read after the program's end, at most: a daemon that it started may hold the
/// pipe and go on writing.
const DRAIN_MAX: usize = 1024 * 1024;

/// What a program prints is not looked at for this long. Most have ended by then, and what lies in
/// the pipes is read in one go: being told of every line and of both ends of the streams would cost
/// more than all else that a monitor needs. One that fills a pipe waits as long, once.
const QUIET: Duration = Duration::from_millis(50);

/// How long a killed program may take to vanish before its end is reported without it.
const REAP_WAIT: Duration = Duration::from_secs(5);

/// An agent that is in flight when its operation is taken back may finish in this time: a monitor
/// is nearly always done by then, and need not be interrupted half-way.
const PATIENCE: Duration = Duration::from_millis(100);

/// Starting a program blocks the thread until the program executes. Where the last one took longer
/// than this (the machine is busy) it is left to other threads: one alone would not come as far as
/// hundreds a second. Else it is cheaper to wait than to have another thread woken.
const SLOW_START: Duration = Duration::from_millis(2);

/// A script may be open for writing for a moment (a package upgrade): try again that often.
const BUSY_TRIES: u32 = 10;

/// What to run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Command {
    /// The executable, absolute.
    pub program: PathBuf,
    /// The name it is called by, if another one.
    pub arg0: Option<OsString>,
    /// Its arguments.
    pub args: Vec<OsString>,
    /// Its whole environment.
    pub env: BTreeMap<OsString, OsString>,
    /// Its standard input; empty means none.
    pub stdin: Vec<u8>,
}

/// A command in the form in which it is started, as often as wanted: to make it from some thirty
/// variables takes a good part of what a monitor costs.
#[derive(Clone, Debug)]
pub struct Program {
    process: Arc<Mutex<std::process::Command>>,
    stdin: Arc<[u8]>,
}

impl From<&Command> for Program {
    fn from(command: &Command) -> Self {
        let mut process = std::process::Command::new(&command.program);
        process.args(&command.args).env_clear().envs(&command.env);
        if let Some(name) = &command.arg0 {
            process.arg0(name);
        }
        process.current_dir("/").process_group(0).stdout(Stdio::piped()).stderr(Stdio::piped());
        Self { process: Arc::new(Mutex::new(process)), stdin: command.stdin.as_slice().into() }
    }
}

impl Program {
    fn process(&self) -> MutexGuard<'_, std::process::Command> {
        self.process.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Within which bounds.
#[derive(Clone, Debug)]
pub struct Limits {
    /// After this time the process group is told to end.
    pub timeout: Duration,
    /// Between SIGTERM and SIGKILL.
    pub kill_grace: Duration,
    /// Where it is noted that the program runs, for a daemon that has to follow this one.
    pub note: Option<Note>,
}

/// An order to end a run before its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Abort {
    /// Not yet.
    No,
    /// SIGTERM, and SIGKILL after the grace.
    Gently,
    /// SIGINT, and SIGKILL after the grace. Unlike SIGTERM, that makes `ipmitool` and agents in Python log out.
    Interrupt,
    /// SIGKILL.
    AtOnce,
}

/// How a run ended.
#[derive(Debug)]
pub enum Ending {
    /// By itself, with this code.
    Exited(i32),
    /// By a signal that was not ours.
    Signalled(i32),
    /// Its time was over.
    TimedOut,
    /// It was aborted.
    Aborted,
    /// It could not be started.
    NotStarted(io::Error),
}

/// What came of a run.
#[derive(Debug)]
pub struct Finished {
    /// How it ended.
    pub ending: Ending,
    /// Standard output, capped.
    pub stdout: Vec<u8>,
    /// Standard error, capped.
    pub stderr: Vec<u8>,
    /// From the start to the end.
    pub elapsed: Duration,
}

/// Runs a program to its end, or to the end of its time.
pub async fn run(program: &Program, limits: &Limits, abort: watch::Receiver<Abort>) -> Finished {
    let started = Instant::now();
    let mut streams = Streams::default();
    // Apart: memory for a future of more than a kilobyte would cost much more than two pieces.
    let ending = Box::pin(begin_and_end(program, limits, &mut streams, started, abort)).await;
    streams.finish(ending.unwrap_or_else(Ending::NotStarted), started)
}

/// Like [`run`], but the program's process group is killed if this process ends or the run is dropped. Only what the
/// program leaves behind when it exits by itself keeps running.
pub(crate) async fn run_tied(
    program: &Program,
    limits: &Limits,
    abort: watch::Receiver<Abort>,
) -> Finished {
    let started = Instant::now();
    let mut streams = Streams::default();
    let (mut run, lifeline) = match begin_tied(program, limits).await {
        Ok(begun) => begun,
        Err(error) => return streams.finish(Ending::NotStarted(error), started),
    };

    let ending = run.until_ended(&mut streams, started, limits.timeout, abort).await;
    if matches!(ending, Ending::Exited(_)) {
        lifeline.release();
    }
    streams.finish(ending, started)
}

async fn begin_tied(program: &Program, limits: &Limits) -> io::Result<(Run, Lifeline)> {
    let lifeline = Lifeline::new()?;
    let run = begin(program, input(&program.stdin)?, limits).await?;

    let group = rustix::process::Pid::from_child(&run.child);
    lifeline.tie(group).inspect_err(|_| signal_group(&run.child, Signal::SIGKILL))?;
    Ok((run, lifeline))
}

async fn begin_and_end(
    program: &Program,
    limits: &Limits,
    streams: &mut Streams,
    started: Instant,
    abort: watch::Receiver<Abort>,
) -> io::Result<Ending> {
    let stdin = input(&program.stdin)?;
    let mut run = match &limits.note {
        Some(note) if note.is_for_stop() => {
            Box::pin(begin_with_lasting_pipes(program, stdin, limits)).await?
        }
        _ => begin(program, stdin, limits).await?,
    };
    if let Some(note) = &limits.note {
        note.begin(run.child.id(), limits.timeout + limits.kill_grace);
    }
    Ok(run.until_ended(streams, started, limits.timeout, abort).await)
}

async fn begin(program: &Program, stdin: Stdio, limits: &Limits) -> io::Result<Run> {
    Run::new(spawn(program, stdin).await?, limits)
}

/// Starts a program that gets no SIGPIPE if this process dies, because its ends of the pipes are open for reading too.
/// A service must not inherit such a pipe: it would block once the pipe is full.
async fn begin_with_lasting_pipes(
    program: &Program,
    stdin: Stdio,
    limits: &Limits,
) -> io::Result<Run> {
    let pipe = || {
        let (ours, theirs) = io::pipe()?;
        let path = format!("/proc/self/fd/{}", theirs.as_raw_fd());
        let both = OpenOptions::new().read(true).write(true).open(path);
        io::Result::Ok((OwnedFd::from(ours), both.map_or_else(|_| theirs.into(), Stdio::from)))
    };
    let ((stdout, their_stdout), (stderr, their_stderr)) = (pipe()?, pipe()?);
    program.process().stdout(their_stdout).stderr(their_stderr);
    let child = spawn(program, stdin).await;
    program.process().stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = child?;
    (child.stdout, child.stderr) = (Some(stdout.into()), Some(stderr.into()));
    Run::new(child, limits)
}

/// Runs a program that nobody will abort.
pub async fn run_unattended(command: &Command, limits: &Limits) -> Finished {
    let (_keep, abort) = watch::channel(Abort::No);
    run(&command.into(), limits, abort).await
}

#[derive(Debug, Default)]
struct Streams {
    out: Captured,
    err: Captured,
}

impl Streams {
    fn finish(self, ending: Ending, started: Instant) -> Finished {
        let (stdout, stderr) = (self.out.into_bytes(), self.err.into_bytes());
        Finished { ending, stdout, stderr, elapsed: started.elapsed() }
    }
}

async fn spawn(program: &Program, stdin: Stdio) -> io::Result<Child> {
    let mut busy = 0;
    program.process().stdin(stdin);
    loop {
        match start(program).await {
            Err(error) if error.kind() == io::ErrorKind::ExecutableFileBusy => {
                busy += 1;
                if busy == BUSY_TRIES {
                    return Err(error);
                }
                sleep(Duration::from_millis(5)).await;
            }
            outcome => return outcome,
        }
    }
}

/// Starts a program in the cheapest way that holds up nobody for long.
async fn start(program: &Program) -> io::Result<Child> {
    /// What the last start took, in microseconds.
    static TOOK: AtomicU64 = AtomicU64::new(0);
    let timed = |program: &Program| {
        let begin = std::time::Instant::now();
        let child = program.process().spawn();
        let took = u64::try_from(begin.elapsed().as_micros()).unwrap_or(u64::MAX);
        TOOK.store(took, Ordering::Relaxed);
        child
    };
    if Duration::from_micros(TOOK.load(Ordering::Relaxed)) <= SLOW_START {
        return timed(program);
    }
    let program = program.clone();
    tokio::task::spawn_blocking(move || timed(&program)).await.map_err(io::Error::other)?
}

/// Standard input from memory: a pipe would need somebody who writes it.
fn input(bytes: &[u8]) -> io::Result<Stdio> {
    /// A service's own input mostly is the null device. To hand it on is cheaper than to open it.
    static OURS_IS_NULL: LazyLock<bool> = LazyLock::new(|| {
        let ours = rustix::fs::fstat(io::stdin());
        let null = rustix::fs::stat("/dev/null");
        matches!((ours, null), (Ok(ours), Ok(null)) if ours.st_rdev == null.st_rdev)
    });
    if bytes.is_empty() {
        return Ok(if *OURS_IS_NULL { Stdio::inherit() } else { Stdio::null() });
    }
    let memory = rustix::fs::memfd_create("input", rustix::fs::MemfdFlags::CLOEXEC)?;
    let mut file = std::fs::File::from(memory);
    io::Write::write_all(&mut file, bytes)?;
    io::Seek::rewind(&mut file)?;
    Ok(file.into())
}

/// A started program. Its process stays unreaped until [`Run::reap`], so that the number of its
/// group cannot pass to anybody else while signals are sent to it.
struct Run {
    child: Child,
    exit: Exit,
    stdout: Pipe,
    stderr: Pipe,
    kill_grace: Duration,
}

/// Our end of one of a program's streams. Reading it never blocks.
enum Pipe {
    /// Nobody is told when there is something.
    Unwatched(OwnedFd),
    Watched(AsyncFd<OwnedFd>),
    Ended,
}

impl Run {
    fn new(mut child: Child, limits: &Limits) -> io::Result<Self> {
        match Exit::of_child(rustix::process::Pid::from_child(&child)) {
            Ok(exit) => {
                let (stdout, stderr) =
                    (Pipe::new(child.stdout.take()), Pipe::new(child.stderr.take()));
                let kill_grace = limits.kill_grace;
                Ok(Self { child, exit, stdout, stderr, kill_grace })
            }
            Err(error) => {
                // Without a way to watch it the program must not go on.
                signal_group(&child, Signal::SIGKILL);
                let _ = child.wait();
                // It has run for a moment, so this must not look like a refusal to start it.
                Err(io::Error::other(error))
            }
        }
    }

    async fn until_ended(
        &mut self,
        streams: &mut Streams,
        started: Instant,
        limit: Duration,
        mut abort: watch::Receiver<Abort>,
    ) -> Ending {
        let mut aborted = None;
        let quick = tokio::select! {
            biased;
            () = self.exit.wait() => true,
            order = ordered(&mut abort) => {
                aborted = Some((Ending::Aborted, order));
                true
            }
            () = sleep_until(started + limit.min(QUIET)) => false,
        };
        if !quick {
            let long = async {
                tokio::select! {
                    biased;
                    () = self.exited(streams) => None,
                    order = ordered(&mut abort) => Some((Ending::Aborted, order)),
                    () = sleep_until(started + limit) => Some((Ending::TimedOut, Abort::Gently)),
                }
            };
            // In a place of its own, like all that few runs need: the future of every run would be
            // twice as large.
            aborted = Box::pin(long).await;
            // After a pause of the daemon, the timer can fire before an exit has been noticed.
            aborted
                .take_if(|(ending, _)| matches!(ending, Ending::TimedOut) && self.reap().is_some());
        }
        if let Some((ending, how)) = &aborted {
            let past_deadline = matches!(ending, Ending::TimedOut);
            Box::pin(self.kill(*how, past_deadline, streams, &mut abort)).await;
        }
        self.drain(streams);
        let status = self.reap();
        match (aborted, status) {
            (Some((ending, _)), _) => ending,
            (None, Some(status)) => match (status.code(), status.signal()) {
                (Some(code), _) => Ending::Exited(code),
                (None, signal) => Ending::Signalled(signal.unwrap_or_default()),
            },
            (None, None) => Ending::Signalled(0),
        }
    }

    /// Reads until the program has ended; children that hold the pipes do not matter.
    async fn exited(&mut self, streams: &mut Streams) {
        self.stdout.watch();
        self.stderr.watch();
        loop {
            tokio::select! {
                biased;
                () = self.exit.wait() => return,
                () = self.stdout.readable() => self.stdout.read(&mut streams.out),
                () = self.stderr.readable() => self.stderr.read(&mut streams.err),
            }
        }
    }

    /// Ends the whole group.
    async fn kill(
        &mut self,
        how: Abort,
        past_deadline: bool,
        streams: &mut Streams,
        abort: &mut watch::Receiver<Abort>,
    ) {
        if how == Abort::Gently && !past_deadline {
            tokio::select! {
                () = self.exited(streams) => {}
                () = sleep(PATIENCE) => {}
                () = at_once(abort) => {}
            }
        }
        let warning = match how {
            Abort::Gently => Some(Signal::SIGTERM),
            Abort::Interrupt => Some(Signal::SIGINT),
            Abort::No | Abort::AtOnce => None,
        };
        if let Some(signal) = warning {
            signal_group(&self.child, signal);
            let grace = self.kill_grace;
            tokio::select! {
                () = self.exited(streams) => {}
                () = sleep(grace) => {}
                () = at_once(abort) => {}
            }
        }
        signal_group(&self.child, Signal::SIGKILL);
        // A process in an uninterruptible sleep stays; `reap` leaves it behind.
        let _ = timeout(REAP_WAIT, self.exited(streams)).await;
    }

    /// What lies in the pipes already.
    fn drain(&mut self, streams: &mut Streams) {
        self.stdout.drain(&mut streams.out);
        self.stderr.drain(&mut streams.err);
    }

    fn reap(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }
}

impl Drop for Run {
    /// A program that could not be killed, or whose run was dropped with the runtime, is reaped
    /// when it ends.
    fn drop(&mut self) {
        if let Ok(None) = self.child.try_wait() {
            let pid = rustix::process::Pid::from_child(&self.child);
            tracing::warn!(pid = self.child.id(), "an agent is still running after it was killed");
            let wait =
                move || rustix::process::waitpid(Some(pid), rustix::process::WaitOptions::empty());
            // Without a thread it stays a zombie until the daemon ends: harmless.
            let _ = std::thread::Builder::new().name("reaper".to_owned()).spawn(wait);
        }
    }
}

/// Waits for the order to end; for ever if nobody can give it.
pub(crate) async fn ordered(abort: &mut watch::Receiver<Abort>) -> Abort {
    let order = abort.wait_for(|order| *order != Abort::No).await.map(|order| *order);
    match order {
        Ok(order) => order,
        // Nobody is left who could give the order.
        Err(_) => std::future::pending().await,
    }
}

/// Waits for [`Abort::AtOnce`].
pub(crate) async fn at_once(abort: &mut watch::Receiver<Abort>) {
    if abort.wait_for(|order| *order == Abort::AtOnce).await.is_err() {
        std::future::pending::<()>().await;
    }
}

impl Pipe {
    fn new<T: Into<OwnedFd>>(pipe: Option<T>) -> Self {
        pipe.map_or(Self::Ended, |pipe| Self::Unwatched(pipe.into()))
    }

    /// From now on it is told when there is something.
    fn watch(&mut self) {
        *self = match std::mem::replace(self, Self::Ended) {
            Self::Unwatched(pipe) => match rustix::fs::fcntl_setfl(&pipe, OFlags::NONBLOCK)
                .map_err(io::Error::from)
                .and_then(|()| sys::readable(pipe))
            {
                Ok(pipe) => Self::Watched(pipe),
                Err(error) => {
                    tracing::warn!(%error, "an agent's output cannot be read");
                    Self::Ended
                }
            },
            other => other,
        };
    }

    /// Waits until there is something to read; for ever where the stream has ended.
    async fn readable(&self) {
        match self {
            // An error is found by the read that follows.
            Self::Watched(pipe) => {
                drop(pipe.readable().await.map(|mut ready| ready.retain_ready()))
            }
            Self::Unwatched(_) | Self::Ended => std::future::pending().await,
        }
    }

    /// Reads once; at the end of the stream the pipe is given up. The buffer is on the stack of
    /// this call: inside the future of a run it would be copied with it.
    fn read(&mut self, captured: &mut Captured) {
        let Self::Watched(pipe) = self else { return };
        let mut chunk = [0; 16 * 1024];
        let read = pipe
            .try_io(tokio::io::Interest::READABLE, |pipe| Ok(nix::unistd::read(pipe, &mut chunk)?));
        match read {
            Ok(0) => *self = Self::Ended,
            Ok(length) => captured.push(&chunk[..length]),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(_) => *self = Self::Ended,
        }
    }

    fn drain(&mut self, captured: &mut Captured) {
        let pipe = match self {
            Self::Unwatched(pipe) => &*pipe,
            // The descriptor itself is asked: tokio may not know yet that it is readable.
            Self::Watched(pipe) => pipe.get_ref(),
            Self::Ended => return,
        };
        let mut left = DRAIN_MAX;
        // What is there can be read without blocking; mostly there is nothing.
        while let Ok(there @ 1..) = rustix::io::ioctl_fionread(pipe) {
            let mut chunk = vec![0; left.min(usize::try_from(there).unwrap_or(left))];
            match nix::unistd::read(pipe, &mut chunk) {
                Ok(length @ 1..) => captured.push(&chunk[..length]),
                Ok(0) | Err(_) => break,
            }
            left -= chunk.len();
        }
    }
}

fn signal_group(child: &Child, signal: Signal) {
    if let Ok(pid) = i32::try_from(child.id()) {
        // Fails only if the whole group is gone, which is what is wanted.
        let _ = killpg(Pid::from_raw(pid), signal);
    }
}
