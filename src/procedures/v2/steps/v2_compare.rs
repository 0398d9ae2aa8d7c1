//! The action `v2.compare`.

use serde::{Deserialize, Serialize};

use super::briefing;
use super::other_members::OtherMembers;
use crate::base::hint::{Hint, etcdops};
use crate::base::sort::StableSort;
use crate::cluster::observed::{Observed, Role, Symptom};
use crate::op::v2::{V2Api, V2Content, V2Mark, V2Op, V2Report, V2Task};
use crate::op::{self, CallError, Fault, Observations, Query, check_connections_hint};
use crate::procedures::v2::steps::gate::{enable_api_hint, query_content};
use crate::step::briefing::Briefing;
use crate::step::membership::is_healthy_voter;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Lists the v2 keys, users and roles, and compares the keys with v3. Read-only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct V2Compare {
    /// The host of the member to read (default: a follower that serves the v2 API).
    #[serde(default)]
    #[schemars(extend("x-host" = true))]
    pub host: Option<String>,
    /// Select only the keys with this prefix.
    #[serde(default)]
    pub prefix: Option<String>,
    /// Plan `v2.drop` instead of `v2.copy`.
    #[serde(default)]
    pub drop: bool,
    /// Warn about conflicts instead of refusing them.
    #[serde(default)]
    pub partial: bool,
}

pub const KIND: ActionKind = ActionKind::fact::<V2Compare>("v2.compare");

#[derive(Debug, Serialize, schemars::JsonSchema)]
pub struct Comparison {
    /// The host of the member that was read.
    host: Option<String>,
    /// The state of the v2 store, for `v2.copy` and `v2.drop`.
    mark: V2Mark,
    /// There is something to copy or delete.
    changes: bool,
    /// The number of keys to copy, such as `3 keys`.
    keys: String,
    /// The space that the copies need in the database.
    bytes: u64,
    /// A summary for the operator.
    says: String,
    #[serde(flatten)]
    briefing: Briefing,
}

/// The approximate bytes that the database stores for each key, besides its name and value.
const KEY_OVERHEAD: u64 = 64;

const OTHER_HOST_HINT: &str = "to read another member, add: --host HOST";
const LOGIN_HINT: &str = "log in as a v2 user with the root role, by adding: --user root\n\
    if v3 authentication is enabled too, the user needs the same password in both APIs";

fn refuse(reason: impl Into<String>, hint: impl Into<Hint>) -> NotDone {
    NotDone::Refused { reason: reason.into(), hint: hint.into() }
}

pub(super) fn explain_error(error: &CallError) -> NotDone {
    let hint = if error.fault == Fault::Auth && error.symptom != Some(Symptom::SshDenied) {
        Hint::text(LOGIN_HINT)
    } else {
        error.remedy().unwrap_or_else(check_connections_hint).line(OTHER_HOST_HINT)
    };
    refuse(format!("failed to {error}"), hint)
}

impl V2Compare {
    /// The member to read, or `None` if the cluster has neither the v2 API nor v2 data.
    fn choose_source(&self, observed: &Observed, observations: &Observations) -> Result<Option<V2Op>, NotDone> {
        let mut members: Vec<_> = observed.members.iter().filter(|state| is_healthy_voter(state)).collect();
        members.retain(|state| state.host.is_some() && (self.host.is_none() || state.host == self.host));
        members.stable_sort_by_key(|state| (state.role == Some(Role::Leader), &state.host));
        if members.is_empty() {
            let place = self.host.as_deref().unwrap_or("any host of the inventory");
            return Err(refuse(
                format!("no healthy voter runs on {place}"),
                Hint::when("check the cluster", etcdops("health")),
            ));
        }

        let apis: Vec<_> = members.iter().map(|state| observations.v2_api(&state.endpoint)).collect();
        if let Some((state, _)) = members.iter().zip(&apis).find(|(_, api)| api.is_ok_and(V2Api::is_enabled)) {
            return Ok(Some(V2Op {
                host: state.host.clone().unwrap_or_default(),
                endpoint: state.endpoint.clone(),
                prefix: self.prefix.clone().unwrap_or_default(),
                task: V2Task::Compare,
            }));
        }

        apis.into_iter().try_for_each(|api| api.map(drop).map_err(explain_error))?;
        let content = query_content(observed, observations)?;
        if let Some(error) = content.and_then(|content| content.disk_error.as_ref()) {
            return Err(explain_error(error));
        }
        match content.and_then(V2Content::describe) {
            Some(found) => Err(refuse(format!("the v2 API is disabled\nThe cluster {found}."), enable_api_hint())),
            None => Ok(None),
        }
    }

