//! The ways in which an edit reaches the cluster, through the client library as the shell and the API use it.

use std::time::Duration;

use crm_client::access::Access as _;
use crm_client::backup::Backup;
use crm_client::predict::Outlook;
use crm_client::{Action, Changeset, Client, Edit, Guards, Terms, Watch, Watched, revisions};
use crm_core::cib::Element;
use crm_language::Kind;
use crm_language::draft::{Declaration, Method};
use crm_messaging::config::{AuthKey, ClusterConf};

use super::access::Connection;
use super::site::Site;

/// Longer than any change takes.
pub const TRIAL: Duration = Duration::from_secs(400);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    Apply,
    Prune,
    Load(Method),
    Delete,
    Api,
    /// The commands `rename`, and then the whole text, in one commit.
    Batch,
    Shadow,
    Restore,
    Undo,
    Rollback,
    /// The cluster reverts a commit that nobody confirms.
    Unconfirmed,
}

impl Route {
    pub const ALL: [Route; 12] = [
        Route::Apply,
        Route::Prune,
        Route::Load(Method::Replace),
        Route::Load(Method::Push),
        Route::Delete,
        Route::Api,
        Route::Batch,
        Route::Shadow,
        Route::Restore,
        Route::Undo,
        Route::Rollback,
        Route::Unconfirmed,
    ];

    /// Whether it returns to a configuration that the cluster has had.
    pub fn reverts(self) -> bool {
        matches!(self, Route::Undo | Route::Rollback | Route::Unconfirmed)
    }
}

fn document(changeset: &Changeset) -> Element {
    let mut cib = changeset.cib.clone();
    *cib.child_or_insert("configuration") = changeset.draft.now.root().clone();
    cib
}

impl Connection<'_> {
    pub fn act(&mut self, action: &Action) {
        Client::new(self).apply(action, Terms::default()).unwrap();
    }

    /// The changeset of [`Route::Batch`].
    pub fn batch(&mut self, renames: &[(&str, &str)], text: String) -> Changeset {
        let mut changeset = Changeset::new(self.cib().unwrap());
        renames.iter().for_each(|(old, new)| changeset.draft.rename(old, new).unwrap());
        let files = vec![("file".into(), text)];
        let declaration =
            Declaration { deleted_later: None, files, prunes: true, is_preview: false };
        Client::new(self).declare(&mut changeset, &declaration).unwrap();
        changeset
    }

    pub fn changeset(&mut self, route: Route, site: &Site) -> crm_client::Result<Changeset> {
        let (state, cib, text) = (self.state(None)?, self.cib()?, site.text());
        let (mut changeset, mut client) = (Changeset::new(cib.clone()), Client::new(self));
        let (revision, current) = (client.revision(&cib)?, changeset.draft.start.clone());
        let objects = current
            .objects()
            .into_iter()
            .filter(|it| !matches!(it.kind, Kind::Node | Kind::Property));
        match route {
            Route::Load(method) => {
                client.editing(&mut changeset.draft, |it| it.load_text("file", text, method))?
            }
            Route::Api => {
                return client.changeset(
                    cib,
                    &revision,
                    &[Edit::Replace { ids: objects.map(|it| it.id.into()).collect(), text }],
                );
            }
            Route::Delete => {
                let gone = objects.filter(|it| {
                    it.kind == Kind::Primitive && !text.contains(&format!("primitive {} ", it.id))
                });
                return client.changeset(
                    cib,
                    &revision,
                    &Vec::from_iter(gone.map(|it| Edit::Delete(it.kind, it.id.into()))),
                );
            }
            _ => {
                let declaration = Declaration {
                    deleted_later: None,
                    files: vec![("file".into(), text)],
                    prunes: route != Route::Apply,
                    is_preview: false,
                };
                client.declare(&mut changeset, &declaration)?;
            }
        }
        if route == Route::Restore {
            let conf = ClusterConf::parse("", "totem {\nversion: 2\ncluster_name: c\n}\nnodelist {\nnode {\nname: n1\nnodeid: 1\nring0_addr: 192.0.2.1\n}\n}\n").unwrap();
            let (key, secrets) = (AuthKey::new(vec![7; 256]).unwrap(), Default::default());
            let backup = Backup {
                time: 0,
                conf,
                key,
                witness: None,
                remote_key: None,
                cib: document(&changeset),
                secrets,
            };
            changeset.draft.now = backup.onto(&cib, &state).0;
        }
        if route == Route::Shadow {
            client.changeset_of_copy(&document(&changeset), Some(&revision))
        } else {
            Ok(changeset)
        }
    }

    pub fn execute(
        &mut self,
        changeset: &Changeset,
        watch: Watch,
        terms: Terms,
    ) -> (Outlook, Watched) {
        let mut client = Client::new(self);
        let (preview, guards) = (
            client.preview_changeset(changeset).unwrap(),
            Guards { no_disruption: false, watch, subjects: Default::default() },
        );
        let watched = client
            .execute(changeset.as_commit(), (&preview.changes, &preview.outlook), &guards, terms)
            .unwrap();
        (preview.outlook, watched)
    }

    /// Makes the cluster match a site, and waits for that. Returns the revision.
    pub fn establish(&mut self, site: &Site, trial: Option<Duration>) -> String {
        let (changeset, mut terms) =
            (self.changeset(Route::Prune, site).unwrap(), Terms::default());
        terms.note.trial = trial;
        Client::new(self).commit(changeset.as_commit(), &terms).unwrap();
        self.0.rest();
        revisions::number(self.state(None).unwrap().version)
    }

    /// Returns to the revision before the last, and does not wait.
    pub fn revert(&mut self, route: Route, revision: &str) -> Outlook {
        let action = if route == Route::Rollback {
            Action::Rollback(revisions::version(revision).unwrap())
        } else {
            Action::Undo(None)
        };
        let cib = self.cib().unwrap();
        let outlook = Client::new(self).preview(&cib, &action).unwrap().outlook;
        match route {
            Route::Unconfirmed => {
                while !self.state(None).unwrap().trials.is_empty() {
                    self.0.run_for(5_000);
                }
            }
            _ => self.act(&action),
        }
        outlook
    }
}
