//! The action `authorities.trust`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::authorities_inspect::Bundle;
use crate::base::hash::sha256_hex;
use crate::cluster::certificate::Certificate;
use crate::op::host::FileState;
use crate::op::{self, Call, Observations};
use crate::step::effects::SettingsEffect;
use crate::step::{Action, ActionKind, Brief, Effects, Output, Probe, SUMMARY_KEY, StepContext, not_yet, observation};

/// Writes etcd's trusted CA files. They take effect at the next start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AuthoritiesTrust {
    /// The `changes` output of `authorities.inspect`.
    pub files: Vec<Bundle>,
}

pub const KIND: ActionKind =
    ActionKind::on_hosts::<AuthoritiesTrust>("authorities.trust").with_outputs(&[Output::SUMMARY]);

impl AuthoritiesTrust {
    /// The first file that has other content, and its present state.
    fn next_file<'s>(
        &'s self,
        context: &StepContext<'_>,
        observations: &Observations,
    ) -> Result<Option<(&'s Bundle, FileState)>, String> {
        let present: Vec<_> =
            self.files.iter().map(|bundle| (bundle, observations.stat(context.host_name(), &bundle.path))).collect();
        for (bundle, there) in present {
            let there = there?;
            let wanted = sha256_hex(bundle.content.as_bytes());
            if there.sha256.as_ref() != Some(&wanted) {
                let was = there.sha256.clone().map_or(FileState::Absent, FileState::File);
                return Ok(Some((bundle, was)));
            }
        }
        Ok(None)
    }
}

impl Action for AuthoritiesTrust {
    fn effects(&self) -> Effects {
        SettingsEffect::WritesTlsFiles { has_key: false }.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("change the trusted CAs")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        let each = self.files.iter().map(|bundle| {
            let names: Vec<String> =
                Certificate::all_from_pem(&bundle.content).into_iter().map(|one| one.subject).collect();
            format!("{} holds {}", bundle.path, names.join(" and "))
        });
        format!("trusted CAs: {}", each.collect::<Vec<_>>().join("; "))
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        match self.next_file(context, observations)? {
            Some((bundle, _)) => not_yet(format!("{} has other content", bundle.path)),
            None => Ok(json!({ SUMMARY_KEY: "takes effect at the next start" })),
        }
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let (bundle, was) = self.next_file(context, observations).ok()??;
        let op = op::WriteFile {
            path: bundle.path.clone(),
            content: bundle.content.clone(),
            mode: None,
            owner: None,
            expected: Some(was),
        };
        Some(observation::host_call(context, op))
    }
}
