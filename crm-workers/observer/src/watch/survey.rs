//! Caches the problems that can only be found by querying the members, such as a unit that is also enabled in systemd.
//!
//! The queries cost more than a whole run of the watch, so the daemon passes the answers from one run to the next.
//!
//! A *survey* is one round of these queries, and a *finding* is a problem that it has found. The *watch* (see
//! [`super`]) reads the [`Survey`] from the daemon's cache, raises alarms for its findings, and renews it when the
//! cluster is quiet.

use crm_client::access::Access;
use crm_client::problems::{self, Assessment, Code, Problem};
use crm_core::scalar::step::Step;
use serde::{Deserialize, Serialize};

/// The interval between surveys.
const PERIOD_S: i64 = 600;
/// The interval while there is a finding, so that its repair is noticed soon, and after a failed attempt.
const SHORT_PERIOD_S: i64 = 60;

/// The result of the last survey.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Survey {
    /// In seconds of the epoch.
    asked_at: Option<i64>,
    /// None until all members have answered.
    findings: Option<Vec<Finding>>,
    /// The last attempt had no result.
    #[serde(default)]
    has_failed: bool,
}

/// A [`Problem`] in a form that can be stored and read back.
#[derive(Debug, Serialize, Deserialize)]
struct Finding {
    code: String,
    /// Empty for a problem of the whole cluster.
    subject: String,
    text: String,
    /// The steps in one line, which is all that release 0.5 stores and reads.
    help: String,
    #[serde(default)]
    steps: Vec<Step>,
    #[serde(default)]
    nodes: Vec<String>,
}

impl Finding {
    fn from_problem(problem: Problem) -> Finding {
        Finding {
            code: problem.code.as_str().into(),
            help: problem.help(),
            subject: problem.subject.unwrap_or_default(),
            text: problem.text,
            steps: problem.steps,
            nodes: problem.nodes,
        }
    }

    /// None if this release does not know the code.
    fn to_problem(&self) -> Option<Problem> {
        let code = Code::ALL.iter().find(|code| code.as_str() == self.code)?;
        let steps =
            if self.steps.is_empty() { vec![Step::remark(&self.help)] } else { self.steps.clone() };
        Some(Problem::new(*code, &self.subject, &self.text, steps).with_nodes(&self.nodes))
    }
}

impl Survey {
    /// The problems that the last complete survey has found. None if there has not been one.
    pub fn problems(&self) -> Option<Vec<Problem>> {
        let findings = self.findings.as_ref()?;
        Some(findings.iter().filter_map(Finding::to_problem).collect())
    }

    /// Asks again if that is due. The old findings remain if a member does not answer.
    pub fn renew(&mut self, assessment: &Assessment, access: &mut dyn Access, now: i64) {
        let has_findings = self.findings.as_ref().is_some_and(|findings| !findings.is_empty());
        let period = if has_findings || self.has_failed { SHORT_PERIOD_S } else { PERIOD_S };
        // A time in the future, as after the clock was set back, does not count as fresh.
        let is_fresh =
            self.asked_at.is_some_and(|asked_at| (0..period).contains(&(now - asked_at)));
        if is_fresh {
            return;
        }

        self.asked_at = Some(now);
        let answer = problems::survey_members(assessment, access);
        self.has_failed = answer.is_none();
        if let Some(problems) = answer {
            self.findings = Some(problems.into_iter().map(Finding::from_problem).collect());
        }
    }
}
