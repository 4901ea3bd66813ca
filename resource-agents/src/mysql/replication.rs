//! Replication with GTIDs: who follows whom, and who may be promoted.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::client::{Client, Row, quoted};
use super::gtid::Position;
use crate::attribute;
use crate::declare::{Code, Context, Failure};

const LOOK: Duration = Duration::from_millis(200);
/// How much an instance wants to be promoted that has everything, and one that is promoted.
const COMPLETE: u32 = 100;
const PROMOTED: u32 = 200;

/// The replication of one instance.
pub struct Replication<'a> {
    context: &'a Context,
    client: Client<'a>,
    maria: bool,
    /// As it was when this was made.
    pub was_read_only: bool,
}

/// What an instance that follows another says of it.
struct Following {
    row: Row,
}

impl Following {
    /// Old and new words for the same.
    fn get(&self, names: [&str; 2]) -> &str {
        names.iter().find_map(|name| self.row.get(*name)).map_or("", String::as_str)
    }

    /// Why it does not follow, if so.
    fn trouble(&self) -> Option<String> {
        for [running, error] in [
            [["Slave_SQL_Running", "Replica_SQL_Running"], ["Last_SQL_Error", "Last_SQL_Error"]],
            [["Slave_IO_Running", "Replica_IO_Running"], ["Last_IO_Error", "Last_IO_Error"]],
        ] {
            if self.get(running) == "No" {
                return Some(format!("the replication has stopped: {}", self.get(error)));
            }
        }
        None
    }

    fn has_applied_all(&self, own: &Position) -> bool {
        let received = self.get(["Gtid_IO_Pos", "Retrieved_Gtid_Set"]);
        Position::read(received).is_none_or(|received| own.holds(&received))
    }

    fn seconds(&self) -> Option<u32> {
        self.get(["Seconds_Behind_Master", "Seconds_Behind_Source"]).parse().ok()
    }
}

fn is_on(value: &str) -> bool {
    matches!(value, "1" | "ON")
}

impl<'a> Replication<'a> {
    /// That of the instance that the client talks to.
    pub fn new(context: &'a Context, client: Client<'a>) -> Result<Self, Failure> {
        // Each query starts the client, so these two share one.
        let both = client.value("SELECT CONCAT(@@global.read_only, ' ', @@version)");
        let both = both.map_err(|why| Self::failure(&why))?;
        let (read_only, version) = both.split_once(' ').unwrap_or_default();
        let (maria, was_read_only) = (version.contains("MariaDB"), is_on(read_only));
        Ok(Self { context, client, maria, was_read_only })
    }

    fn failure(why: &str) -> Failure {
        Failure::new(Code::Error, format!("asking the server: {why}"))
    }

    fn value(&self, query: &str) -> Result<String, Failure> {
        self.client.value(query).map_err(|why| Self::failure(&why))
    }

    fn order(&self, text: &str) -> Result<(), Failure> {
        self.client.rows(text).map(drop).map_err(|why| Self::failure(&why))
    }

    /// The name of the attribute in which every node says what it has.
    fn attribute(&self) -> String {
        format!("{}-position", self.context.instance().split(':').next().unwrap_or_default())
    }

    /// Whether nobody but the administrator may write.
    pub fn is_read_only(&self) -> Result<bool, Failure> {
        Ok(is_on(&self.value("SELECT @@global.read_only")?))
    }

    /// Lets everybody write, or nobody.
    pub fn set_read_only(&self, only: bool) -> Result<(), Failure> {
        self.order(&format!("SET GLOBAL read_only={}", u8::from(only)))
    }

    fn position(&self) -> Result<(String, Position), Failure> {
        let name = if self.maria { "gtid_current_pos" } else { "gtid_executed" };
        let text = self.value(&format!("SELECT @@global.{name}"))?;
        match Position::read(&text) {
            Some(position) => Ok((text, position)),
            None => Err(Self::failure(&format!("\"{text}\" is not a position: is gtid_mode on?"))),
        }
    }

    fn following(&self) -> Result<Option<Following>, Failure> {
        // The old words first: newest servers only know the new ones.
        let rows = self
            .client
            .rows("SHOW SLAVE STATUS")
            .or_else(|_| self.client.rows("SHOW REPLICA STATUS"));
        let rows = rows.map_err(|why| Self::failure(&why))?;
        Ok(rows.into_iter().next().map(|row| Following { row }))
    }

