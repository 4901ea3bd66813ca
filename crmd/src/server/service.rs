//! The gRPC methods. Each one authorizes its caller, forwards the request and converts the reply.

use std::time::Duration;

use crm_api::proto::cluster_server::Cluster;
use crm_api::proto::{self, Event};
use crm_api::topic::Topic;
use crm_core::cib::{Element, Version};
use crm_core::model::status::StatusMut;
use crmd_core::controller::{Reply, Request as Wanted};
use tonic::{Request, Response, Status, Streaming};

use super::attributes::{self, Attributes};
use super::authorize::{Access, seen_by};
use super::history::{EventStream, History};
use super::requests::{
    ControllerHandle, CurrentCib, REQUEST_TIMEOUT, ToController, await_reply, unexpected,
};
use super::{observations, run_blocking, sanitize};
use crate::gate::Origin;
use crate::journal::Archive;

pub(super) struct Service {
    controller: ControllerHandle,
    access: Access,
    attributes: Attributes,
    history: History,
    /// The name of this node.
    node: String,
}

impl Service {
    pub(super) fn new(controller: ControllerHandle, history: History, node: &str) -> Service {
        let access = Access::new(controller.clone());
        let attributes = Attributes::new(controller.clone(), access.clone());
        Service { controller, access, attributes, history, node: node.into() }
    }

    /// The part of the CIB that the caller may read, and the version of the whole.
    pub(super) async fn visible_cib(&self, origin: Origin) -> Result<(Element, Version), Status> {
        let caller = self.access.caller(origin).await?;
        let CurrentCib { cib, version, .. } = self.controller.current_cib().await?;
        Ok((run_blocking(move || seen_by(&caller, &cib)).await??, version))
    }
}

/// A client's timeout; 0 selects the default.
fn limit(timeout_ms: u64) -> Duration {
    match timeout_ms {
        0 => REQUEST_TIMEOUT,
        ms => Duration::from_millis(ms),
    }
}

/// To a command on a remote host, the local node is that host.
fn seen_from(origin: &Origin, state: proto::StateReply) -> proto::StateReply {
    proto::StateReply { local_node: origin.remote_node().unwrap_or(state.local_node), ..state }
}

fn wire_version(v: Version) -> proto::Version {
    proto::Version { admin_epoch: v.admin_epoch, epoch: v.epoch, num_updates: v.num_updates }
}

#[tonic::async_trait]
impl Cluster for Service {
    async fn query_cib(
        &self,
        request: Request<proto::CibQuery>,
    ) -> Result<Response<proto::CibReply>, Status> {
        let caller = self.access.caller(Origin::of(&request)).await?;
        let proto::CibQuery { section, without_history, .. } = request.into_inner();
        let reply = move |cib: &Element, version, quorate| {
            let mut cib = cib.clone();
            StatusMut::new(&mut cib).change_nodes(|_| without_history, |mut it| it.erase_history());
            let version = Some(wire_version(version));
            proto::CibReply { xml: cib.to_string(), version, quorate, partial: false }
        };
        if caller.is_exempt() {
            return match self.controller.ask(Wanted::QueryCib { section }, REQUEST_TIMEOUT).await? {
                Reply::Cib { cib, version, quorate } => {
                    Ok(Response::new(reply(&cib, version, quorate)))
                }
                other => Err(unexpected(&other)),
            };
        }
        let CurrentCib { cib, version, quorate } = self.controller.current_cib().await?;
        let seen = run_blocking(move || {
            let seen = seen_by(&caller, &cib)?;
            let (partial, cib) = (seen != cib, seen);
            let part = match section.as_str() {
                "" | "all" | "cib" => Some(&cib),
                "status" | "configuration" => cib.child(&section),
                other => cib.at(&["configuration", other]),
            };
            let part = part.ok_or_else(|| {
                Status::not_found(format!("there is no section '{section}' to see"))
            })?;
            Ok::<_, Status>(proto::CibReply { partial, ..reply(part, version, quorate) })
        });
        seen.await?.map(Response::new)
    }

