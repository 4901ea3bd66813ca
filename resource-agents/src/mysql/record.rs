//! Reads and writes the cluster's [record of the last primary](Primary).

use super::primary::Primary;
use crate::attribute;
use crate::declare::{Code, Context, Failure};

/// The property set that `ocf:heartbeat:mysql` also uses.
pub const PROPERTY_SET: &str = "mysql_replication";

/// The name of one of this resource's properties or node attributes.
pub fn name(context: &Context, suffix: &str) -> String {
    format!("{}-{suffix}", context.resource())
}

/// The last primary, if there has been one.
pub fn read(context: &Context) -> Result<Option<Primary>, Failure> {
    let name = name(context, "primary");
    let Some(text) = attribute::property(context, &name)? else { return Ok(None) };
    let unreadable = || {
        let reason = format!(
            "the cluster property {name} is invalid; name the node with the newest data: \
             crm_attribute -n {name} -v NODE"
        );
        Failure::new(Code::Error, reason)
    };
    Primary::read(&text).map(Some).ok_or_else(unreadable)
}

/// Returns when the record is committed.
pub fn write(context: &Context, primary: &Primary) -> Result<(), Failure> {
    attribute::set_property(context, PROPERTY_SET, &name(context, "primary"), &primary.to_string())
}
