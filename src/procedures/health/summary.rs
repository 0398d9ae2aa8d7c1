//! The state of a cluster in one sentence: the headline of `health`, and the last line of a run.

use super::verdict::{ClusterVerdict, Quorum};
use crate::cluster::model::needed;
use crate::cluster::observed::{Observed, Standing};

/// The state after a run, from a brief query: `prod is healthy: 3 of 3 members up.`
pub fn sentence(cluster: &str, observed: &Observed) -> String {
    if !observed.member_list_known {
        return format!("The state of {cluster} is unknown: no member responds.");
    }
    let model = observed.model();
    let (voters, healthy) = (model.voter_count(), model.healthy_voters());
    let quorum = Quorum { voters, healthy, needed: needed(voters), tolerates: healthy.saturating_sub(needed(voters)) };
    if is_healthy(observed) {
        return format!("{cluster} is healthy: {}.", members_up(observed, quorum));
    }
    let verdict = if model.has_quorum() { ClusterVerdict::Degraded } else { ClusterVerdict::NoQuorum };
    format!("{cluster} {}: {}.", predicate(verdict), counts(observed, verdict, quorum))
}

/// Whether the member list is known and every voter is healthy.
pub fn is_healthy(observed: &Observed) -> bool {
    let model = observed.model();
    observed.member_list_known && model.healthy_voters() == model.voter_count()
}

/// The words that follow the cluster's name.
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
        ClusterVerdict::Healthy | ClusterVerdict::Degraded => format!("{up}, can lose {}", quorum.tolerates),
        ClusterVerdict::NoQuorum => {
            // Without a leader no member is healthy, but those that run still count towards a new quorum.
            let running = observed.members.iter().filter(|seen| {
                let votes = seen.member.as_ref().is_none_or(|member| member.started() && !member.learner);
                votes && seen.standing != Standing::Unreachable
            });
            let running = running.count().min(quorum.voters);
            let up = members_up(observed, Quorum { healthy: running, ..quorum });
            if running < quorum.needed { format!("{up}, {} needed", quorum.needed) } else { format!("{up}, no leader") }
        }
        ClusterVerdict::Unknown if observed.members.iter().all(|seen| seen.standing == Standing::Unreachable) => {
            "no member responds".to_owned()
        }
        ClusterVerdict::Unknown => "no member reports its status".to_owned(),
    }
}

/// `2 of 3 members up`. If there are learners, the sentence says that only voters are counted.
pub fn members_up(observed: &Observed, quorum: Quorum) -> String {
    let has_learners = observed.members.iter().filter_map(|seen| seen.member.as_ref()).any(|member| member.learner);
    let noun = if has_learners { "voter" } else { "member" };
    let plural = if quorum.voters == 1 { "" } else { "s" };
    format!("{} of {} {noun}{plural} up", quorum.healthy, quorum.voters)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::observed::{MemberSeen, Role};
    use crate::observe::sample;

    fn observed(standings: &[Standing]) -> Observed {
        let members = standings.iter().zip(1..).map(|(standing, id)| MemberSeen {
            member: Some(sample::member(id)),
            standing: *standing,
            role: Some(Role::Follower),
            ..MemberSeen::without_answer("")
        });
        Observed { members: members.collect(), member_list_known: true, ..Observed::default() }
    }

    #[test]
    fn each_state_has_a_sentence() {
        use Standing::{Healthy, Unhealthy, Unreachable};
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
