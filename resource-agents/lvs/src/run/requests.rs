//! Handles the messages to the event loop: requests from the control socket, reloads, and changes of watched files.
//!
//! Reading files and resolving host names may block. A `start_...` method therefore does that work on another thread,
//! which sends the result back to the loop as a message.
//!
//! - [`Running`] is the state of the event loop. Its `director` decides, and its `keeper` writes the kernel's IPVS
//!   table.
//! - The [`Role`] is whether this node is the active director or a backup.
//! - The [`Source`] is the file or the resource parameters from which the configuration is read.
//! - An *out list* names real servers that are taken out of service. One comes from the cluster, and one from the files
//!   in the maintenance directory.
//! - `sync` has the interface and the ID for the kernel's sync daemon, which replicates connections to the backups.

use std::path::Path;
use std::time::Instant;

use tokio::sync::oneshot;
use tokio::task::JoinSet;

use super::control::{Answer, Report, Request};
use super::keeper::Balancer;
use super::source::Source;
use super::watched_files::{self, FileState};
use super::{Message, Role, Running};
use crate::config::{Config, Note};
use crate::director::Director;

impl<B: Balancer> Running<B> {
    pub(super) fn handle(&mut self, message: Message) {
        match message {
            Message::Request(request, client) => self.answer(request, client),
            Message::ConfigRead(result, client) => {
                let answer = self.finish_reload(result);
                if let Some(client) = client {
                    let _ = client.send(answer);
                }
            }
            Message::FilesPolled(files) => self.finish_file_poll(files),
        }
    }

    /// Carries out a request, and sends the answer to the client.
    pub(super) fn answer(&mut self, request: Request, client: oneshot::Sender<Answer>) {
        let answer = match request {
            Request::Report => Answer::Report(self.status_report()),
            Request::Role(role) => self.change_role(role),
            Request::Out(servers) => self.change_out_list(&servers),
            Request::Update { source, out, sync } => {
                self.change_sync(sync);
                if source != self.source {
                    self.change_source(source);
                }
                self.change_out_list(&out)
            }
            Request::Read => {
                // The client gets its answer when the reload has finished.
                self.start_reload(Some(client));
                return;
            }
            Request::Source(source) => {
                self.change_source(source);
                Answer::Done
            }
        };

        // The client may have disconnected.
        let _ = client.send(answer);
    }

    fn status_report(&self) -> Report {
        Report {
            name: self.name.clone(),
            role: self.role,
            ready: self.director.is_ready(),
            file: self.source.file().map(Path::to_owned),
            problem: self.config_problem.clone(),
            sync_problem: self.sync_problem.clone(),
            refusals: self.keeper.refusals(),
            unused_parameters: self.director.config().unused_parameters.clone(),
            services: self.director.report(Instant::now()),
        }
    }

    fn change_role(&mut self, role: Role) -> Answer {
        if let Err(error) = self.take_role(role) {
            return Answer::Refused(error);
        }

        self.update_kernel();
        Answer::Done
    }

    /// Replaces the list of real servers that the cluster takes out of service.
    fn change_out_list(&mut self, servers: &[String]) -> Answer {
        self.out_by_cluster = match servers.iter().map(|server| server.parse()).collect() {
            Ok(selectors) => selectors,
            Err(error) => return Answer::Refused(error),
        };

        self.apply_out_lists();
        self.update_kernel();
        Answer::Done
    }

    fn change_sync(&mut self, sync: Option<(String, u8)>) {
        if sync == self.sync {
            return;
        }

        self.release_sync_daemon();
        self.sync = sync;
        self.reapply_role();
    }

    fn change_source(&mut self, source: Source) {
        self.source = source;
        self.start_reload(None);
    }

    /// Adapts the kernel's services and sync daemon to changed settings.
    fn reapply_role(&mut self) {
        if let Err(error) = self.take_role(self.role) {
            self.log.write_once(&error);
        }
    }

    /// Reads the configuration again in the background.
    pub(super) fn start_reload(&mut self, client: Option<oneshot::Sender<Answer>>) {
        let source = self.source.clone();
        let sender = self.sender.clone();
        tokio::task::spawn_blocking(move || {
            let _ = sender.blocking_send(Message::ConfigRead(source.read(), client));
        });
    }

    fn finish_reload(&mut self, result: Result<(Config, Vec<Note>), String>) -> Answer {
        match result {
            Ok((config, notes)) => {
                self.switch_config(config, &notes);
                Answer::Done
            }
            Err(error) => {
                let message = format!("the old configuration stays in force: {error}");
                self.log.write(&message);
                self.config_problem = Some(error);
                Answer::Refused(message)
            }
        }
    }

    /// Continues with another configuration. Real servers that get connections keep getting them.
    fn switch_config(&mut self, config: Config, notes: &[Note]) {
        self.config_problem = None;
        self.log.write("the configuration was read again");
        for note in notes {
            self.log.write(&note.to_string());
        }

        // This aborts the checks in progress. Their targets are indexes into the old configuration.
        self.checks = JoinSet::new();
        self.check_targets.clear();

        self.director = Director::new(config, self.keeper.kernel_table(), Instant::now());
        self.reapply_role();
        self.apply_out_lists();
    }

    /// Polls in the background the maintenance directory, if there is one, and the configuration file, if it is
    /// reloaded automatically.
    pub(super) fn start_file_poll(&self) {
        let config = self.director.config();
        let maintenance_dir = config.maintenance.clone();
        let config_file = if config.reload { self.source.file().map(Path::to_owned) } else { None };
        if maintenance_dir.is_none() && config_file.is_none() {
            return;
        }

        let sender = self.sender.clone();
        let last_modified = self.config_modified;
        tokio::task::spawn_blocking(move || {
            let files = watched_files::poll(
                maintenance_dir.as_deref(),
                config_file.as_deref(),
                last_modified,
            );
            let _ = sender.blocking_send(Message::FilesPolled(files));
        });
    }

    fn finish_file_poll(&mut self, files: FileState) {
        if files.out != self.out_by_files {
            self.out_by_files = files.out;
            self.apply_out_lists();
        }

        if files.config_modified != self.config_modified {
            self.config_modified = files.config_modified;
            if self.director.config().reload {
                self.start_reload(None);
            }
        }
    }
}