    fn check_report(&self, report: &V2Report) -> Result<(), NotDone> {
        if self.drop && report.content.api == V2Api::Denied {
            return Err(refuse("the v2 API denies access to users and roles", LOGIN_HINT));
        }
        if let Some(prefix) = &self.prefix
            && report.by_top_level.is_empty()
        {
            let found = report.content.describe().unwrap_or_else(|| "has no v2 data".to_owned());
            let reason = format!("no v2 key starts with {prefix}\nThe cluster {found}.");
            return Err(refuse(reason, Hint::when("list the content", etcdops("migrate-v2").arg("--plan"))));
        }
        if report.conflicts.count > 0 && !self.drop && !self.partial {
            return Err(refuse(
                format!("v3 has a conflicting value for {}\nExisting v3 keys are never overwritten.", report.conflicts),
                "to keep the v3 values and copy the other keys, add: --partial\n\
                 to use a v2 value instead, first delete its v3 key: etcdctl del KEY",
            ));
        }
        Ok(())
    }
}

impl Fact for V2Compare {
    type Output = Comparison;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "compare the v2 keys with v3".to_owned()
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<Comparison, NotDone> {
        if self.drop && (self.prefix.is_some() || self.partial) {
            let reason = "--drop deletes all v2 data, and cannot be combined with --prefix or --partial";
            return Err(refuse(
                reason,
                Hint::when("see what it deletes", etcdops("migrate-v2").args(["--drop", "--plan"])),
            ));
        }

        let observed = observations.cluster()?;
        let source = self.choose_source(observed, observations)?;
        // etcd 3.6 crashes when it applies a v2 request.
        let newest = observed.members.iter().filter_map(|state| state.version).max();
        if let Some(version) = newest
            && self.drop
            && source.is_some()
            && !version.has_v2_api()
        {
            let reason = format!("a member already runs etcd {version}, which cannot apply v2 requests");
            return Err(refuse(
                reason,
                Hint::when("return it to 3.5 first", etcdops("downgrade").args(["--to", "3.5"])),
            ));
        }

        let host = source.as_ref().map(|op| op.host.clone());
        let report = match source {
            Some(op) => observations.read(&Query::V2Report(Box::new(op))).map_err(explain_error)?,
            None => &V2Report::default(),
        };
        // An offline backup keeps a damaged data directory without verifying it, and such a backup is no way back.
        if let Some(host) = &host
            && let Some(damage) = observations.query_host(host, op::ReadDataDir).map_err(explain_error)?.damage.first()
        {
            return Err(refuse(format!("the data directory of {host} is damaged: {damage}"), OTHER_HOST_HINT));
        }
        self.check_report(report)?;

        let others = match &host {
            Some(host) if self.drop => OtherMembers::compare(observed, observations, host, &report.content)?,
            _ => OtherMembers::default(),
        };

        let extra = others.describe();
        let listing = briefing::list_content(report, extra.as_deref());
        let has_data = !listing.is_empty();
        let mut warnings = briefing::list_warnings(report, self.drop);
        if let Some(host) = &host {
            warnings.extend(others.list_warnings(host));
        }
        let next_steps = match host.as_ref().filter(|_| has_data) {
            Some(host) if self.drop => briefing::list_steps_after_drop(host, context),
            Some(_) => briefing::list_steps_after_copy(report),
            None => Vec::new(),
        };

        let changes = if self.drop { has_data } else { report.missing.count > 0 };
        let mut plan_text = Briefing { diff: listing, warnings, next_steps, ..Briefing::default() };
        if changes && self.drop {
            plan_text.data_loss = briefing::describe_loss(report, extra.as_deref());
            plan_text.result = "Deleted the v2 data".to_owned();
        } else if changes {
            plan_text.result = "Copied the v2 keys to v3".to_owned();
        }

        Ok(Comparison {
            host,
            mark: report.mark.clone(),
            changes,
            keys: briefing::format_keys(report.missing.count),
            bytes: if self.drop { 0 } else { report.missing_bytes + report.missing.count * KEY_OVERHEAD },
            says: if has_data { briefing::describe_copies(report) } else { "The cluster has no v2 data.".to_owned() },
            briefing: plan_text,
        })
    }
}
