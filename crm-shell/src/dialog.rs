//! The shell as the front end of setups, repairs and other procedures of several steps.

use crm_api::proto::StateReply;
use crm_client::Terms;
use crm_client::access::Access;
use crm_client::dialog::{Dialog, ProgressLine};
use crm_client::failure::{Failure, Outcome};
use crm_core::cib::Element;
use crm_language::message::Message;

use crate::progress::Progress;
use crate::session::Session;
use crate::{daemon, lifecycle, request};

impl Dialog for Session {
    fn access(&mut self) -> &mut dyn Access {
        self.access.as_mut()
    }

    fn say(&mut self, message: &Message) {
        self.printer.say(message);
    }

    fn ask(&mut self, question: &str) -> bool {
        Session::ask(self, question)
    }

    fn is_forced(&self) -> bool {
        self.options.force
    }

    fn progress(&self, text: String) -> Box<dyn ProgressLine> {
        Box::new(Progress::begin(&self.printer, text))
    }

    fn quorate_state(&mut self) -> Result<StateReply, Failure> {
        lifecycle::quorate_state(self)
    }

    fn commit(&mut self, change: &mut dyn FnMut(&mut Element)) -> Outcome {
        lifecycle::commit(self, change)
    }

    fn begin_action(&mut self) -> Terms {
        self.editor = None;
        request::terms(self)
    }

    fn wait_idle(&mut self) -> Outcome {
        daemon::wait_idle(self)
    }
}

impl ProgressLine for Progress {
    fn is_shown(&self) -> bool {
        Progress::is_shown(self)
    }

    fn say(&self, text: &str) {
        Progress::say(self, text);
    }
}
