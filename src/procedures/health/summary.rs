//! The state of a cluster in one sentence: the headline of `health`, and the last line of a run.

use super::verdict::{ClusterVerdict, Health, Quorum};
use super::{risk, unchecked};
use crate::cluster::model::quorum_size;
use crate::cluster::observed::{CauseKind, MemberHealth, MemberState, Observed};
use crate::findings::HealthSummary;
use crate::findings::problem::Code;

const DENIED: &str = "etcd denied access";

/// The state after a run, from a brief query: `prod is healthy: 3 of 3 members up.`
pub fn sentence(cluster: &str, observed: &Observed) -> String {
    if !observed.member_list_known {
        return format!("The state of {cluster} is unknown: no member responds.");
    }

    let model = observed.model();
    let voters = model.voter_count();
    let healthy = count_up(observed);
    let has_quorum = model.has_quorum() || observed.quorum_verified;
    let quorum =
        Quorum { voters, healthy, needed: quorum_size(voters), tolerates: healthy.saturating_sub(quorum_size(voters)) };

    if is_healthy(observed) {
        return format!("{cluster} is healthy: {}.", members_up(observed, quorum));
    }
    if has_quorum && let Some(alarm) = find_alarm(observed) {
        return format!("{cluster} refuses all writes (alarm {alarm}): {}.", members_up(observed, quorum));
    }

    let verdict = match (is_unverified(observed), has_quorum) {
        (true, _) => ClusterVerdict::Unknown,
        (false, true) => ClusterVerdict::Degraded,
        (false, false) => ClusterVerdict::NoQuorum,
    };
    format!("{cluster} {}: {}.", predicate(verdict), counts(observed, verdict, quorum))
}

fn count_up(observed: &Observed) -> usize {
    let voters = observed.members.iter().filter(|state| state.is_voter());
    voters.filter(|state| state.standing == MemberHealth::Healthy || state.is_up_for_peers()).count()
}

pub fn find_alarm(observed: &Observed) -> Option<&String> {
    observed.members.iter().find_map(|state| state.alarms.as_ref()?.first())
}

/// Whether no read has verified the quorum, although a majority responds and nothing says that it is lost.
pub fn is_unverified(observed: &Observed) -> bool {
    let has_majority = running(observed) >= quorum_size(observed.model().voter_count());
    !observed.quorum_verified && has_majority && (observed.leader.is_some() || denies_access(observed))
}

fn denies_access(observed: &Observed) -> bool {
    observed.members.iter().any(|state| state.cause.as_ref().is_some_and(|cause| cause.kind == CauseKind::Auth))
}

/// The number of voters that respond, healthy or not.
fn running(observed: &Observed) -> usize {
    let running = observed.members.iter().filter(|state| {
        let votes = state.member.as_ref().is_none_or(|member| member.has_started() && !member.learner);
        votes && state.standing != MemberHealth::Unreachable
    });
    running.count()
}

pub fn for_runbook(cluster: &str, health: &Health, observed: &Observed) -> HealthSummary {
    let (state, counts) = headline(health, observed);
    HealthSummary {
        is_healthy: health.verdict == ClusterVerdict::Healthy,
        headline: format!("{cluster} {state}: {counts}."),
        problems: health.problems(),
        failed_checks: unchecked::failure_phrases(health, observed),
    }
}

/// The headline of `health`: the status text and the counts.
pub fn headline(health: &Health, observed: &Observed) -> (String, String) {
    // An alert matters more than the number of failures that the cluster tolerates.
    if let Some(alert) = &health.alert {
        return (alert.predicate(), members_up(observed, health.quorum));
    }
    let state = match health.verdict {
        ClusterVerdict::Healthy if health.starts_with_unfinished_run() => "has an unfinished run",
        ClusterVerdict::Healthy if risk::is_at_risk(health) => "is healthy but at risk",
        ClusterVerdict::Healthy if !unchecked::failed_to_run(health).is_empty() => "is healthy (partly checked)",
        verdict => predicate(verdict),
    };
    let counts = counts(observed, health.verdict, health.quorum);
    let counts = match health.verdict {
        ClusterVerdict::Unknown if health.has(Code::AuthenticationFailed) => DENIED.to_owned(),
        _ if observed.out_of_reach().any(MemberState::is_voter) => counts,
        ClusterVerdict::Healthy | ClusterVerdict::Degraded if !risk::is_tolerance_verified(health, observed) => {
            format!("{counts} (unverified)")
        }
        _ => counts,
    };
    (state.to_owned(), counts)
}

