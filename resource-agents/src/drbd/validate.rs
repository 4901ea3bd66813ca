//! Checks the parameters, the clone's meta attributes, DRBD's configuration and the version of the kernel module.

use std::path::Path;

use super::Device;
use crate::declare::{Code, Failure};

/// A version of the kernel module: major, minor and patch level.
type Version = [u32; 3];

impl Device<'_> {
    /// Checks what `action` needs.
    pub(super) fn validate(&self, action: &str) -> Result<(), Failure> {
        for name in ["drbd_resource", "drbdconf"] {
            if let Some(value) = self.context.text(name)
                && !has_only_allowed_characters(value)
            {
                let reason = format!("\"{name}\" has characters that DRBD does not allow");
                return Err(Failure::new(Code::NotConfigured, reason));
            }
        }

        let file = self.config_file();
        if !Path::new(file).exists() {
            let reason = format!("there is no {file} on this node");
            return Err(Failure::new(Code::NotInstalled, reason));
        }

        // A wrong clone must not keep the resource from being probed or stopped.
        if !matches!(action, "stop" | "monitor" | "validate-all") {
            self.validate_clone()?;
        }
        // Only these actions require the definition. The others work on the resource that the kernel already has.
        if matches!(action, "start" | "stop" | "reload" | "validate-all") {
            self.require_definition()?;
        }
        self.validate_version()
    }

    /// Fails unless DRBD's configuration defines the resource.
    pub(super) fn require_definition(&self) -> Result<(), Failure> {
        let is_defined = self.defined_stacking()?.is_some();
        if is_defined {
            return Ok(());
        }

        // Distinguish a missing resource from a file that `drbdadm` cannot parse; `sh-nop` only parses it. The message
        // mentions the module because, without it, `drbdadm` expects the syntax of another version.
        let file = self.config_file();
        let syntax_check = self.run_program("drbdadm", &["-c", file, "sh-nop"])?;
        if !syntax_check.is_success() {
            let error = syntax_check.stderr.lines().next().unwrap_or("it gives no reason");
            let reason = format!(
                "drbdadm cannot read {file}; check it, and that this kernel has the module drbd: {error}"
            );
            return Err(Failure::new(Code::NotInstalled, reason));
        }

        let reason = format!("{file} has no resource {}; {}", self.resource, self.rebuild_advice());
        Err(Failure::new(Code::NotInstalled, reason))
    }

    /// Checks that the resource is a promotable clone with one instance per node, and with notifications.
    fn validate_clone(&self) -> Result<(), Failure> {
        if !self.context.is_promotable() {
            let reason = "it only works as a promotable clone: clone ID RESOURCE meta promotable=true notify=true";
            return Err(Failure::new(Code::NotConfigured, reason));
        }

        if self.meta_exceeds_one("clone_node_max") || self.meta_exceeds_one("promoted_node_max") {
            let reason =
                "a node can have one instance only: set clone-node-max=1 and promoted-node-max=1";
            return Err(Failure::new(Code::NotConfigured, reason));
        }

        let is_notified = crm_scalar::is_true(self.context.meta("notify"));
        if !is_notified && !self.context.is_true("ignore_missing_notifications") {
            let reason = "the clone needs notify=true (or set ignore_missing_notifications=true)";
            return Err(Failure::new(Code::NotConfigured, reason));
        }
        Ok(())
    }

    fn meta_exceeds_one(&self, name: &str) -> bool {
        let number = self.context.meta(name).and_then(|text| text.parse::<u32>().ok());
        number.is_some_and(|number| number > 1)
    }

    /// Checks the version of the module against the required range. An unknown version passes.
    pub(super) fn validate_version(&self) -> Result<(), Failure> {
        let Some(version) = self.available_version() else { return Ok(()) };

        self.check_version_bound("require_drbd_module_version_ge", version, |bound| {
            version >= bound
        })?;
        self.check_version_bound("require_drbd_module_version_lt", version, |bound| version < bound)
    }

    /// Fails if the parameter `name` is not a version, or is a bound that `version` does not satisfy.
    fn check_version_bound(
        &self,
        name: &str,
        version: Version,
        satisfies: impl Fn(Version) -> bool,
    ) -> Result<(), Failure> {
        let Some(text) = self.context.text(name) else { return Ok(()) };
        let Some(bound) = crm_drbd::version(text) else {
            let reason = format!("\"{name}\" is \"{text}\", but must be like 9.0.16");
            return Err(Failure::new(Code::NotConfigured, reason));
        };
        if satisfies(bound) {
            return Ok(());
        }

        let [major, minor, patch] = version;
        let reason =
            format!("the module has version {major}.{minor}.{patch}, which {name}={text} excludes");
        Err(Failure::new(Code::NotInstalled, reason))
    }

    /// Whether the loaded module is DRBD 9 or later.
    pub(super) fn is_drbd_9(&self) -> bool {
        self.loaded_version().is_some_and(|[major, ..]| major >= 9)
    }

    fn loaded_version(&self) -> Option<Version> {
        let text = std::fs::read_to_string(&self.module).ok()?;
        crm_drbd::version(&text)
    }

    /// The version of the loaded module, or else of the one that would be loaded.
    fn available_version(&self) -> Option<Version> {
        if let Some(version) = self.loaded_version() {
            return Some(version);
        }

        let output = self.run_program("modinfo", &["-F", "version", "drbd"]).ok()?;
        crm_drbd::version(&output.stdout)
    }
}

fn has_only_allowed_characters(text: &str) -> bool {
    text.chars()
        .all(|character| character.is_ascii_alphanumeric() || "-%+./:=@_".contains(character))
}
