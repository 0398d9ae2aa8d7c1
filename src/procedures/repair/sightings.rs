//! What one bastion remembers between its passes, to measure how long a member has been broken.
//!
//! A member counts as broken since the first pass that saw it with its present progress. The time between two passes
//! is the smallest that this machine or any healthy host has measured, so a clock that jumps ahead shortens no wait.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::members::{Breakage, Broken, DownMember, EndedStops, Exemption};
use crate::cluster::member::Id;

pub const SCHEMA: &str = "etcdops/repair-sightings/v1";

/// One moment, as several clocks show it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clocks {
    pub own: Timestamp,
    pub hosts: BTreeMap<String, Timestamp>,
}

impl Clocks {
    /// `None`: no host confirms the measurement, or a clock was set back.
    fn measure_since(&self, earlier: &Self) -> Option<Duration> {
        let on_hosts = self.hosts.iter().filter_map(|(host, now)| Some(now.duration_since(*earlier.hosts.get(host)?)));
        let shortest = on_hosts.min()?.min(self.own.duration_since(earlier.own));
        shortest.try_into().ok()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Sighting {
    progress: String,
    since: Clocks,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sightings {
    /// By member ID.
    broken: BTreeMap<String, Sighting>,
    /// The members that were out of service on purpose when their host last responded.
    stopped: Vec<Id>,
    pub ended_stops: EndedStops,
}

impl Sightings {
    /// Records a pass, and forgets the members that are healthy or gone.
    pub fn update(&mut self, down: &[DownMember], now: &Clocks) {
        let mut earlier = std::mem::take(&mut self.broken);
        self.stopped.retain(|id| down.iter().any(|member| member.id == *id && is_hidden(member)));

        for member in down {
            let key = member.id.to_string();
            match &member.state {
                Ok(broken) => {
                    let sighting = earlier.remove(&key).filter(|sighting| sighting.continues(broken, now));
                    let first = || Sighting { progress: broken.progress.clone(), since: now.clone() };
                    self.broken.insert(key, sighting.unwrap_or_else(first));
                }
                Err(exemption) if exemption.is_deliberate() => self.stopped.push(member.id),
                Err(_) => {}
            }
        }
    }

    /// How long the member has certainly been broken.
    pub fn measure_breakage(&self, member: Id, broken: &Broken, now: &Clocks) -> Duration {
        let sighting = self.broken.get(&member.to_string());
        let across_passes = sighting.and_then(|sighting| now.measure_since(&sighting.since));
        across_passes.max(broken.failed_for).unwrap_or_default()
    }

    /// Whether the member was stopped on purpose before its host became unreachable, as for hardware maintenance.
    pub fn was_stopped(&self, member: Id) -> bool {
        self.stopped.contains(&member)
    }
}

impl Sighting {
    fn continues(&self, broken: &Broken, now: &Clocks) -> bool {
        self.progress == broken.progress && now.measure_since(&self.since).is_some()
    }
}

/// Whether the host does not show what has happened to its member.
fn is_hidden(member: &DownMember) -> bool {
    match &member.state {
        Ok(broken) => broken.kind == Breakage::Unreachable,
        Err(exemption) => matches!(exemption, Exemption::Unknown(_) | Exemption::SeenByPeers(_)),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::procedures::repair::members::tests::broken;

    /// The minutes that this machine and etcd-1 show.
    pub(crate) fn clocks(own: i64, host: i64) -> Clocks {
        let at = |minute: i64| Timestamp::from_second(minute * 60).unwrap();
        Clocks { own: at(own), hosts: [("etcd-1".to_owned(), at(host))].into() }
    }

    fn crashed(progress: &str) -> Vec<DownMember> {
        vec![broken(Breakage::Crashed, progress)]
    }

    fn exempt(exemption: Exemption) -> Vec<DownMember> {
        vec![DownMember { state: Err(exemption), ..broken(Breakage::Crashed, "") }]
    }

    /// The minutes that the last of these passes measures.
    fn measure(passes: &[(Vec<DownMember>, Clocks)]) -> u64 {
        let mut sightings = Sightings::default();
        for (down, now) in passes {
            sightings.update(down, now);
        }
        let (down, now) = passes.last().unwrap();
        sightings.measure_breakage(down[0].id, down[0].state.as_ref().unwrap(), now).as_secs() / 60
    }

    #[test]
    fn the_time_counts_from_the_first_pass() {
        assert_eq!(measure(&[(crashed("a"), clocks(100, 100))]), 0);
        assert_eq!(measure(&[0, 5, 40].map(|minute| (crashed("a"), clocks(minute, minute)))), 40);
    }

    #[test]
    fn a_failed_unit_needs_no_earlier_pass() {
        let mut down = crashed("a");
        down[0].state.as_mut().unwrap().failed_for = Some(Duration::from_secs(3600));
        assert_eq!(measure(&[(down, clocks(0, 0))]), 60);
    }

    #[test]
    fn a_recovery_restarts_the_time_even_if_no_pass_has_seen_it() {
        assert_eq!(measure(&[(crashed("a"), clocks(0, 0)), (crashed("b"), clocks(40, 40))]), 0);

        for between in [Vec::new(), exempt(Exemption::Stopped), exempt(Exemption::Unknown(String::new()))] {
            let passes = [(crashed("a"), clocks(0, 0)), (between, clocks(5, 5)), (crashed("a"), clocks(40, 40))];
            assert_eq!(measure(&passes), 0);
        }
    }

    #[test]
    fn no_wrong_clock_shortens_the_wait() {
        let measure_at = |now| measure(&[(crashed("a"), clocks(100, 107)), (crashed("a"), now)]);
        assert_eq!(measure_at(clocks(105, 112)), 5);
        assert_eq!(measure_at(clocks(999, 112)), 5);
        assert_eq!(measure_at(clocks(105, 999)), 5);
        assert_eq!(measure_at(Clocks { hosts: BTreeMap::new(), ..clocks(999, 0) }), 0);
    }

    #[test]
    fn a_clock_that_is_set_back_restarts_the_time() {
        assert_eq!(measure(&[999, 0, 40].map(|minute| (crashed("a"), clocks(minute, minute)))), 40);
    }

    #[test]
    fn a_stop_is_remembered_only_while_the_host_is_unreachable() {
        let is_remembered_after = |down: Vec<DownMember>| {
            let mut sightings = Sightings::default();
            sightings.update(&exempt(Exemption::Stopped), &clocks(0, 0));
            sightings.update(&down, &clocks(5, 5));
            sightings.was_stopped(Id(3))
        };
        assert!(is_remembered_after(vec![broken(Breakage::Unreachable, "a")]));
        assert!(!is_remembered_after(crashed("a")));
        assert!(!is_remembered_after(Vec::new()));
    }
}
