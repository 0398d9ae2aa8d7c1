//! Applies the operator's policy to the members that are down.

use std::time::Duration;

use jiff::SignedDuration;

use super::examination::Examination;
use super::members::{Breakage, Broken, DownMember, Exemption, Reason};
use super::sightings::{Clocks, Sightings};
use crate::base::duration::Span;
use crate::base::hint::etcdops;
use crate::cluster::member::Id;

/// The runs of different bastions are ordered by their clocks, so a bastion with a larger error repairs nothing.
const MAX_CLOCK_ERROR: SignedDuration = SignedDuration::from_mins(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policy {
    /// How long a member must have been broken.
    pub after: Span,
    pub replaces_unreachable: bool,
}

impl Policy {
    /// What the operator confirms once for all passes of a timer.
    pub fn describe(self) -> Vec<String> {
        let unreachable = if self.replaces_unreachable {
            "An unreachable host is removed, and replaced with a spare host."
        } else {
            "An unreachable host is left alone (see --replace-unreachable)."
        };
        vec![
            format!("Each pass restarts or replaces one member that has been broken for {}.", self.after),
            "It needs quorum, verifies that no write is lost, and takes a backup first.".to_owned(),
            "It leaves alone stopped and fenced members, and waits for unfinished runs.".to_owned(),
            "A member whose host is reachable is never moved to another host.".to_owned(),
            unreachable.to_owned(),
            "Repair stops after a failure, or after two repairs of a host within a day.".to_owned(),
        ]
    }
}

/// What a pass does about one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    pub id: Id,
    pub name: String,
    pub status: Status,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Status {
    LeftAlone(Reason),
    Waiting { broken: Broken, broken_for: Duration },
    Due { broken: Broken, broken_for: Duration },
}

/// `sightings` must include this pass.
pub fn decide(examination: &Examination, sightings: &Sightings, now: &Clocks, policy: Policy) -> Vec<Decision> {
    let mut decisions = Vec::new();
    for member in &examination.down {
        let status = match check_member(member, examination, sightings, now, policy) {
            Ok(broken) => apply_delay(broken.clone(), sightings.measure_breakage(member.id, broken, now), policy),
            Err(reason) => Status::LeftAlone(reason),
        };
        decisions.push(Decision { id: member.id, name: member.name.clone(), status });
    }
    decisions
}

fn apply_delay(broken: Broken, broken_for: Duration, policy: Policy) -> Status {
    if broken_for >= policy.after.0 {
        Status::Due { broken, broken_for }
    } else {
        Status::Waiting { broken, broken_for }
    }
}

fn check_member<'m>(
    member: &'m DownMember,
    examination: &Examination,
    sightings: &Sightings,
    now: &Clocks,
    policy: Policy,
) -> Result<&'m Broken, Reason> {
    let host = &member.name;
    let broken = member.state.as_ref().map_err(|exemption| exemption.explain(host))?;
    let with_breakage = |reason: Reason| reason.after(broken.kind, host);

    if sightings.was_stopped(member.id) {
        return Err(Exemption::Stopped.explain(host));
    }
    if let Some(reason) = examination.history.explain_unfinished_run() {
        return Err(with_breakage(reason));
    }
    if broken.kind == Breakage::Unreachable && !policy.replaces_unreachable {
        return Err(with_breakage(Reason::new("Only --replace-unreachable replaces such a host.", etcdops("health"))));
    }
    if !is_own_clock_confirmed(now) {
        return Err(with_breakage(Reason::new("No host confirms the clock of this machine.", etcdops("health"))));
    }
    Ok(broken)
}

fn is_own_clock_confirmed(now: &Clocks) -> bool {
    now.hosts.values().any(|host| host.duration_since(now.own).abs() <= MAX_CLOCK_ERROR)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::procedures::repair::history::tests::{history, repair};
    use crate::procedures::repair::members::tests::broken;
    use crate::procedures::repair::sightings::tests::clocks;

    const POLICY: Policy = Policy { after: Span::seconds(1800), replaces_unreachable: false };

    fn examination(kind: Breakage) -> Examination {
        Examination { down: vec![broken(kind, "a")], ..Examination::default() }
    }

    /// The status in a pass at `now`, after a first pass at minute 0.
    fn status(examination: &Examination, now: &Clocks, policy: Policy) -> Status {
        let mut sightings = Sightings::default();
        sightings.update(&examination.down, &clocks(0, 0));
        sightings.update(&examination.down, now);
        decide(examination, &sightings, now, policy).remove(0).status
    }

    #[test]
    fn a_member_is_due_only_after_the_delay() {
        let crashed = examination(Breakage::CrashLoop);
        assert!(matches!(status(&crashed, &clocks(29, 29), POLICY), Status::Waiting { .. }));
        assert!(matches!(status(&crashed, &clocks(30, 30), POLICY), Status::Due { .. }));
    }

    #[test]
    fn an_unreachable_host_needs_the_policy() {
        let unreachable = examination(Breakage::Unreachable);
        let permissive = Policy { replaces_unreachable: true, ..POLICY };
        assert!(matches!(status(&unreachable, &clocks(99, 99), POLICY), Status::LeftAlone(_)));
        assert!(matches!(status(&unreachable, &clocks(99, 99), permissive), Status::Due { .. }));
    }

    #[test]
    fn nothing_is_due_during_another_run() {
        let busy = Examination { history: history(&[repair(1, "etcd-2", None)]), ..examination(Breakage::Crashed) };
        assert!(matches!(status(&busy, &clocks(99, 99), POLICY), Status::LeftAlone(_)));
    }

    #[test]
    fn a_bastion_with_a_wrong_clock_repairs_nothing() {
        let crashed = examination(Breakage::Crashed);
        assert!(matches!(status(&crashed, &clocks(99, 106), POLICY), Status::Due { .. }));
        assert!(matches!(status(&crashed, &clocks(99, 2000), POLICY), Status::LeftAlone(_)));
    }
}
