//! The condition `member`.

use serde::{Deserialize, Serialize};

use crate::base::hint::{Hint, etcdops};
use crate::base::size::format_bytes;
use crate::cluster::model::Model;
use crate::cluster::observed::{MemberHealth, MemberState, Observed, Role};
use crate::cluster::upgrade::WantedVersion;
use crate::op::Observations;
use crate::step::condition::progress::WaitContext;
use crate::step::condition::{Condition, ConditionKind, Unmet, Verdict, WaitProgress, enabled_labels, refuse};
use crate::step::{Deferred, StepContext, observation};

/// Checks the state of one member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MemberIs {
    /// Host, name or hex ID.
    pub is: Deferred<String>,
    /// The member's host, if `is` does not identify it. etcd must keep running there during a wait, and disk growth
    /// counts as progress.
    #[serde(default)]
    #[schemars(extend("x-host" = true))]
    pub on: Option<String>,
    /// The member is healthy.
    #[serde(default)]
    pub healthy: bool,
    /// The member has started at least once.
    #[serde(default)]
    pub started: bool,
    /// The member is a voter.
    #[serde(default)]
    pub voter: bool,
    /// In three consecutive checks, the member's applied index reached the leader's previous index.
    #[serde(default)]
    pub caught_up: bool,
    /// The member runs this release, such as `3.6.16`, or any patch release of `3.6`.
    #[serde(default)]
    pub version: Option<String>,
    /// The member is not in the member list.
    #[serde(default)]
    pub gone: bool,
}

pub const KIND: ConditionKind = ConditionKind::new::<MemberIs>("member");

impl MemberIs {
    /// The host on which etcd must run, if it is known without a query.
    fn host<'a>(&'a self, context: &'a StepContext<'_>) -> Option<&'a str> {
        let explicit = self.on.as_deref().and_then(|on| context.cluster.host(on));
        let named = explicit.or_else(|| context.cluster.host(self.is.known_text())).or(context.host);
        named.filter(|_| self.started || self.caught_up).map(|host| host.name.as_str())
    }
}

impl Condition for MemberIs {
    fn describe(&self, context: &StepContext<'_>) -> String {
        let mut parts = enabled_labels(&[
            (self.gone, "is no longer a member"),
            (self.started, "has started"),
            (self.healthy, "is healthy"),
            (self.voter, "is a voter"),
            (self.caught_up, "has caught up with the leader"),
        ]);
        let version = self.version.as_ref().map(|version| format!("runs etcd {version}"));
        parts.extend(version.as_deref());
        if parts.is_empty() {
            parts.push("is a member");
        }
        let host = self.on.as_deref().or_else(|| context.host.map(|host| host.name.as_str()));
        let who = match (self.is.known(), host) {
            (Some(word), _) => word.clone(),
            (None, Some(host)) => format!("the new member on {host}"),
            (None, None) => self.is.describe_as("member"),
        };
        format!("{who} {}", parts.join(" and "))
    }

    fn evaluate(
        &self,
        _context: &StepContext<'_>,
        observations: &Observations,
        earlier: Option<&Observations>,
    ) -> Verdict {
        let observed = observations.cluster()?;
        if !observed.member_list_known {
            return Err(Unmet::Unknown("no member returned the member list".to_owned()));
        }

        let found =
            observation::find_member(observed, self.is.known_text()).map_err(|ambiguous| ambiguous.to_string())?;
        let Some(found) = found else {
            let saw = format!("{} is not in the member list", self.is.known_text());
            return if self.gone { Ok(saw) } else { refuse(saw, etcdops("members")) };
        };

        // A new member is looked up by its ID, but people know its host.
        let who = found.host.as_deref().unwrap_or(self.is.known_text());
        if self.gone {
            return refuse(format!("{who} is still a member"), etcdops("members"));
        }

        let leader_before = earlier.and_then(|earlier| leader_index(earlier.cluster().ok()?));
        match self.unmet_requirement(who, found, leader_before) {
            Some(saw) => refuse(saw, Hint::text("check it with ") + etcdops("health") + ", then try again"),
            None => Ok(format!("{who} {}", describe(found))),
        }
    }

    fn awaited_hosts(&self, context: &StepContext<'_>, model: &Model) -> Vec<String> {
        let planned = model.find_preferring_host(self.is.known_text()).ok().flatten();
        let host = planned.map_or_else(|| self.host(context), |member| member.host.as_deref());
        host.filter(|_| self.started || self.healthy || self.caught_up).map(str::to_owned).into_iter().collect()
    }

