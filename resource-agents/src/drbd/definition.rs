//! Checks the definition of a running resource, and keeps a primary writing that has lost it.
//!
//! The kernel runs its handlers through `drbdadm`, which fails without the definition. The writes that wait for the fence handler
//! would then never complete. The monitor therefore keeps a copy of the configuration, and runs the handler from that.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use crm_drbd::{Status, conditions, definition};
use crm_scalar::condition::Condition;

use super::{Device, run_program};
use crate::declare::Failure;

/// The exit statuses of a fence handler after which the kernel lets an up-to-date primary continue: the peer is inconsistent,
/// outdated, unreachable or fenced.
const PEER_EXCLUDED: [i32; 4] = [3, 4, 5, 7];

impl Device<'_> {
    /// A secondary without its definition cannot take over, and fails. Once it is stopped, the primary can return alone after a crash.
    pub(super) fn check_definition(&self, status: &Status) -> Result<Option<Condition>, Failure> {
        // The dump of one resource lacks the common section, which may have the handlers.
        let dump = self.adm_on("all", false, &["dump"]).ok().filter(|said| said.code == 0);
        let dump = dump.map(|said| said.out).unwrap_or_default();

        if let Some(own) = definition::read(&dump).iter().find(|found| found.name == self.resource)
        {
            if let Err(error) = self.save_configuration(&dump) {
                crate::warn(&format!("cannot keep a copy of DRBD's configuration: {error}"));
            }

            let shown = run_program("drbdsetup", &["show", self.resource], self.context).ok();
            let address = shown.and_then(|shown| own.unknown_address(&shown.out));
            return Ok(
                address.map(|address| conditions::readdressed(self.resource, &own.file, address))
            );
        }

        match self.require_definition() {
            Err(_) if status.primary => {
                // The handlers of DRBD 9 need input that only the kernel has.
                if status.awaits_fencing
                    && status.is_current()
                    && !self.is_9()
                    && let Err(reason) = self.fence_and_resume()
                {
                    crate::warn(&format!(
                        "the writes to {} stay suspended: {reason}",
                        self.resource
                    ));
                }
                Ok(Some(conditions::undefined(self.resource)))
            }
            checked => checked.map(|()| None),
        }
    }

    fn saved_configuration(&self) -> Option<PathBuf> {
        let name = format!("drbd-{}.conf", self.resource.replace('/', "_"));
        Some(Path::new(self.context.variable("CRM_RUN_DIR")?).join(name))
    }

    fn save_configuration(&self, dump: &str) -> io::Result<()> {
        let Some(path) = self.saved_configuration() else { return Ok(()) };
        if fs::read_to_string(&path).is_ok_and(|saved| saved == dump) {
            return Ok(());
        }

        // It may have a shared secret.
        let mut file =
            File::options().write(true).create(true).truncate(true).mode(0o600).open(path)?;
        file.write_all(dump.as_bytes())
    }

    fn fence_and_resume(&self) -> Result<(), String> {
        let path = self.saved_configuration().filter(|path| path.exists());
        let path = path.ok_or("no copy of its definition exists")?.display().to_string();

        // The handler waits for the fencing, which must not fail the monitor. The next one tries again.
        let limit = (self.context.timeout().as_secs() / 3).max(1).to_string();
        for (command, successes) in [("fence-peer", &PEER_EXCLUDED[..]), ("resume-io", &[0])] {
            let arguments = [&*limit, "drbdadm", "-c", &path, command, self.resource];
            let said = run_program("timeout", &arguments, self.context)
                .map_err(|failure| failure.reason)?;
            if !successes.contains(&said.code) {
                return Err(format!("drbdadm {command} exited with {}: {}", said.code, said.err));
            }
        }
        Ok(())
    }
}