    async fn commit(
        &self,
        request: Request<proto::CommitRequest>,
    ) -> Result<Response<proto::CommitReply>, Status> {
        let caller = self.access.member(Origin::of(&request)).await?;
        let mut commit = request.into_inner();
        // The author is the authenticated user, whatever the client claims.
        commit.author.clone_from(&caller.name);
        sanitize(&mut commit.command);
        sanitize(&mut commit.reason);
        let reply = match caller.is_exempt() {
            true => self.controller.ask(Wanted::Commit(Box::new(commit)), REQUEST_TIMEOUT).await?,
            false => self.access.commit_as(&caller, commit).await?,
        };
        let (version, provisional) = match reply {
            Reply::Committed(version) => (version, String::new()),
            Reply::Provisional(version, notice) => (version, notice),
            other => return Err(unexpected(&other)),
        };
        Ok(Response::new(proto::CommitReply { version: Some(wire_version(version)), provisional }))
    }

    async fn revisions(
        &self,
        request: Request<proto::RevisionQuery>,
    ) -> Result<Response<proto::RevisionReply>, Status> {
        self.access.reader(Origin::of(&request)).await?;
        let query = request.into_inner();
        match self.controller.ask(Wanted::Past, REQUEST_TIMEOUT).await? {
            // Reconstructing a revision is too slow for the main loop.
            Reply::Past(past) => run_blocking(move || past.answer(&query))
                .await?
                .map(Response::new)
                .map_err(|unknown| Status::not_found(unknown.to_string())),
            other => Err(unexpected(&other)),
        }
    }

    async fn update_attribute(
        &self,
        request: Request<proto::AttributeUpdate>,
    ) -> Result<Response<proto::AttributeReply>, Status> {
        let reply = self.attributes.submit(Origin::of(&request), request.get_ref().clone()).await?;
        Ok(Response::new(attributes::answer(await_reply(reply, REQUEST_TIMEOUT).await?)))
    }

    type UpdateAttributesStream = attributes::Answers;

    async fn update_attributes(
        &self,
        request: Request<Streaming<proto::AttributeUpdate>>,
    ) -> Result<Response<attributes::Answers>, Status> {
        let origin = Origin::of(&request);
        self.access.member(origin.clone()).await?;
        Ok(Response::new(self.attributes.clone().stream(origin, request.into_inner())))
    }

    async fn update_ticket(
        &self,
        request: Request<proto::TicketUpdate>,
    ) -> Result<Response<proto::Empty>, Status> {
        let ticket = request.get_ref().ticket.clone();
        self.access
            .authorize(Origin::of(&request), move |policy, cib| policy.allows_ticket(cib, &ticket))
            .await?;
        self.controller.done(Wanted::UpdateTicket(request.into_inner())).await?;
        Ok(Response::new(proto::Empty {}))
    }

    async fn update_secret(
        &self,
        request: Request<proto::SecretUpdate>,
    ) -> Result<Response<proto::Empty>, Status> {
        self.access.local_administrator(Origin::of(&request)).await?;
        self.controller.done(Wanted::UpdateSecret(request.into_inner())).await?;
        Ok(Response::new(proto::Empty {}))
    }

    async fn query_attributes(
        &self,
        request: Request<proto::AttributeQuery>,
    ) -> Result<Response<proto::AttributeReply>, Status> {
        let caller = self.access.caller(Origin::of(&request)).await?;
        // Its default rights hide no attribute, and agents need those of other nodes.
        if !(caller.is_joined()
            && caller.has_default_rights(&self.controller.current_cib().await?.cib))
        {
            self.access.reader(Origin::of(&request)).await?;
        }
        let wanted = Wanted::QueryAttributes(request.into_inner());
        match self.controller.ask(wanted, REQUEST_TIMEOUT).await? {
            Reply::Attributes(attributes) => {
                Ok(Response::new(proto::AttributeReply { attributes, ..Default::default() }))
            }
            other => Err(unexpected(&other)),
        }
    }

    async fn cleanup(
        &self,
        request: Request<proto::CleanupRequest>,
    ) -> Result<Response<proto::CleanupReply>, Status> {
        let origin = Origin::of(&request);
        match request.get_ref().fencing {
            true => self.access.administrator(origin).await?,
            false => {
                self.access.authorize(origin, |policy, cib| policy.allows_cleanup(cib)).await?
            }
        };
        match self.controller.ask(Wanted::Cleanup(request.into_inner()), REQUEST_TIMEOUT).await? {
            Reply::Cleaned(cleaned) => {
                Ok(Response::new(proto::CleanupReply { cleaned, covers_others: true }))
            }
            other => Err(unexpected(&other)),
        }
    }

