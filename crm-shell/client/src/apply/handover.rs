//! Lets planned work wait until the remaining copies of replicated data can take over.

use std::time::{Duration, Instant};

use crate::action::Action;
use crate::client::{Client, WAIT};
use crate::error::{Error, Reason, Result};
use crate::problems::{Assessment, Daemon, require_status};
use crate::question::Question;
use crate::replicas::{AGENTS, Departure, Hindrance};

const POLL: Duration = Duration::from_millis(500);
/// The least time between two notes of the progress.
const NOTE_PERIOD: Duration = Duration::from_secs(10);
/// How long a copy gets to begin catching up. DRBD tries to connect every 10 s.
const GRACE: Duration = Duration::from_secs(20);

impl Client<'_> {
    pub(super) fn await_data_for(&mut self, action: &Action) -> Result<()> {
        let departure = match action {
            Action::Standby { nodes, .. } => Departure::Nodes(nodes),
            Action::Move { resource, node: Some(node), .. } => Departure::To(resource, node),
            Action::Move { resource, node, .. } | Action::Ban { resource, node, .. } => {
                Departure::From(resource, node.as_deref())
            }
            _ => return Ok(()),
        };
        let Some(state) = self.await_data(departure, WAIT)? else { return Ok(()) };
        self.accept_outage(&state)
    }

    /// Warns of a copy that cannot take over, and asks whether to continue.
    ///
    /// # Errors
    /// The answer is no.
    pub fn accept_outage(&mut self, state: &str) -> Result<()> {
        self.warn(format!("{state}, so the service may not be able to continue there"));
        self.require(Question::LeaveOnlyCopy)
    }

    /// Waits while a copy that the work needs is catching up, unless the request is forced. Returns the state of one that is
    /// unusable and does not catch up.
    ///
    /// # Errors
    /// The timeout has expired, or the user has interrupted the wait or has declined a filtered replica.
    pub fn await_data(
        &mut self,
        departure: Departure<'_>,
        timeout: Duration,
    ) -> Result<Option<String>> {
        let begin = Instant::now();
        let (mut hopeful, mut noted) = (begin, None::<(Instant, String)>);
        while let Some(hindrance) = self.hindrance(departure) {
            let state = match hindrance {
                Hindrance::Unusable(state) if hopeful.elapsed() >= GRACE => return Ok(Some(state)),
                Hindrance::Resting(state) => return Ok(Some(state)),
                Hindrance::Filtered(state) => {
                    self.warn(format!("{state}, so clients will miss them there"));
                    return self.require(Question::LeaveOnlyCopy).map(|()| None);
                }
                Hindrance::Unusable(state) => state,
                Hindrance::CatchingUp(state) => {
                    hopeful = Instant::now();
                    state
                }
            };
            if begin.elapsed() >= timeout || crate::sys::interrupted() {
                let text = format!("after {} s of waiting, {state}", begin.elapsed().as_secs());
                let help = "no service was moved or stopped. 'crm status' shows the progress; repeat the command, or use -F to accept an outage";
                return Err(Error::Invalid(Reason::new(text).help(help)));
            }
            if noted
                .as_ref()
                .is_none_or(|(time, text)| time.elapsed() >= NOTE_PERIOD && *text != state)
            {
                let limit = noted
                    .is_none()
                    .then(|| format!(" for up to {} s (-F does not wait)", timeout.as_secs()));
                self.note(format!("waiting{}: {state}", limit.unwrap_or_default()));
                noted = Some((Instant::now(), state));
            }
            std::thread::sleep(POLL);
        }
        Ok(None)
    }

    /// A cluster that cannot be read, or has no quorum, is no reason to wait: the work may be its repair.
    fn hindrance(&mut self, departure: Departure<'_>) -> Option<Hindrance> {
        if self.settings.force || !self.access.is_live() {
            return None;
        }
        let cib = self.access.cib().ok().filter(|cib| require_status(cib).is_ok())?;
        cib.at(&["configuration", "resources"])?
            .descendants()
            .find(|it| it.attr("type").is_some_and(|kind| AGENTS.contains(&kind)))?;
        let daemon = Daemon::ask(self.access)?;
        let is_busy = !daemon.state().filter(|state| state.quorate)?.idle;
        let assessment = Assessment::new(
            &crm_core::cib::upgrade(&cib).ok()?,
            Some(&daemon),
            crate::clock::now(),
        );
        assessment.replicated.iter().filter_map(|data| data.hindrance(departure, is_busy)).min()
    }
}
