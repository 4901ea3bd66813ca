//! Single parameters, meta attributes and utilization values of a resource.

use crm_language::configuration::Configuration;
use crm_language::draft::Checks;
use crm_language::message::Message;

use crate::action::ValueSet;
use crate::client::Client;
use crate::error::{Reason, Result};
use crate::resources::names::{members, owner, require_resource};
use crate::resources::validation::new_findings;

/// The resource at which a value of `id` is read and written: a meta attribute belongs to the clone around it, unless
/// `id` has a value of its own.
pub fn value_owner(configuration: &Configuration, id: &str, set: ValueSet, name: &str) -> String {
    match set {
        ValueSet::Meta if configuration.value(id, set.tag(), name).is_none() => {
            owner(configuration, id)
        }
        _ => id.to_string(),
    }
}

impl Client<'_> {
    pub(super) fn set_value(
        &mut self,
        now: &mut Configuration,
        id: &str,
        set: ValueSet,
        name: &str,
        value: Option<&str>,
    ) -> Result<()> {
        let verb = match set {
            ValueSet::Parameters => "param",
            ValueSet::Meta => "meta",
            ValueSet::Utilization => "utilization",
        };
        require_resource(now, id, verb)?;
        let id = &value_owner(now, id, set, name);
        if value.is_none() && set != ValueSet::Parameters {
            return Ok(now.delete_value(id, set.tag(), name).map(drop)?);
        }
        *now = self.with_value(now, id, set.tag(), name, value)?;
        let mut overriding = members(now, id);
        overriding
            .retain(|id| now.value(id, set.tag(), name).is_some_and(|own| Some(own) != value));
        if value.is_some() && !overriding.is_empty() && set != ValueSet::Utilization {
            let own = overriding.join(", ");
            self.warn(format!(
                "{own} has its own {name}, which takes precedence over that of {id}"
            ));
        }
        Ok(())
    }

    /// A configuration with one value set or deleted. Reports what the checks find that they did not find before.
    ///
    /// # Errors
    /// One of these findings would prevent a commit.
    pub fn with_value(
        &mut self,
        before: &Configuration,
        id: &str,
        tag: &str,
        name: &str,
        value: Option<&str>,
    ) -> Result<Configuration> {
        let mut after = before.clone();
        match value {
            Some(value) => after.set_value(id, tag, name, value)?,
            None => _ = after.delete_value(id, tag, name)?,
        }
        let findings = match &mut self.agents {
            Some(agents) if self.settings.checks != Checks::Never => {
                new_findings(before, &after, id, &mut **agents)
            }
            _ => Vec::new(),
        };
        let is_enforced = self.settings.checks == Checks::Strict && !self.settings.force;
        let is_refused = is_enforced && findings.iter().any(|finding| finding.blocks);
        for finding in findings {
            let new = if is_refused && finding.blocks { Message::error } else { Message::warning };
            self.report(Message { help: finding.help, ..new(finding.text) });
        }
        if is_refused {
            let (done, does) =
                if value.is_some() { ("set", "sets") } else { ("deleted", "deletes") };
            let reason = Reason::new(format!("{name} of {id} was not {done}"));
            return Err(reason.help(format!("-F {does} it anyway")).into());
        }
        Ok(after)
    }
}
