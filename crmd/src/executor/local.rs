//! Executes operations on this machine, through the local resource manager.

use std::time::Duration;

use crm_core::scalar::condition::Condition;
use crm_lrm::Lrm;
use crm_lrm::operation::Operation;

use super::Executor;

impl Executor for Lrm {
    fn execute(&self, operation: Operation) {
        Lrm::execute(self, operation);
    }

    fn cancel(&self, resource: &str, action: &str, interval: Duration) {
        Lrm::cancel(self, resource, action, interval);
    }

    fn cancel_recurring(&self, resource: &str) {
        for call in self.recurring().iter().filter(|call| call.resource == resource) {
            Lrm::cancel(self, &call.resource, &call.action, call.interval);
        }
    }

    fn conditions(&self) -> Vec<(String, Condition)> {
        Lrm::conditions(self)
    }

    fn abort_starts(&self) {
        self.end_starts();
    }

    fn shut_down(&self) {
        self.stop_all();
    }
}