    async fn fail(
        &self,
        request: Request<proto::FailRequest>,
    ) -> Result<Response<proto::Empty>, Status> {
        self.access.administrator(Origin::of(&request)).await?;
        let mut request = request.into_inner();
        sanitize(&mut request.reason);
        self.controller.done(Wanted::Fail(request)).await?;
        Ok(Response::new(proto::Empty {}))
    }

    async fn fence(
        &self,
        request: Request<proto::FenceRequest>,
    ) -> Result<Response<proto::FenceReply>, Status> {
        self.access.fencer(Origin::of(&request)).await?;
        let mut request = request.into_inner();
        sanitize(&mut request.client);
        if !matches!(request.action.as_str(), "" | "on" | "off" | "reboot") {
            let text = format!("'{}' is none of on, off and reboot", request.action);
            return Err(Status::invalid_argument(text));
        }
        let limit = match request.timeout_ms {
            0 => Duration::from_secs(120),
            ms => Duration::from_millis(ms),
        };
        match self.controller.ask(Wanted::Fence(request), limit).await? {
            Reply::Fence(reply) => Ok(Response::new(reply)),
            other => Err(unexpected(&other)),
        }
    }

    async fn state(
        &self,
        request: Request<proto::StateRequest>,
    ) -> Result<Response<proto::StateReply>, Status> {
        let origin = Origin::of(&request);
        self.access.status_reader(origin.clone()).await?;
        match self.controller.ask(Wanted::State, limit(request.into_inner().timeout_ms)).await? {
            Reply::State(state) => Ok(Response::new(seen_from(&origin, *state))),
            other => Err(unexpected(&other)),
        }
    }

    async fn wait_idle(
        &self,
        request: Request<proto::StateRequest>,
    ) -> Result<Response<proto::StateReply>, Status> {
        let origin = Origin::of(&request);
        self.access.status_reader(origin.clone()).await?;
        match self.controller.ask(Wanted::WaitIdle, limit(request.into_inner().timeout_ms)).await? {
            Reply::State(state) => Ok(Response::new(seen_from(&origin, *state))),
            other => Err(unexpected(&other)),
        }
    }

    async fn read_file(
        &self,
        request: Request<proto::FileQuery>,
    ) -> Result<Response<proto::FileReply>, Status> {
        self.access.local_administrator(Origin::of(&request)).await?;
        match self.controller.ask(Wanted::ReadFile(request.into_inner()), REQUEST_TIMEOUT).await? {
            Reply::Files(copies) => Ok(Response::new(proto::FileReply { copies })),
            other => Err(unexpected(&other)),
        }
    }

    async fn query_nodes(
        &self,
        request: Request<proto::NodeQuery>,
    ) -> Result<Response<proto::FileReply>, Status> {
        let origin = Origin::of(&request);
        let author = self.access.member(origin.clone()).await?.name;
        let proto::NodeQuery { topic, nodes } = request.into_inner();
        let topic = Topic::decode(&topic).map_err(Status::invalid_argument)?;
        match topic.is_for_readers() {
            true => self.access.reader(origin).await?,
            false => drop(self.access.local_administrator(origin).await?),
        }
        let limit = topic.timeout() + REQUEST_TIMEOUT;
        match self.controller.ask(Wanted::QueryNodes(Box::new(topic), nodes, author), limit).await?
        {
            Reply::Files(copies) => Ok(Response::new(proto::FileReply { copies })),
            other => Err(unexpected(&other)),
        }
    }

    async fn observations(
        &self,
        request: Request<proto::Empty>,
    ) -> Result<Response<proto::ObservationReply>, Status> {
        let origin = Origin::of(&request);
        self.access.status_reader(origin.clone()).await?;
        let all = match self.controller.ask(Wanted::Observations, REQUEST_TIMEOUT).await? {
            Reply::Observations(all) => *all,
            other => return Err(unexpected(&other)),
        };
        if self.access.reader(origin.clone()).await.is_ok() {
            return Ok(Response::new(all));
        }
        let (visible, _) = self.visible_cib(origin).await?;
        Ok(Response::new(run_blocking(move || observations::restricted(all, &visible)).await?))
    }