    /// Somebody who has changes that are missing here.
    fn ahead(&self, own: &Position) -> Option<String> {
        let all = attribute::everywhere(self.context, &self.attribute());
        let ahead = |text: &str| Position::read(text).is_some_and(|other| !own.holds(&other));
        all.into_iter().find(|(_, text)| ahead(text)).map(|(node, _)| node)
    }

    /// Tells the cluster what this copy has, and whether it may be promoted; what is wrong with it.
    pub fn tell(&self) -> Result<Option<String>, Failure> {
        self.tell_as(self.is_read_only()?)
    }

    /// The same, where it is known whether this copy is read-only.
    pub fn tell_as(&self, read_only: bool) -> Result<Option<String>, Failure> {
        let (text, own) = self.position()?;
        attribute::set(self.context, &self.attribute(), &text);
        if !read_only {
            attribute::promotion(self.context, Some(PROMOTED));
            return Ok(None);
        }
        let following = self.following()?;
        let late = || {
            let most = u32::try_from(self.context.integer("max_slave_lag")).unwrap_or(u32::MAX);
            let seconds = following.as_ref()?.seconds().filter(|seconds| *seconds > most)?;
            Some(format!("this copy is {seconds} s behind"))
        };
        let trouble = following.as_ref().and_then(Following::trouble).or_else(late);
        let behind =
            || self.ahead(&own).map(|node| format!("{node} has changes that are missing here"));
        // A follower is always a little behind; what it gets, it will have.
        let connected =
            following.as_ref().is_some_and(|f| f.trouble().is_none() && f.seconds().is_some());
        let stale = trouble.clone().or_else(|| if connected { None } else { behind() });
        attribute::promotion(self.context, if stale.is_none() { Some(COMPLETE) } else { None });
        Ok(trouble)
    }

    /// Follows the instance on another node.
    pub fn follow(&self, node: &str) -> Result<(), Failure> {
        let text = |name| self.context.text(name).unwrap_or_default();
        self.set_read_only(true)?;
        let mut words = vec![
            format!("MASTER_HOST={}", quoted(node)),
            format!("MASTER_PORT={}", self.context.integer("replication_port")),
            format!("MASTER_USER={}", quoted(text("replication_user"))),
            format!("MASTER_PASSWORD={}", quoted(text("replication_passwd"))),
            "MASTER_CONNECT_RETRY=2".to_owned(),
        ];
        if self.context.is_true("replication_require_ssl") {
            words.push("MASTER_SSL=1".to_owned());
            for (word, name) in [
                ("MASTER_SSL_CA", "replication_master_ssl_ca"),
                ("MASTER_SSL_CERT", "replication_master_ssl_cert"),
                ("MASTER_SSL_KEY", "replication_master_ssl_key"),
            ] {
                if !text(name).is_empty() {
                    words.push(format!("{word}={}", quoted(text(name))));
                }
            }
        }
        let begin = if self.maria {
            words.push("MASTER_USE_GTID=slave_pos".to_owned());
            // What it wrote itself while it was promoted counts as well.
            "STOP SLAVE; SET GLOBAL gtid_slave_pos=@@global.gtid_current_pos"
        } else {
            words.push("MASTER_AUTO_POSITION=1".to_owned());
            "STOP SLAVE"
        };
        self.order(&format!("{begin}; CHANGE MASTER TO {}; START SLAVE", words.join(", ")))
    }

    /// Begins to write, if nobody has more than this copy.
    pub fn promote(&self) -> Result<(), Failure> {
        if !self.is_read_only()? {
            return Ok(());
        }
        let end = Instant::now() + self.context.timeout().mul_f64(0.8);
        let own = loop {
            let (_, own) = self.position()?;
            match self.following()? {
                Some(following) if !following.has_applied_all(&own) => {
                    if let Some(why) = following.trouble().filter(|_| Instant::now() >= end) {
                        return Err(Failure::new(Code::Error, why));
                    }
                    if Instant::now() >= end {
                        let why = "changes that have arrived are not applied in time";
                        return Err(Failure::new(Code::Error, why));
                    }
                    sleep(LOOK);
                }
                _ => break own,
            }
        };
        if let Some(node) = self.ahead(&own) {
            attribute::promotion(self.context, None);
            let name = self.attribute();
            let why = format!(
                "{node} has changes that are missing here. Start it there; if that copy is lost for ever, \
                 forget it with \"attrd_updater -n {name} -D -N {node}\""
            );
            return Err(Failure::new(Code::Error, why));
        }
        self.order("STOP SLAVE; RESET SLAVE ALL")?;
        self.set_read_only(false)?;
        self.tell().map(drop)
    }
}
