//! Connects the proxy for commands on remote hosts ([`crm_proxy`]) to the service of the local socket.

use std::sync::Arc;

use crm_api::proto::cluster_server::Cluster as _;
use crm_api::proto::{
    Attribute, AttributeQuery, AttributeUpdate, CleanupRequest, CommitRequest, FailRequest,
    FenceReply, FenceRequest, StateReply, StateRequest,
};
use crm_core::cib::{Element, Version};
use tokio::sync::mpsc;
use tonic::{Request, Status};

use super::service::Service;
use crate::gate::{Origin, RemoteNode};

/// Serves the commands of the remote nodes whose connections this member holds.
pub struct RemoteProxy(Arc<Service>);

impl RemoteProxy {
    pub(super) fn new(service: Arc<Service>) -> RemoteProxy {
        RemoteProxy(service)
    }
}

impl crm_remote::client::Proxy for RemoteProxy {
    fn attach(&self, node: &str, from: mpsc::Receiver<Element>, to: mpsc::Sender<Element>) {
        let cluster = AsNode { service: Arc::clone(&self.0), node: RemoteNode(node.into()) };
        tokio::spawn(crm_proxy::serve(node.into(), Arc::new(cluster), from, to));
    }
}

/// The service, with the access rights of one remote node.
struct AsNode {
    service: Arc<Service>,
    node: RemoteNode,
}

impl AsNode {
    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.extensions_mut().insert(self.node.clone());
        request
    }
}

#[tonic::async_trait]
impl crm_proxy::Cluster for AsNode {
    async fn cib(&self) -> Result<(Element, Version), Status> {
        self.service.visible_cib(Origin::of(&self.request(()))).await
    }

    async fn state(&self) -> Result<StateReply, Status> {
        Ok(self.service.state(self.request(StateRequest::default())).await?.into_inner())
    }

    async fn attributes(&self, query: AttributeQuery) -> Result<Vec<Attribute>, Status> {
        Ok(self.service.query_attributes(self.request(query)).await?.into_inner().attributes)
    }

    async fn update_attribute(&self, update: AttributeUpdate) -> Result<(), Status> {
        self.service.update_attribute(self.request(update)).await.map(drop)
    }

    async fn commit(&self, commit: CommitRequest) -> Result<(), Status> {
        self.service.commit(self.request(commit)).await.map(drop)
    }

    async fn cleanup(&self, cleanup: CleanupRequest) -> Result<(), Status> {
        self.service.cleanup(self.request(cleanup)).await.map(drop)
    }

    async fn fail(&self, failure: FailRequest) -> Result<(), Status> {
        self.service.fail(self.request(failure)).await.map(drop)
    }

    async fn fence(&self, fence: FenceRequest) -> Result<FenceReply, Status> {
        Ok(self.service.fence(self.request(fence)).await?.into_inner())
    }
}
