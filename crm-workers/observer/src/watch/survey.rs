//! The findings that the members have to be asked for, such as a unit that is also enabled. Asking costs more than a whole
//! watch, so the daemon hands the answers from one run to the next.

use crm_client::access::Access;
use crm_client::problems::{self, Assessment, Code, Problem};
use serde::{Deserialize, Serialize};

const PERIOD_S: i64 = 600;
/// While there is a finding, so that its repair is noticed soon.
const SHORT_PERIOD_S: i64 = 60;

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Survey {
    asked_at: Option<i64>,
    /// None until all members have answered.
    findings: Option<Vec<Finding>>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Finding {
    code: String,
    subject: String,
    text: String,
    help: String,
}

impl Survey {
    pub fn problems(&self) -> Option<Vec<Problem>> {
        let problem = |Finding { code, subject, text, help }: &Finding| {
            let code = Code::ALL.iter().find(|known| known.as_str() == code)?;
            Some(Problem::new(*code, subject, text, help))
        };
        Some(self.findings.as_ref()?.iter().filter_map(problem).collect())
    }

    /// Asks again if that is due. The old findings remain if a member does not answer.
    pub fn renew(&mut self, assessment: &Assessment, access: &mut dyn Access, now: i64) {
        let is_clean = self.findings.as_ref().is_none_or(Vec::is_empty);
        let period = if is_clean { PERIOD_S } else { SHORT_PERIOD_S };
        if self.asked_at.is_some_and(|asked| (0..period).contains(&(now - asked))) {
            return;
        }

        self.asked_at = Some(now);
        if let Some(problems) = problems::survey_members(assessment, access) {
            let findings = problems.into_iter().map(|problem| Finding {
                code: problem.code.as_str().into(),
                subject: problem.subject.unwrap_or_default(),
                text: problem.text,
                help: problem.help,
            });
            self.findings = Some(findings.collect());
        }
    }
}
