//! The option `-A` of `cluster init`: a floating address for administration.

use std::net::IpAddr;

use crm_client::failure::Outcome;
use crm_language::configuration::Configuration;

use crate::editor;
use crate::levels::configure::load;
use crate::session::Session;
use crate::setup::membership::Membership;

/// The name of the resource, as in crmsh.
const ID: &str = "admin-ip";

/// Adds the resource to a new cluster.
pub(super) fn configure(session: &mut Session, address: IpAddr) -> Outcome {
    let statement = format!(
        "primitive {ID} ocf:heartbeat:IPaddr2 params ip={address} op monitor interval=10s timeout=20s"
    );
    load::add_text(session, ID, statement)?;

    // Without the checks of a commit, which refuse any resource while there is no fence device.
    let editor = editor::open(session)?;
    editor.pending = Some(editor.now.clone());
    editor::flush(session)?;

    session.warn(format!(
        "{ID} ({address}) starts only when the cluster has a fence device, or stonith-enabled=false"
    ));
    Ok(())
}

/// Fails unless the existing cluster has this address.
pub(super) fn require(session: &mut Session, own: &Membership, address: IpAddr) -> Outcome {
    let configuration = Configuration::new(&session.access.cib()?);
    let actual = configuration.value(ID, "instance_attributes", "ip").unwrap_or("missing");
    let help = format!("define or change the resource {ID} with 'crm configure edit'");
    own.require(ID, Some(address.to_string().as_str()), actual, &help)
}
