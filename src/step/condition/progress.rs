//! Tracks whether a wait is making progress, and what blocks it.

use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::base::quote::quote;
use crate::base::size::format_bytes;
use crate::cluster::model::quorum_size;
use crate::cluster::observed::{MemberHealth, MemberState, Observed, Symptom};
use crate::host::service::{self, ServiceState};
use crate::op::{Observations, Query};
use crate::step::StepContext;
use crate::step::explain::{self, Explanation, HOST, Investigation, describe_exit};

/// How long a wait may last without any counter increasing.
const STALL_TIMEOUT: Span = Span::seconds(120);
/// The stall timeout while etcd runs but does not respond. It may be loading a large database, which no counter
/// reflects.
const LOADING_STALL_TIMEOUT: Span = Span::seconds(300);

/// The progress of a wait at one poll.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct WaitProgress {
    /// Values that increase with progress, such as applied entries and bytes. `None` means unavailable in this poll.
    pub counters: Vec<Option<u64>>,
    /// How long the counters may stand still. With `None`, only the step's timeout applies.
    pub stall_timeout: Option<Span>,
    /// What blocks progress, if known.
    pub obstacle: Option<Obstacle>,
    /// Extra detail to append to the reported state.
    pub message: Option<String>,
}

/// Why a member does not reach the expected state, and what to do first.
#[derive(Clone, Debug, PartialEq)]
pub struct Obstacle {
    pub text: String,
    pub hint: Hint,
    pub outlook: Outlook,
}

/// Whether waiting can help, from the most hopeful to the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outlook {
    /// No cause was found. The text has only the evidence.
    Unknown,
    /// The cause may end by itself.
    Transient,
    /// etcd runs, but the cause stays until someone repairs it.
    Stuck,
    /// etcd has exited. systemd may start it again.
    Exited,
    /// etcd has exited, and would exit again.
    CannotRun,
}

/// A voter with a known obstacle.
struct BlockedVoter {
    /// The wait needs this voter to be healthy.
    is_needed: bool,
    obstacle: Obstacle,
    data_size: Option<u64>,
}

/// The observations of a wait.
#[derive(Clone, Copy)]
pub(crate) struct WaitContext<'a> {
    pub(crate) context: &'a StepContext<'a>,
    /// The observations from the latest poll.
    pub(crate) latest: &'a Observations,
    /// The observations that are refreshed less often.
    pub(crate) periodic: &'a Observations,
}

impl WaitProgress {
    /// The progress of a member whose host cannot be inspected.
    pub(crate) fn from_counters(counters: [Option<u64>; 2]) -> Self {
        Self { counters: counters.to_vec(), ..Self::default() }
    }

    /// The progress of a member that is starting or catching up. `counters` holds its applied index and database size.
    pub(crate) fn for_member(
        watch: WaitContext<'_>,
        host: &str,
        counters: [Option<u64>; 2],
        unit: Option<&ServiceState>,
    ) -> Self {
        let responds = counters.iter().any(Option::is_some);
        let on_disk = unit.and_then(|unit| unit.storage.data_size);
        Self {
            counters: counters.into_iter().chain([on_disk]).collect(),
            stall_timeout: Some(match unit {
                Some(unit) if unit.is_active() && !responds => LOADING_STALL_TIMEOUT,
                _ => STALL_TIMEOUT,
            }),
            obstacle: unit.and_then(|unit| watch.find_obstacle(host, unit)),
            message: on_disk.filter(|_| !responds).map(|size| format!("{} in its data directory", format_bytes(size))),
        }
    }

    /// For a wait until the cluster has quorum, and the voters on the hosts that `is_needed` accepts are healthy. Other voters may be stopped
    /// on purpose, so only known causes count.
    pub(crate) fn for_cluster(watch: WaitContext<'_>, observed: &Observed, is_needed: &dyn Fn(&str) -> bool) -> Self {
        if let Some(obstacle) = invalid_certificates(observed) {
            return Self { obstacle: Some(obstacle), ..Self::default() };
        }

        let is_voter =
            |state: &&MemberState| state.member.as_ref().map_or(!observed.member_list_known, |member| !member.learner);
        let mut voters: usize = 0;
        let mut found = Vec::new();
        for state in observed.members.iter().filter(is_voter) {
            // A host that may be off would delay every poll.
            let is_on = state.standing == MemberHealth::Unhealthy
                || state.standing == MemberHealth::Unreachable && state.symptom().is_some();
            let unit = state
                .host
                .as_deref()
                .filter(|_| is_on)
                .and_then(|host| Some((host, watch.periodic.service(host).ok()?)));
            if !observed.member_list_known && unit.is_some_and(|(_, unit)| unit.changes.fenced) {
                continue;
            }

            voters += 1;
            let Some((host, unit)) = unit else { continue };
            let is_known = |obstacle: &Obstacle| !matches!(obstacle.outlook, Outlook::Unknown | Outlook::Exited);
            if let Some(obstacle) = watch.find_obstacle(host, unit).filter(is_known) {
                found.push(BlockedVoter { is_needed: is_needed(host), obstacle, data_size: unit.storage.data_size });
            }
        }

        let stuck = found.iter().filter(|voter| voter.obstacle.outlook >= Outlook::Stuck).count();
        let lacks_quorum = voters - stuck < quorum_size(voters);

        let relevant = found.into_iter().filter(|voter| voter.is_needed || !observed.quorum_verified);
        let worst = relevant.max_by_key(|voter| (voter.obstacle.outlook, voter.is_needed));
        let Some(BlockedVoter { is_needed, obstacle, data_size }) = worst else {
            return Self::default();
        };

        // Without a member list, a host may have no member at all.
        let is_hopeless = lacks_quorum || is_needed && observed.member_list_known;
        let outlook = if is_hopeless { obstacle.outlook } else { Outlook::Transient };
        Self { counters: vec![data_size], obstacle: Some(Obstacle { outlook, ..obstacle }), ..Self::default() }
    }
}

