//! Connects the real client library to a simulated node.

use std::time::Duration;

use crm_api::proto;
use crm_client::access::{Access, AccessError, Note, Result};
use crm_core::cib::Element;
use crm_messaging::group::NodeId;

use super::World;
use crate::controller::{Reply, Request};

pub struct Connection<'a>(pub &'a mut World, pub NodeId);

impl Connection<'_> {
    fn ask(&mut self, request: Request) -> Result<Reply> {
        self.0.replies.clear();
        self.0.request(self.1, request);
        self.0.run_while(20_000, |w| w.replies.is_empty());
        match self.0.replies.pop().expect("the daemon answers") {
            Reply::Refused(_, why) => Err(AccessError::Refused(why)),
            reply => Ok(reply),
        }
    }
}

macro_rules! unused {
    ($($name:ident($($argument:ty),*) -> $result:ty;)*) => {
        $(fn $name(&mut self, $(_: $argument),*) -> Result<$result> {
            Err(AccessError::NeedsCluster(stringify!($name)))
        })*
    };
}

impl Access for Connection<'_> {
    fn is_live(&self) -> bool {
        true
    }

    fn cib(&mut self) -> Result<Element> {
        let Reply::Cib { cib, .. } = self.ask(Request::QueryCib { section: String::new() })? else {
            unreachable!()
        };
        Ok(cib)
    }

    fn commit_noted(&mut self, _: &Element, configuration: &Element, note: &Note) -> Result<()> {
        let change = Some(proto::commit_request::Change::Configuration(configuration.to_string()));
        self.ask(Request::Commit(Box::new(proto::CommitRequest { change, ..note.request() })))
            .map(drop)
    }

    fn confirm(&mut self, version: proto::Version, note: &Note) -> Result<()> {
        self.ask(Request::Commit(Box::new(proto::CommitRequest {
            settles: Some(version),
            always: true,
            ..note.request()
        })))
        .map(drop)
    }

    fn revisions(&mut self, version: Option<proto::Version>) -> Result<proto::RevisionReply> {
        Ok(self
            .0
            .controller_of(self.1)
            .replica()
            .past()
            .answer(&proto::RevisionQuery { version })
            .unwrap())
    }

    fn state(&mut self, wait: Option<Duration>) -> Result<proto::StateReply> {
        if wait.is_some() {
            self.0.rest();
        }
        Ok(self.0.coordinator().state_reply())
    }

    fn cleanup(&mut self, request: &proto::CleanupRequest) -> Result<Vec<String>> {
        self.ask(Request::Cleanup(request.clone())).map(|_| Vec::new())
    }

    unused! {
        commit(&Element, &Element, &str) -> ();
        bump() -> ();
        shutdown(Option<Duration>) -> ();
        update_attribute(&proto::AttributeUpdate) -> ();
        update_ticket(&proto::TicketUpdate) -> ();
        update_secret(&proto::SecretUpdate) -> ();
        fail(&proto::FailRequest) -> ();
        fence(&proto::FenceRequest) -> String;
        events(&proto::EventQuery) -> Vec<proto::Event>;
        inputs() -> proto::InputList;
        input(&str) -> Element;
        read_file(&proto::FileQuery) -> Vec<proto::FileCopy>;
        reload(&proto::ReloadRequest) -> Vec<proto::NodeReload>;
    }
}