    async fn archived_incidents(
        &self,
        request: Request<proto::ArchiveQuery>,
    ) -> Result<Response<proto::ArchiveReply>, Status> {
        self.access.reader(Origin::of(&request)).await?;
        let names = request.into_inner().names;
        let documents = self.history.read(move |archive| archive.incidents(names)).await?;
        Ok(Response::new(proto::ArchiveReply {
            documents: documents.map_err(Status::failed_precondition)?,
            node: self.node.clone(),
        }))
    }

    async fn give_file(
        &self,
        request: Request<proto::FileGift>,
    ) -> Result<Response<proto::FileReply>, Status> {
        let caller = self.access.local_administrator(Origin::of(&request)).await?;
        match self
            .controller
            .ask(Wanted::GiveFile(request.into_inner(), caller.name), REQUEST_TIMEOUT)
            .await?
        {
            Reply::Files(copies) => Ok(Response::new(proto::FileReply { copies })),
            other => Err(unexpected(&other)),
        }
    }

    async fn run_command(
        &self,
        request: Request<proto::CommandRequest>,
    ) -> Result<Response<proto::FileReply>, Status> {
        let caller = self.access.local_administrator(Origin::of(&request)).await?;
        let request = request.into_inner();
        let limit = Duration::from_millis(request.timeout_ms) + REQUEST_TIMEOUT;
        match self.controller.ask(Wanted::RunCommand(request, caller.name), limit).await? {
            Reply::Files(copies) => Ok(Response::new(proto::FileReply { copies })),
            other => Err(unexpected(&other)),
        }
    }

    async fn reload(
        &self,
        request: Request<proto::ReloadRequest>,
    ) -> Result<Response<proto::ReloadReply>, Status> {
        self.access.local_administrator(Origin::of(&request)).await?;
        match self.controller.ask(Wanted::Reload(request.into_inner()), REQUEST_TIMEOUT).await? {
            Reply::Reloaded(nodes) => Ok(Response::new(proto::ReloadReply { nodes })),
            other => Err(unexpected(&other)),
        }
    }

    async fn change_nodes(
        &self,
        request: Request<proto::NodesRequest>,
    ) -> Result<Response<proto::Empty>, Status> {
        self.access.local_administrator(Origin::of(&request)).await?;
        self.controller.done(Wanted::ChangeNodes(request.into_inner().config)).await?;
        Ok(Response::new(proto::Empty {}))
    }

    type EventsStream = tokio_stream::Iter<std::vec::IntoIter<Result<Event, Status>>>;

    async fn events(
        &self,
        request: Request<proto::EventQuery>,
    ) -> Result<Response<Self::EventsStream>, Status> {
        self.access.reader(Origin::of(&request)).await?;
        let query = request.into_inner();
        let read = move |archive: &Archive| {
            if query.merged { archive.merged(query) } else { archive.events(&query) }
        };
        let events = self.history.read(read).await?;
        let answers: Vec<Result<Event, Status>> = events.into_iter().map(Ok).collect();
        Ok(Response::new(tokio_stream::iter(answers)))
    }

    async fn inputs(
        &self,
        request: Request<proto::Empty>,
    ) -> Result<Response<proto::InputList>, Status> {
        self.access.reader(Origin::of(&request)).await?;
        let inputs = self.history.read(|archive| archive.inputs()).await?;
        Ok(Response::new(proto::InputList { inputs, node: self.node.clone() }))
    }

    async fn input(
        &self,
        request: Request<proto::InputQuery>,
    ) -> Result<Response<proto::InputReply>, Status> {
        self.access.reader(Origin::of(&request)).await?;
        let name = request.into_inner().name;
        let xml = self.history.read(move |archive| archive.input(&name)).await?;
        Ok(Response::new(proto::InputReply { xml: xml.map_err(Status::not_found)? }))
    }

    type WatchStream = EventStream;

    async fn watch(
        &self,
        request: Request<proto::WatchRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        self.access.reader(Origin::of(&request)).await?;
        Ok(Response::new(self.history.watch(request.into_inner()).await?))
    }

    async fn shutdown(
        &self,
        request: Request<proto::ShutdownRequest>,
    ) -> Result<Response<proto::Empty>, Status> {
        self.access.local_administrator(Origin::of(&request)).await?;
        match request.into_inner().back_within_ms {
            0 => self.controller.send(ToController::Stop).await?,
            ms => self.controller.restart(Duration::from_millis(ms)).await?,
        }
        Ok(Response::new(proto::Empty {}))
    }
}
