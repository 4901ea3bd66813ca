//! Tries the connection to the witness, and takes over the certificate of corosync-qdevice.

use std::path::PathBuf;

use crm_client::backup::WITNESS_FILE;
use crm_client::paths;
use crm_language::agents::block_on;
use crm_messaging::config::{ClusterConf, DeviceModel};
use crm_witness::Follower;
use crm_witness::tls::nss;

use super::findings::{Level, Plan, Step};

pub(super) struct Witness {
    host: String,
    /// From corosync-qdevice, if this node has none of its own.
    pub(super) certificate: Option<Vec<u8>>,
    contact: Result<(), String>,
}

pub(super) fn certificate_file() -> PathBuf {
    paths::cluster_conf().with_file_name(WITNESS_FILE)
}

impl Witness {
    pub(super) fn gather(conf: &ClusterConf) -> Option<Witness> {
        let DeviceModel::Net(net) = &conf.device.as_ref()?.model else { return None };
        let follower = Follower::new(conf, conf.nodes.first()?.id, certificate_file())?;
        let contact = block_on(follower.try_server()).unwrap_or_else(|it| Err(it.to_string()));
        // If the export fails and the witness needs it, the contact has failed for that reason.
        let certificate =
            if certificate_file().exists() { None } else { nss::export().ok().flatten() };
        Some(Witness { host: net.host.clone(), certificate, contact })
    }

    pub(super) fn examine(&self, plan: &mut Plan) {
        plan.steps
            .extend(self.certificate.as_ref().map(|_| Step::ExportCertificate(certificate_file())));
        match &self.contact {
            Ok(()) => _ = plan.add(Level::Note, format!("the witness {} accepts this node", self.host)),
            Err(why) => plan
                .add(Level::Warning, format!("this node cannot use the witness {}: {why}", self.host))
                .help("correct that first: without the witness, this node may have no quorum when another one fails"),
        }
    }
}
