//! Checks the definition of a running resource, and keeps a primary writing if its definition is lost.
//!
//! The kernel runs its handlers through `drbdadm`, which fails without the definition. The writes that wait for the
//! fence handler would then never complete. The monitor therefore saves the configuration, and runs the
//! handler with the saved file.
//!
//! The *definition* is the resource's section in DRBD's configuration files. A *condition* is a warning that the
//! monitor reports to the administrator without failing.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use crm_drbd::definition::{self, Definition};
use crm_drbd::{Status, conditions};
use crm_scalar::condition::Condition;

use super::Device;
use crate::declare::Failure;

/// The exit statuses of a fence handler after which the kernel lets an up-to-date primary continue: the peer is
/// inconsistent, outdated, unreachable or fenced.
const PEER_EXCLUDED: [i32; 4] = [3, 4, 5, 7];

impl Device<'_> {
    /// Returns the condition, if any, that results from a changed or missing definition.
    ///
    /// A primary without its definition keeps serving. For a secondary the check fails, so that the cluster stops it.
    /// With the primary A, and a secondary B that has lost its definition:
    ///
    /// - If B kept running and A crashed, neither could be promoted. B needs the definition for that, and A, after its
    ///   restart, cannot know whether B has newer data.
    /// - Once B is stopped, A records that B's data is outdated. After a crash, A therefore knows that it has the
    ///   newest data, and can be promoted without B.
    pub(super) fn check_definition(&self, status: &Status) -> Result<Option<Condition>, Failure> {
        if let Some(dump) = self.dump_configuration() {
            let definitions = definition::read(&dump);
            if let Some(definition) =
                definitions.iter().find(|definition| definition.name == self.resource)
            {
                if let Err(error) = self.save_configuration(&dump) {
                    crate::warn(&format!("cannot keep a copy of DRBD's configuration: {error}"));
                }
                return Ok(self.check_addresses(definition));
            }
        }

        // The dump has failed or lacks the resource, which does not prove that the definition is lost. Ask `drbdadm`
        // for this resource alone. If it finds the resource, there is nothing to report.
        let Err(failure) = self.require_definition() else { return Ok(None) };
        if !status.primary {
            return Err(failure);
        }

        if self.should_run_fence_handler(status)
            && let Err(reason) = self.fence_and_resume()
        {
            crate::warn(&format!("the writes to {} stay suspended: {reason}", self.resource));
        }
        Ok(Some(conditions::undefined(self.resource)))
    }

    /// Whether the agent should run the fence handler for a primary that has lost its definition.
    fn should_run_fence_handler(&self, status: &Status) -> bool {
        if !status.awaits_fencing {
            return false;
        }
        // A primary can continue alone only if its own disks are UpToDate.
        if !status.is_current() {
            return false;
        }
        // The handlers of DRBD 9 need input that only the kernel has.
        !self.is_drbd_9()
    }

    /// Dumps all resources, because the dump of one lacks the common section, which may have the handlers.
    fn dump_configuration(&self) -> Option<String> {
        let output = self.drbdadm_unstacked("all", &["dump"]).ok()?;
        output.is_success().then_some(output.stdout)
    }

    /// Returns a condition if the kernel uses an address that the definition does not have.
    fn check_addresses(&self, definition: &Definition) -> Option<Condition> {
        let shown = self.run_program("drbdsetup", &["show", self.resource]).ok()?;
        let address = definition.unknown_address(&shown.stdout)?;
        Some(conditions::readdressed(self.resource, &definition.file, address))
    }

    fn saved_configuration_path(&self) -> Option<PathBuf> {
        let run_directory = self.context.variable("CRM_RUN_DIR")?;
        let name = format!("drbd-{}.conf", self.resource.replace('/', "_"));
        Some(Path::new(run_directory).join(name))
    }

    fn save_configuration(&self, dump: &str) -> io::Result<()> {
        let Some(path) = self.saved_configuration_path() else { return Ok(()) };
        if fs::read_to_string(&path).is_ok_and(|saved| saved == dump) {
            return Ok(());
        }

        // Only the owner may read the file, because it may contain a shared secret.
        let mut file =
            File::options().write(true).create(true).truncate(true).mode(0o600).open(path)?;
        file.write_all(dump.as_bytes())
    }

    /// Runs the fence handler with the saved configuration, and resumes I/O if the handler has excluded the peer.
    fn fence_and_resume(&self) -> Result<(), String> {
        let Some(path) = self.saved_configuration_path().filter(|path| path.exists()) else {
            return Err("no copy of its definition exists".into());
        };
        let config_file = path.display().to_string();

        self.drbdadm_with_timeout(&config_file, "fence-peer", &PEER_EXCLUDED)?;
        self.drbdadm_with_timeout(&config_file, "resume-io", &[0])
    }

    /// Runs a command of `drbdadm` for at most a third of the monitor's timeout. The handler waits for the fencing, and
    /// that wait must not fail the monitor; the next monitor tries again.
    fn drbdadm_with_timeout(
        &self,
        config_file: &str,
        command: &str,
        success_codes: &[i32],
    ) -> Result<(), String> {
        let seconds = (self.context.timeout().as_secs() / 3).max(1).to_string();
        let arguments = [seconds.as_str(), "drbdadm", "-c", config_file, command, self.resource];

        let output = self.run_program("timeout", &arguments).map_err(|failure| failure.reason)?;
        if !success_codes.contains(&output.code) {
            return Err(format!(
                "drbdadm {command} exited with {}: {}",
                output.code, output.stderr
            ));
        }
        Ok(())
    }
}
