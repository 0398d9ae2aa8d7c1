//! The condition `version`.

use serde::{Deserialize, Serialize};

use crate::base::hint::Hint;
use crate::base::sort::StableSort;
use crate::cluster::model::Model;
use crate::cluster::version::Version;
use crate::op::Observations;
use crate::step::StepContext;
use crate::step::checks::service::refuse_missing_unit;
use crate::step::condition::{Condition, ConditionKind, HostParameter, Unmet, Verdict, refuse, refuse_without_hint};

/// Checks the etcd version that is installed on a host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct VersionIs {
    /// The host; default: the step's.
    #[schemars(extend("x-host" = true))]
    pub of: Option<String>,
    /// The version is at least the cluster version, and matches that of a started voter.
    pub may_join: bool,
    /// For `may_join`: the hosts of the voters at the time of the join. Default: all that are voters now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub voters: Option<Vec<String>>,
    /// For `may_join`: earlier steps start these voters, so their binaries decide. Every version that can join passes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub recovering: bool,
    /// The minimum version, such as `3.5.0`.
    pub at_least: Option<String>,
    /// The version must be lower than this.
    pub below: Option<String>,
}

pub const KIND: ConditionKind =
    ConditionKind::new::<VersionIs>("version").overridable().defaults_to_step_host(HostParameter::One("of"));

impl VersionIs {
    fn host<'a>(&'a self, context: &'a StepContext<'_>) -> &'a str {
        self.of.as_deref().unwrap_or_else(|| context.host_name())
    }

    fn bounds(&self, version: Version) -> Result<(), String> {
        let parsed = |text: &Option<String>| text.as_deref().map(str::parse::<Version>).transpose();
        let at_least = parsed(&self.at_least).map_err(|error| error.to_string())?;
        let below = parsed(&self.below).map_err(|error| error.to_string())?;
        if at_least.is_some_and(|least| version < least) || below.is_some_and(|below| version >= below) {
            return Err(format!("etcd {version}"));
        }
        Ok(())
    }

    /// The voter with the lowest version comes first. It determines the cluster version.
    fn list_voters(&self, observations: &Observations) -> Result<Vec<Voter>, Unmet> {
        let mut voters = Vec::new();
        if self.recovering {
            for host in self.voters.iter().flatten() {
                // A voter that cannot be inspected does not start, so it cannot raise the cluster version.
                if let Some(version) = observations.service(host).ok().and_then(|service| service.software.version) {
                    voters.push(Voter { name: host.clone(), version });
                }
            }
        } else {
            voters = self.list_running_voters(&observations.cluster()?.model());
        }

        voters.stable_sort_by_key(|voter| voter.version);
        Ok(voters)
    }

    fn list_running_voters(&self, model: &Model) -> Vec<Voter> {
        let mut voters = Vec::new();
        for member in model.voters().filter(|member| member.up && self.stays(member.host.as_ref())) {
            if let Some(version) = member.version {
                voters.push(Voter { name: member.host.clone().unwrap_or_else(|| member.name.clone()), version });
            }
        }
        voters
    }

    /// Whether the voter on this host is still there at the time of the join. Its removal can raise the cluster version.
    fn stays(&self, host: Option<&String>) -> bool {
        self.voters.as_ref().zip(host).is_none_or(|(voters, host)| voters.contains(host))
    }

    fn check_join(&self, host: &str, version: Version, voters: &[Voter]) -> Verdict {
        let Some(Voter { name, version: lowest }) = voters.first() else {
            return Err(Unmet::Unknown("no voter reports its version".to_owned()));
        };
        if voters.iter().any(|voter| voter.version == version) {
            return Ok(format!("etcd {version}"));
        }

        let cluster_version = format!("{}.{}", lowest.major, lowest.minor);
        let is_next_series = version.series() == (lowest.major, lowest.minor.saturating_add(1));
        let has_known_series = voters.iter().any(|voter| voter.version.series() == version.series());

        let reason = if version.series() < lowest.series() {
            let is = if self.recovering { "will be" } else { "is" };
            format!("which cannot join: {name} has {lowest}, so the cluster version {is} {cluster_version}")
        } else if self.recovering && (has_known_series || is_next_series) {
            // Mixed versions must not prolong an outage.
            return Ok(format!("etcd {version}"));
        } else if has_known_series {
            format!("but {name} has {lowest}, and no voter has that release")
        } else if is_next_series {
            format!(
                "but {name} has {lowest}. It could join, but that begins an upgrade without the checks of `upgrade`"
            )
        } else {
            format!("which is more than one minor version ahead of the cluster version {cluster_version}")
        };
        refuse(
            format!("{host} has etcd {version}, {reason}"),
            Hint::repair(format!("install etcd {lowest} on {host}, then try again")),
        )
    }
}

/// Whether `add-member` would accept this version on `host` now.
pub fn check_may_join(host: &str, version: Version, model: &Model) -> Verdict {
    let condition = VersionIs { may_join: true, ..VersionIs::default() };
    let mut voters = condition.list_running_voters(model);
    voters.stable_sort_by_key(|voter| voter.version);
    condition.check_join(host, version, &voters)
}

