//! The condition `settings_valid`.

use serde::{Deserialize, Serialize};

use crate::base::hint::Hint;
use crate::host::settings::catalog;
use crate::host::settings::flag_check::FlagReport;
use crate::op::host::check_flags::EtcdBinary;
use crate::op::{self, Observations};
use crate::procedures::settings::change::{Change, Rejection};
use crate::procedures::settings::member::MemberChange;
use crate::procedures::settings::rules;
use crate::step::condition::{Condition, ConditionKind, Unmet, Verdict, refuse};
use crate::step::{StepContext, observation};

/// A rolling restart can change these settings safely, and the etcd version on each host accepts them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SettingsValid {
    /// The hosts of all members.
    #[schemars(extend("x-host" = true))]
    pub on: Vec<String>,
    /// The settings to set, as `NAME=VALUE`.
    #[serde(default)]
    pub set: Vec<String>,
    /// The names of the settings to remove.
    #[serde(default)]
    pub unset: Vec<String>,
}

pub const KIND: ConditionKind = ConditionKind::new::<SettingsValid>("settings_valid");

impl From<Rejection> for Unmet {
    fn from(rejection: Rejection) -> Self {
        Self::Failed { detail: rejection.reason, hint: rejection.hint }
    }
}

impl Condition for SettingsValid {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        "the new settings are valid on every member".to_owned()
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let change = Change::parse(&self.set, &self.unset)?;
        let reports = observations
            .query_hosts(&self.on, &op::CheckFlags { binary: EtcdBinary::InUse, flags: rules::flags(&change) });
        let members: Vec<_> =
            self.on.iter().map(|host| MemberChange::of(context, host, &change, observations)).collect();

        let rows = &observations.cluster()?.members;
        if let Some(row) = rows.iter().find(|row| row.member.is_some() && row.host.is_none()) {
            let saw = format!("the inventory has no host for the member {}", observation::describe_member(row));
            return refuse(saw, Hint::repair("add its host under `hosts:` in the inventory"));
        }

        let members = members.into_iter().collect::<Result<Vec<_>, _>>()?;
        for (member, (_, report)) in members.iter().zip(reports) {
            let report = report.ok().and_then(|report| FlagReport::parse(&report.stdout).ok());
            // A wrapper script can hide which binary it starts.
            let report = report.filter(|report| member.version().is_none_or(|version| version == report.version));
            rules::validate(member, report.as_ref())?;
        }

        let is_set = |name: &str| members.iter().any(|member| member.configured(name).is_some());
        let mut removed = change.0.iter().filter(|(_, value)| value.is_none());
        match removed.find(|(name, _)| catalog::find(name).is_none() && !is_set(name)) {
            Some((name, _)) => Err(rules::unknown_name(name).into()),
            None => Ok(change.names().join(", ")),
        }
    }
}
