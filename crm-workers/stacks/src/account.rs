//! The database accounts that the wizards create. Their passwords are random, and are stored only as cluster secrets.

use crm_api::proto::SecretUpdate;
use crm_api::task::Task;
use crm_api::task::database::{Account, DatabaseTask};
use crm_client::dialog::Dialog;
use crm_client::failure::{Failure, Outcome};
use crm_client::resources::places::Places;
use crm_client::{Action, ValueSet};
use crm_core::cib::Element;
use crm_language::configuration::Configuration;
use crm_language::message::Message;
use crm_lrm::secrets::REFERENCE;
use ring::rand::{SecureRandom as _, SystemRandom};

use crate::machine::program::{feed, installed};
use crate::{dispatch, switchover, wait};

/// The account with which the agent monitors a single server.
pub const MONITOR: &str = "crm_monitor";
const DEFAULT_SOCKET: &str = "/var/run/mysqld/mysqld.sock";
const PARAMETERS: &str = "instance_attributes";

/// An account with a new password of 32 characters, which is the limit for replication.
pub fn generate(user: &str) -> Result<Account, String> {
    let mut bytes = [0; 16];
    SystemRandom::new().fill(&mut bytes).map_err(|_| "the system has no random numbers")?;

    // The beginning satisfies the usual password policies.
    let digits = format!("{:032x}", u128::from_ne_bytes(bytes));
    Ok(Account { user: user.into(), password: format!("Xx9-{digits:.28}") })
}

/// Stores the password of an account on all nodes.
pub fn store(
    dialog: &mut dyn Dialog,
    resource: &str,
    parameter: &str,
    account: &Account,
) -> Outcome {
    let update = SecretUpdate {
        resource: resource.into(),
        parameter: parameter.into(),
        value: Some(account.password.clone()),
    };
    Ok(dialog.access().update_secret(&update)?)
}

/// Runs a program that reads SQL. `{user}` and `{password}` in the statements stand for the account.
pub fn run_sql(
    program: &str,
    arguments: &[&str],
    statements: &str,
    account: &Account,
) -> Result<(), String> {
    let Account { user, password } = account;
    let is_plain = |text: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    if password.is_empty() || !is_plain(user) || !is_plain(password) {
        return Err("the account's name or password has special characters".into());
    }

    let statements = statements.replace("{user}", user).replace("{password}", password);
    // Both the server and the client quote a statement that has failed.
    feed(program, arguments, &statements).map(drop).map_err(|error| error.replace(password, "***"))
}

/// On a node: creates the monitor's account. root logs in as it would from a shell.
pub fn create_for_monitor(socket: &str, account: &Account) -> Result<(), String> {
    // The account belongs to this cluster, and not to a replica elsewhere.
    const STATEMENTS: &str = "SET sql_log_bin=0;
        DROP USER IF EXISTS {user}@localhost;
        CREATE USER {user}@localhost IDENTIFIED BY '{password}';
        GRANT PROCESS ON *.* TO {user}@localhost;";
    const LOGIN_FILE: &str = "/root/.my.cnf";

    let login = format!("--defaults-extra-file={LOGIN_FILE}");
    let mut arguments = vec!["--user=root", "--protocol=socket", "--socket", socket];
    if std::path::Path::new(LOGIN_FILE).exists() {
        arguments.insert(0, &login);
    }
    run_sql(installed(["mariadb", "mysql"])?, &arguments, STATEMENTS, account)
}

/// Gives the monitor of a new server its account, once that server runs. The server is not restarted.
///
/// A server that refuses root works without the account, so that is only a warning.
pub fn provide_for_monitor(dialog: &mut dyn Dialog, server: &str) -> Outcome {
    let node_of = |cib: &Element| Places::of(cib).running(server).into_iter().next();
    wait::until(dialog, server, |assessment| {
        let reason = || wait::lack_of_protection(assessment, &[server.into()]);
        node_of(&assessment.cib).is_none().then(reason).flatten()
    })?;

    let cib = dialog.access().cib()?;
    let node = node_of(&cib).ok_or_else(|| format!("{server} has stopped; see 'crm status'"))?.node;
    let configuration = Configuration::new(&cib);
    let socket = configuration.value(server, PARAMETERS, "socket").unwrap_or(DEFAULT_SOCKET);

    let account = generate(MONITOR)?;
    let task = DatabaseTask::CreateMonitorAccount(socket.into(), account.clone());
    match dispatch::run_on::<()>(dialog, &node, Task::Database(task)) {
        Ok(()) => {}
        Err(Failure::Message(error)) => {
            let text = format!("the monitor has no account, so it checks less: {}", error.text);
            dialog.say(&Message::warning(text).help("'crm status' shows how to add one"));
            return Ok(());
        }
        Err(failure) => return Err(failure),
    }

    store(dialog, server, "test_passwd", &account)?;

    // A refused password is not tried again at once, so the user has to be right first.
    for (name, value) in [("test_user", MONITOR), ("test_passwd", REFERENCE)] {
        let action = Action::SetValue {
            resource: server.into(),
            set: ValueSet::Parameters,
            name: name.into(),
            value: Some(value.into()),
        };
        switchover::apply(dialog, &action)?;
        dialog.wait_idle()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_does_not_show_the_password() {
        let account = generate(MONITOR).unwrap();
        assert_eq!(account.password.len(), 32);
        assert_ne!(account, generate(MONITOR).unwrap());

        let error = run_sql("sh", &[], "echo {user}:{password} >&2; exit 1", &account).unwrap_err();
        assert!(error.ends_with("crm_monitor:***"), "{error}");
    }
}
