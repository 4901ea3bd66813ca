//! API tokens. Only their digests are stored.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::{Identity, digest, new_secret, users};
use crate::error::{Error, Result};

const PER_USER: usize = 64;

#[derive(Clone, Deserialize, Serialize)]
pub struct Token {
    pub name: String,
    pub user: String,
    pub read_only: bool,
    /// In seconds of the epoch.
    pub created: i64,
    sha256: String,
}

#[derive(Default)]
pub struct Tokens {
    /// None: the tokens end with the process.
    file: Option<PathBuf>,
    all: Vec<Token>,
}

impl Tokens {
    pub fn open(file: PathBuf) -> std::result::Result<Tokens, String> {
        let all = match std::fs::read(&file) {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| error.to_string()),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Vec::new()),
            Err(error) => Err(error.to_string()),
        };
        let all = all.map_err(|e| {
            format!("{}: {e}; removing the file revokes all tokens", file.display())
        })?;
        Ok(Tokens { file: Some(file), all })
    }

    fn store(&mut self, all: Vec<Token>) -> Result<()> {
        if let Some(file) = &self.file {
            crm_client::files::replace(file, &serde_json::to_vec_pretty(&all)?, true)
                .map_err(|error| Error::internal(format!("{}: {error}", file.display())))?;
        }
        self.all = all;
        Ok(())
    }

    /// Returns the secret of the new token.
    pub fn create(&mut self, name: &str, user: &str, read_only: bool, now: i64) -> Result<String> {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
        if name.len() > 64
            || !name.starts_with(char::is_alphanumeric)
            || !name.chars().all(is_plain)
        {
            let rule = "a token's name has up to 64 letters, digits, '_', '-' and '.', and starts with a letter or digit";
            return Err(Error::invalid(rule));
        }
        if self.all.iter().any(|token| token.name == name) {
            return Err(Error::conflict(format!(
                "a token named {name} exists; choose another name"
            )));
        }
        if self.all.iter().filter(|token| token.user == user).count() >= PER_USER {
            return Err(Error::invalid(format!("{user} has {PER_USER} tokens; revoke one first")));
        }
        let secret = format!("crm_{}", new_secret()?);
        let token = Token {
            name: name.into(),
            user: user.into(),
            read_only,
            created: now,
            sha256: digest(&secret),
        };
        self.store(self.all.iter().cloned().chain([token]).collect())?;
        Ok(secret)
    }

    /// The user's own tokens; all for an administrator.
    pub fn visible_to(&self, user: &str) -> Vec<&Token> {
        self.all
            .iter()
            .filter(|token| token.user == user || users::is_administrator(user))
            .collect()
    }

    pub fn revoke(&mut self, name: &str, user: &str) -> Result<()> {
        if !self.visible_to(user).iter().any(|token| token.name == name) {
            return Err(Error::not_found(format!("there is no token named {name}")));
        }
        self.store(self.all.iter().filter(|token| token.name != name).cloned().collect())
    }

    pub fn find(&self, secret: &str) -> Option<Identity> {
        let sha256 = digest(secret);
        let token = self.all.iter().find(|token| token.sha256 == sha256)?;
        Some(Identity { user: token.user.clone(), csrf: None, read_only: token.read_only })
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn tokens_survive_a_restart_as_digests_until_their_owner_revokes_them() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("tokens.json");
        let open = || Tokens::open(file.clone()).unwrap();
        let secret = open().create("ci", "token-owner", true, 1).unwrap();
        assert!(!std::fs::read_to_string(&file).unwrap().contains(&secret));
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o077, 0);
        assert!(open().revoke("ci", "another-user").is_err());
        assert_eq!(open().find(&secret).unwrap().user, "token-owner");
        open().revoke("ci", "token-owner").unwrap();
        assert_eq!(open().find(&secret), None);
    }
}