/// Whether every voter is healthy, a read has succeeded, and no alarm is active.
pub fn is_healthy(observed: &Observed) -> bool {
    let model = observed.model();
    observed.member_list_known
        && count_up(observed) == model.voter_count()
        && !is_unverified(observed)
        && find_alarm(observed).is_none()
}

/// The text after the cluster name.
pub const fn predicate(verdict: ClusterVerdict) -> &'static str {
    match verdict {
        ClusterVerdict::Healthy => "is healthy",
        ClusterVerdict::Degraded => "is degraded",
        ClusterVerdict::NoQuorum => "has no quorum",
        ClusterVerdict::Unknown => "is in an unknown state",
    }
}

/// `2 of 3 members up, can lose 0`, or `1 of 3 members up, 2 needed`.
pub fn counts(observed: &Observed, verdict: ClusterVerdict, quorum: Quorum) -> String {
    let up = members_up(observed, quorum);
    match verdict {
        ClusterVerdict::Degraded if quorum.healthy < quorum.needed => {
            format!("it has quorum, with {} of {} voters confirmed up", quorum.healthy, quorum.voters)
        }
        ClusterVerdict::Healthy | ClusterVerdict::Degraded if observed.out_of_reach().any(MemberState::is_voter) => up,
        ClusterVerdict::Healthy | ClusterVerdict::Degraded => format!("{up}, can lose {}", quorum.tolerates),
        ClusterVerdict::NoQuorum => {
            // Without a leader no member is healthy, but those that run still count towards a new quorum.
            let running = running(observed).min(quorum.voters);
            let up = members_up(observed, Quorum { healthy: running, ..quorum });
            if running < quorum.needed { format!("{up}, {} needed", quorum.needed) } else { format!("{up}, no leader") }
        }
        ClusterVerdict::Unknown if observed.members.iter().all(|state| state.standing == MemberHealth::Unreachable) => {
            "no member responds".to_owned()
        }
        ClusterVerdict::Unknown if denies_access(observed) => DENIED.to_owned(),
        ClusterVerdict::Unknown if observed.leader.is_some() => {
            let up = members_up(observed, Quorum { healthy: running(observed).min(quorum.voters), ..quorum });
            format!("{up}, but no read succeeds")
        }
        ClusterVerdict::Unknown => "no member reports its status".to_owned(),
    }
}

/// `2 of 3 members up`. If there are learners, the sentence says that only voters are counted.
pub fn members_up(observed: &Observed, quorum: Quorum) -> String {
    let has_learners = observed.members.iter().filter_map(|state| state.member.as_ref()).any(|member| member.learner);
    let noun = if has_learners { "voter" } else { "member" };
    let plural = if quorum.voters == 1 { "" } else { "s" };
    let out_of_reach = match observed.out_of_reach().filter(|state| state.is_voter()).count() {
        0 => String::new(),
        count => format!(" ({count} unreachable from here)"),
    };
    format!("{} of {} {noun}{plural} up{out_of_reach}", quorum.healthy, quorum.voters)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::observed::{MemberState, Role};
    use crate::observe::sample;

    fn observed(standings: &[MemberHealth]) -> Observed {
        let members = standings.iter().zip(1..).map(|(standing, id)| MemberState {
            member: Some(sample::member(id)),
            standing: *standing,
            role: Some(Role::Follower),
            ..MemberState::unreachable("")
        });
        Observed { members: members.collect(), member_list_known: true, ..Observed::default() }
    }

    #[test]
    fn each_state_has_a_sentence() {
        use MemberHealth::{Healthy, Unhealthy, Unreachable};
        for (standings, expected) in [
            (&[Healthy, Healthy, Healthy][..], "prod is healthy: 3 of 3 members up."),
            (&[Healthy][..], "prod is healthy: 1 of 1 member up."),
            (&[Healthy, Unreachable, Healthy][..], "prod is degraded: 2 of 3 members up, can lose 0."),
            (&[Unhealthy, Unreachable, Unreachable][..], "prod has no quorum: 1 of 3 members up, 2 needed."),
            (&[Unhealthy, Unhealthy, Unreachable][..], "prod has no quorum: 2 of 3 members up, no leader."),
        ] {
            assert_eq!(sentence("prod", &observed(standings)), expected);
        }
        assert_eq!(sentence("prod", &Observed::default()), "The state of prod is unknown: no member responds.");
    }
}