impl WaitContext<'_> {
    /// Why etcd on this host does not work.
    fn find_obstacle(&self, host: &str, unit: &ServiceState) -> Option<Obstacle> {
        if !unit.is_active() || unit.is_restarting() || unit.has_just_crashed() {
            return Some(self.exit_obstacle(host, unit));
        }

        let case = Investigation::gather(self.context.cluster, self.observed()?, host, unit, self.periodic);
        let Some(found) = case.cause() else {
            let text = format!("The cause on {host} is unknown. {}", case.evidence()?);
            return Some(Obstacle { text, hint: etcdops("logs").arg(host).into(), outlook: Outlook::Unknown });
        };
        Some(Obstacle {
            text: format!("{host} is blocked: {}", with_evidence(&found, host)),
            hint: hint(&found, host),
            outlook: if found.is_permanent { Outlook::Stuck } else { Outlook::Transient },
        })
    }

    fn observed(&self) -> Option<&Observed> {
        self.latest.peek::<Observed>(&Query::Cluster).or_else(|| self.periodic.cluster().ok())
    }

    /// How etcd on this host has exited, as the end of a sentence, and the cause if it is known.
    pub(crate) fn explain_exit(&self, host: &str, unit: &ServiceState) -> (String, Option<Explanation>) {
        let ending = describe_exit(unit, host);
        let logged = explain::specific_cause(unit, false);
        let Some(observed) = logged.as_ref().and_then(|_| self.observed()) else {
            return (ending, logged);
        };

        let mut logged = explain::specific_cause(unit, observed.is_new_on(host));
        // The only member has no peer to get its data from.
        if let Some(cause) = logged.as_mut().filter(|cause| cause.reason.is_lost() && observed.members.len() == 1) {
            cause.hint = etcdops("recover").into();
        }

        if unit.could_not_join()
            && let Some(found) =
                Investigation::gather(self.context.cluster, observed, host, unit, self.periodic).cause()
            && logged.as_ref() != Some(&found)
        {
            return (format!(": {}", with_evidence(&found, host)), Some(found));
        }
        (ending, logged)
    }

    pub(crate) fn exit_obstacle(&self, host: &str, unit: &ServiceState) -> Obstacle {
        let state = if unit.is_active() { "crash-looping" } else { unit.unit.active.as_str() };
        let (ending, cause) = self.explain_exit(host, unit);
        let by_hand = || match self.context.cluster.host(host) {
            Some(host) => service::manager_for_kind(unit.kind).start_hint(host),
            None => etcdops("logs").arg(host).into(),
        };
        Obstacle {
            text: format!("etcd on {host} is {state}{ending}"),
            hint: cause.as_ref().map_or_else(by_hand, |cause| hint(cause, host)),
            outlook: if cause.is_some_and(|cause| cause.is_permanent) { Outlook::CannotRun } else { Outlook::Exited },
        }
    }
}

/// The obstacle if no endpoint has a valid server certificate. The cluster may work, but no wait can verify that.
fn invalid_certificates(observed: &Observed) -> Option<Obstacle> {
    let is_invalid = |state: &MemberState| {
        matches!(state.symptom(), Some(Symptom::NameMismatch | Symptom::CertificateExpired | Symptom::ChainInvalid))
    };
    let first = observed.members.first().filter(|_| observed.members.iter().all(is_invalid))?;
    Some(Obstacle {
        text: format!(
            "no member has a valid server certificate. {}: {}",
            first.endpoint,
            first.cause.as_ref()?.message
        ),
        hint: etcdops("health").into(),
        outlook: Outlook::Stuck,
    })
}

fn with_evidence(cause: &Explanation, host: &str) -> String {
    let evidence = cause.evidence.as_ref().map_or_default(|evidence| format!(". {evidence}"));
    format!("{}{evidence}", cause.text.replace(HOST, &quote(host)))
}

fn hint(cause: &Explanation, host: &str) -> Hint {
    explain::fill_member_hint(&cause.hint, host, host)
}
