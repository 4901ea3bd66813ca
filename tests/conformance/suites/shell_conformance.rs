//! The shell on the recorded cases of crmsh, each run in a process of its own.

use std::sync::Arc;

use crm_tests::harness::Test;
use crm_tests::recorded::{self, Recorded};
use crm_tests::shell_suite::{ShellCase, ShellSuite, differences};
use crm_tests::skip::{self, Skip};

use crate::CRM;

/// The tests of this suite.
pub fn tests() -> Vec<Test> {
    recorded::tests("all", cases, include_str!("../shell.known"))
}

fn cases() -> Result<Vec<Recorded>, Skip> {
    let suite = Arc::new(ShellSuite::find()?);
    // The cases were recorded with these agents installed.
    skip::files(&["/usr/lib/ocf/resource.d/heartbeat/IPaddr2"])?;
    let shell = [CRM.to_owned()];
    let recorded = |case: &ShellCase| {
        let (suite, case, shell) = (Arc::clone(&suite), case.clone(), shell.clone());
        let name = case.name.clone();
        let judge = move || differences(&suite, &case, &shell).unwrap_or_else(|error| vec![error]);
        Recorded { name, differences: Box::new(judge) }
    };
    Ok(suite.cases.iter().map(recorded).collect())
}
