//! State files of agents that manage nothing else: they are gone after a boot, as the service
//! would be.

use std::fs;
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use crate::declare::{Code, Context, Failure};

/// Where agents keep run-time files (`HA_RSCTMP` of the resource-agents package).
const DIRECTORY: &str = "/run/resource-agents";
/// The longest file name, in bytes.
const NAME_MAX: usize = 255;

/// The directory of the run-time files.
pub fn directory(context: &Context) -> &Path {
    Path::new(context.variable("HA_RSCTMP").unwrap_or(DIRECTORY))
}

/// A file whose presence, or content, is the state.
pub struct StateFile(PathBuf);

impl StateFile {
    /// The file that the parameter `state` names, or one for this agent and instance.
    pub fn new(context: &Context, agent: &str) -> Self {
        Self::named(context, agent, "state")
    }

    /// The same for agents that call this parameter something else.
    pub fn named(context: &Context, agent: &str, parameter: &str) -> Self {
        Self(match context.text(parameter) {
            Some(path) => PathBuf::from(path),
            None => {
                let instance = context.instance().replace('/', "_");
                directory(context).join(format!("{agent}-{instance}.state"))
            }
        })
    }

    /// A file of this name among the run-time files of agents.
    pub fn in_place(context: &Context, name: &str) -> Self {
        // A name may contain a long path, whose end is the distinctive part.
        let start = name.ceil_char_boundary(name.len().saturating_sub(NAME_MAX));
        Self(directory(context).join(name[start..].replace('/', "_")))
    }

    /// The file `name`, which does not depend on the ID of the resource, so that a running one can be renamed. Release 0.4
    /// and older wrote `former`, which is moved.
    pub fn succeeding(context: &Context, name: &str, former: &str) -> Self {
        let file = Self::in_place(context, name);
        let former = Self::in_place(context, former);
        match fs::rename(&former.0, &file.0) {
            Err(_) if former.0.exists() => former,
            _ => file,
        }
    }

    /// What it says; `None` if it is not there.
    pub fn read(&self) -> Result<Option<String>, Failure> {
        match fs::read_to_string(&self.0) {
            Ok(text) => Ok(Some(text)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(self.failure("read", &error)),
        }
    }

    /// Writes it atomically, so that an agent that is killed leaves the old or the new text. The directory is created
    /// if necessary.
    pub fn write(&self, text: &str) -> Result<(), Failure> {
        if let Some(directory) = self.0.parent() {
            fs::create_dir_all(directory)
                .map_err(|error| self.failure("make a place for", &error))?;
        }
        crm_text::atomic::replace_state(&self.0, text)
            .map_err(|error| self.failure("write", &error))
    }

    /// Writes it so that only its owner can read it. The directory must exist, and an agent that is killed may leave the
    /// file empty.
    pub fn write_private(&self, text: &str) -> Result<(), Failure> {
        let file =
            fs::File::options().create(true).write(true).truncate(true).mode(0o600).open(&self.0);
        let written = file.and_then(|mut file| io::Write::write_all(&mut file, text.as_bytes()));
        written.map_err(|error| self.failure("write", &error))
    }

    /// Removes it; that it was not there is no error.
    pub fn remove(&self) -> Result<(), Failure> {
        match fs::remove_file(&self.0) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(self.failure("remove", &error))
            }
            _ => Ok(()),
        }
    }

    fn failure(&self, what: &str, error: &io::Error) -> Failure {
        let code = match error.kind() {
            io::ErrorKind::PermissionDenied => Code::Permission,
            _ => Code::Error,
        };
        Failure::new(code, format!("cannot {what} the state file {}: {error}", self.0.display()))
    }
}

/// Adds the environment of this call to the file that the parameter `envfile` names, for tests of
/// what the manager passes.
pub fn note_environment(context: &Context, action: &str) -> Result<(), Failure> {
    let Some(path) = context.text("envfile") else { return Ok(()) };
    let mut text = format!("### {action}\n");
    for (name, value) in context.environment() {
        text += &format!("{name}={value}\n");
    }
    let file = fs::OpenOptions::new().create(true).append(true).open(path);
    let written = file.and_then(|mut file| io::Write::write_all(&mut file, text.as_bytes()));
    written.map_err(|error| Failure::new(Code::Error, format!("{path}: {error}")))
}

/// Everything that agents of this kind do: presence is "running".
pub fn simple(file: &StateFile, action: &str) -> Result<Code, Failure> {
    match action {
        "start" => file.write("").map(|()| Code::Ok),
        "stop" => file.remove().map(|()| Code::Ok),
        "monitor" => Ok(if file.read()?.is_some() { Code::Ok } else { Code::NotRunning }),
        _ => Ok(Code::Ok),
    }
}