/// A voter at the time of a join.
struct Voter {
    name: String,
    version: Version,
}

impl Condition for VersionIs {
    fn describe(&self, context: &StepContext<'_>) -> String {
        let mut parts = Vec::new();
        if self.may_join {
            parts.push("that may join".to_owned());
        }
        parts.extend(self.at_least.iter().map(|version| format!("not below {version}")));
        parts.extend(self.below.iter().map(|version| format!("below {version}")));
        format!("{} has an etcd {}", self.host(context), parts.join(", "))
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let service = observations.service(self.host(context));
        let voters = self.may_join.then(|| self.list_voters(observations));

        let service = service?;
        let Some(version) = service.software.version else {
            let host = self.host(context);
            if let Some(reason) = service.masked_unit_error() {
                return refuse_without_hint(format!("{host}: {reason}"));
            }
            if !service.unit.exists {
                return refuse_missing_unit(context, host, &service.config);
            }
            if let Some(container) = &service.config.container {
                return refuse(
                    format!("the tag of the image {} on {host} is not a full etcd version", container.image),
                    Hint::repair("use a tag such as v3.5.21, or check the version yourself and add --accept version"),
                );
            }
            if let Some(program) = service.wrapper() {
                return refuse_without_hint(format!(
                    "the unit on {host} starts {program}, which does not report its version"
                ));
            }
            return refuse(format!("no etcd was found on {host}"), Hint::repair("install etcd there first"));
        };

        if let Err(saw) = self.bounds(version) {
            return refuse_without_hint(saw);
        }
        if let Some(voters) = voters {
            return self.check_join(self.host(context), version, &voters?);
        }
        Ok(format!("etcd {version}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::{ServiceState, SoftwareState, UnitState};
    use crate::op::{HostResponse, Observation};
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::membership::tests::{cluster_observations, three_voters, with_context};

    /// The message about a joining member with this etcd among voters with these.
    fn judged(joiner: Option<&str>, voters: [&str; 3]) -> Verdict {
        let mut members = three_voters();
        for (member, version) in members.iter_mut().zip(voters) {
            member.version = Some(version.parse().unwrap());
        }
        let service = ServiceState {
            unit: UnitState { exists: true, ..UnitState::default() },
            software: SoftwareState {
                version: joiner.map(|version| version.parse().unwrap()),
                ..SoftwareState::default()
            },
            ..ServiceState::default()
        };
        let mut responses = cluster_observations(members);
        responses.insert(0, Observation::Host(HostResponse::Service(Box::new(service))));
        let condition = VersionIs { of: Some("etcd-4".to_owned()), may_join: true, ..VersionIs::default() };
        let mut message = None;
        with_context(|context| message = Some(condition.evaluate_with(context, &responses)));
        message.unwrap()
    }

    #[test]
    fn a_recovery_accepts_every_version_that_can_join() {
        let condition = VersionIs { may_join: true, recovering: true, ..VersionIs::default() };
        let voters = [Voter { name: "etcd-1".to_owned(), version: Version::new(3, 5, 16) }];
        for (version, may_join) in
            [("3.4.23", false), ("3.5.0", true), ("3.5.35", true), ("3.6.16", true), ("3.7.3", false)]
        {
            let verdict = condition.check_join("etcd-2", version.parse().unwrap(), &voters);
            assert_eq!(verdict.is_ok(), may_join, "{version}: {verdict:?}");
        }
    }

    #[test]
    fn a_joining_member_needs_the_version_of_a_voter() {
        let same = ["3.5.16"; 3];
        assert_eq!(judged(Some("3.5.16"), same), Ok("etcd 3.5.16".to_owned()));
        for other in ["3.4.23", "3.5.15", "3.5.30", "3.6.16"] {
            let message = judged(Some(other), same);
            assert!(
                matches!(&message, Err(Unmet::Failed { detail, hint: Some(hint) })
                    if detail.contains(other) && hint.to_string().contains("install etcd 3.5.16 on etcd-4")),
                "{other}: {message:?}"
            );
        }
        // In the middle of an upgrade the cluster's version is the lowest one's: who has a newer etcd may join as well.
        let mixed = ["3.5.16", "3.6.16", "3.5.16"];
        for either in ["3.5.16", "3.6.16"] {
            assert!(judged(Some(either), mixed).is_ok(), "{either}");
        }
        assert!(matches!(judged(Some("3.7.3"), mixed), Err(Unmet::Failed { .. })));
        let message = judged(None, same);
        // A script may start the right one.
        let script = ServiceState {
            unit: UnitState { exec_start: vec!["/opt/etcd/run.sh".to_owned()], ..UnitState::default() },
            ..ServiceState::default()
        };
        assert_eq!(script.wrapper(), Some("/opt/etcd/run.sh"));
        assert!(
            matches!(&message, Err(Unmet::Failed { detail, hint: Some(hint) }) if detail.contains("no etcd was found on etcd-4") && hint.to_string().contains("install etcd")),
            "{message:?}"
        );
    }
}
