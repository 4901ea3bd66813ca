//! The console on the cluster of `crm demo` or `crm lab`.

use std::net::TcpListener;
use std::sync::Arc;

use crm_lrm::BuiltIn;

use crate::app::App;
use crate::auth::Authority;
use crate::broker::{Broker, Link};
use crate::cluster::Cluster;
use crate::machines::Controls;
use crate::{http, log, sys};

/// The console for a cluster in namespaces.
pub struct Console {
    built_in: Vec<BuiltIn>,
    listener: Option<TcpListener>,
}

impl Console {
    /// `built_in` are the agents in this executable.
    pub fn new(built_in: Vec<BuiltIn>) -> Console {
        Console { built_in, listener: None }
    }

    /// Opens a loopback port. It is called before the demo enters its own network namespace, and again inside.
    ///
    /// # Errors
    /// The port cannot be opened.
    pub fn listen(&mut self, port: u16) -> std::io::Result<()> {
        self.listener = Some(sys::inheritable_listener(port)?);
        Ok(())
    }

    /// Serves in the background, and returns a URL that logs in.
    ///
    /// # Errors
    /// The server cannot be started.
    pub fn serve(&mut self, controls: impl Controls + 'static) -> Result<String, String> {
        let listener = self.listener.take().ok_or("the console has no port")?;
        let address = listener.local_addr().map_err(|error| error.to_string())?;
        let (cluster, authority) = (Cluster::Demo(Arc::new(controls)), Authority::default());
        let secret = authority.permanent_link().map_err(|refusal| refusal.to_string())?;
        let broker = Link::Local(Broker { cluster: cluster.clone(), authority: authority.into() });
        let app = App::new(cluster, broker, self.built_in.clone(), address.port());
        let serve = move || {
            if let Err(error) = http::server::run(Arc::new(app), listener, None, false) {
                log(&error.to_string());
            }
        };
        std::thread::Builder::new().name("web".into()).spawn(serve).map_err(|e| e.to_string())?;
        Ok(format!("http://{address}/#login={secret}"))
    }
}
