//! One request's connection to the cluster, on behalf of its user.

use crm_client::access::Access;
use crm_client::{Client, Settings};
use crm_core::cib::Element;
use crm_language::agents::Agents;

use crate::app::App;
use crate::error::{Error, Message, Result};

pub struct Connection {
    pub access: Box<dyn Access>,
    pub agents: Box<dyn Agents>,
    pub settings: Settings,
    /// The diagnostics so far, each once.
    pub messages: Vec<Message>,
}

impl Connection {
    pub fn new(app: &App, user: &str) -> Connection {
        Connection {
            access: app.cluster.access(user),
            agents: app.cluster.agents(&app.built_in),
            settings: Settings::default(),
            messages: Vec::new(),
        }
    }

    /// The CIB as the user may see it, and its revision.
    pub fn cib(&mut self) -> Result<(Element, String)> {
        let cib = self.access.cib()?;
        let revision = self.with(|client| client.revision(&cib))?;
        Ok((cib, revision))
    }

    /// Calls the client library. An error takes the diagnostics with it.
    pub fn with<T>(
        &mut self,
        work: impl FnOnce(&mut Client<'_>) -> crm_client::Result<T>,
    ) -> Result<T> {
        let mut client = Client::new(self.access.as_mut()).with_agents(self.agents.as_mut());
        client.settings = self.settings.clone();
        let outcome = work(&mut client);
        for message in client.take_messages().iter().map(Message::from) {
            if !self.messages.contains(&message) {
                self.messages.push(message);
            }
        }
        outcome.map_err(|error| {
            let mut error = Error::from(error);
            error.messages.splice(..0, std::mem::take(&mut self.messages));
            error
        })
    }
}