    fn required_polls(&self) -> u32 {
        if self.caught_up { 3 } else { 1 }
    }

    fn progress(
        &self,
        context: &StepContext<'_>,
        latest: &Observations,
        periodic: &Observations,
    ) -> Option<WaitProgress> {
        if !self.started && !self.caught_up {
            return None;
        }
        let observed = latest.cluster().ok();
        let found = observed.and_then(|observed| observation::find_member(observed, self.is.known_text()).ok()?);
        let elsewhere =
            found.and_then(|found| found.host.as_deref()).is_some_and(|host| self.host(context) != Some(host));
        let entries = found.and_then(|found| found.raft_applied_index.or(found.raft_index));
        let numbers = [entries, found.and_then(|found| found.db_size)];
        let unit = self.host(context).and_then(|host| periodic.service(host).ok());
        let Some(host) = self.host(context).filter(|_| !elsewhere) else {
            return Some(WaitProgress::from_counters(numbers));
        };
        Some(WaitProgress::for_member(WaitContext { context, latest, periodic }, host, numbers, unit))
    }
}

impl MemberIs {
    fn unmet_requirement(&self, who: &str, found: &MemberState, leader_before: Option<u64>) -> Option<String> {
        if self.started && !found.member.as_ref().is_some_and(crate::cluster::member::Member::has_started) {
            return Some(format!("{who} has not started"));
        }
        if self.voter && found.role == Some(Role::Learner) {
            return Some(format!("{who} is a learner"));
        }
        if let Some(wanted) = self.version.as_ref().and_then(|version| version.parse::<WantedVersion>().ok())
            && let Some(version) = found.version.filter(|version| !wanted.is_satisfied_by(*version))
        {
            return Some(format!("{who} runs etcd {version}"));
        }
        // A member that has to catch up was just started or busy, so it is no surprise that it does not respond.
        if self.healthy && self.caught_up && found.standing == MemberHealth::Unreachable {
            let cause = found.cause.as_ref().map(|cause| format!(": {}", cause.message));
            return Some(format!("{who} is not ready yet{}", cause.unwrap_or_default()));
        }
        if self.healthy && found.standing != MemberHealth::Healthy {
            return Some(format!("{who} {}", describe(found)));
        }

        if self.caught_up {
            let Some(goal) = leader_before else {
                return Some("the leader's index was just read".to_owned());
            };
            let applied = found.raft_applied_index.or(found.raft_index).unwrap_or(0);
            if applied < goal {
                let size = found.db_size.map(|size| format!(", its database has {}", format_bytes(size)));
                return Some(format!("{who} has applied {applied} of {goal} entries{}", size.unwrap_or_default()));
            }
        }
        None
    }
}

fn leader_index(observed: &Observed) -> Option<u64> {
    observed.by_id(observed.leader?)?.raft_index
}

fn describe(state: &MemberState) -> String {
    match (state.standing, &state.cause) {
        (MemberHealth::Healthy, _) => "is healthy".to_owned(),
        (MemberHealth::Unhealthy, Some(cause)) => format!("is unhealthy: {}", cause.message),
        (MemberHealth::Unreachable, Some(cause)) => format!("is unreachable: {}", cause.message),
        (MemberHealth::Unhealthy, None) => "is unhealthy".to_owned(),
        (MemberHealth::Unreachable, None) => "is unreachable".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cluster::observed::{Cause, CauseKind};

    #[test]
    fn a_member_that_is_awaited_is_not_called_unreachable() {
        let silent = MemberState {
            cause: Some(Cause::new(CauseKind::Timeout, "no response within 1 s")),
            ..MemberState::unreachable("http://etcd-4:2379")
        };
        let describe_unmet = |caught_up: bool| {
            let condition = json!({"is": "etcd-4", "healthy": true, "caught_up": caught_up});
            serde_json::from_value::<MemberIs>(condition).unwrap().unmet_requirement("etcd-4", &silent, None).unwrap()
        };

        assert_eq!(describe_unmet(true), "etcd-4 is not ready yet: no response within 1 s");
        assert_eq!(describe_unmet(false), "etcd-4 is unreachable: no response within 1 s");
    }
}
