//! The observer's files in the history: the coordinator's ledger, and the archive of incidents.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use bytes::Bytes;
use crm_api::observation::ARCHIVE;

use super::Archive;

/// Its first line is the serial number.
const LEDGER: &str = "ledger";
/// The most documents of the archive that one query may name.
const MAX_NAMES: usize = 500;

pub(super) fn write_ledger(history: &Path, (serial, ledger): &(u64, Bytes)) -> io::Result<()> {
    let content = [format!("{serial}\n").as_bytes(), ledger].concat();
    crm_text::atomic::put(&history.join(LEDGER), &content, 0o600)
}

impl Archive {
    /// The ledger that the previous daemon had, with its serial number.
    pub fn ledger(&self) -> Option<(u64, Bytes)> {
        let text = std::fs::read_to_string(self.directory.join(LEDGER)).ok()?;
        let (serial, ledger) = text.split_once('\n')?;
        Some((serial.parse().ok()?, ledger.to_string().into()))
    }

    /// Those of these documents that the archive of incidents has.
    ///
    /// # Errors
    /// A name is invalid, or a file cannot be read.
    pub fn incidents(&self, names: Vec<String>) -> Result<BTreeMap<String, Bytes>, String> {
        let is_plain = |name: &String| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
        if names.len() > MAX_NAMES || !names.iter().all(is_plain) {
            return Err(format!(
                "a query may have at most {MAX_NAMES} names of letters, digits and hyphens"
            ));
        }
        let mut found = BTreeMap::new();
        for name in names {
            let path = self.directory.join(ARCHIVE).join(format!("{name}.json"));
            match std::fs::read(&path) {
                Ok(content) => _ = found.insert(name, content.into()),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(format!("{}: {error}", path.display())),
            }
        }
        Ok(found)
    }
}
