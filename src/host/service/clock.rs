//! The clocks of hosts, and which of several differing clocks is wrong.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use super::ServiceState;
use super::repair::RepairAdvice;
use crate::base::hint::Hint;
use crate::base::humanize::{and_list, format_count};

/// The largest difference between hosts that is not reported.
const MAX_HOST_SKEW: Duration = Duration::from_secs(5);

/// The same for this machine, whose clock etcd does not depend on.
const MAX_OWN_SKEW: Duration = Duration::from_secs(60);

/// A host's clock.
#[derive(Clone, Debug, PartialEq)]
pub struct ClockState {
    pub round_trip_ms: f64,
    /// How far it is ahead of the bastion's clock, corrected by half the round trip.
    pub offset_ms: f64,
}

impl ClockState {
    /// The clock that all offsets are measured against.
    pub const THIS_MACHINE: &'static Self = &Self { round_trip_ms: 0.0, offset_ms: 0.0 };

    /// Allows for the measurement error, so a slow link never makes two clocks differ.
    pub fn agrees_with(&self, other: &Self, within: Duration) -> bool {
        let error = f64::midpoint(self.round_trip_ms, other.round_trip_ms);
        (self.offset_ms - other.offset_ms).abs() - error <= within.as_secs_f64() * 1000.0
    }

    /// `7 minutes ahead`, or `4 years behind`.
    pub fn describe_offset(&self, reference: &Self) -> String {
        let seconds = Duration::try_from_secs_f64((self.offset_ms - reference.offset_ms).abs() / 1000.0 + 0.5);
        let seconds = seconds.unwrap_or_default().as_secs();
        let (unit, name) = match seconds {
            ..100 => (1, "second"),
            100..6_000 => (60, "minute"),
            6_000..172_800 => (3600, "hour"),
            172_800..63_072_000 => (86_400, "day"),
            _ => (31_557_600, "year"),
        };

        let size = format_count((seconds + unit / 2) / unit, name, &format!("{name}s"));
        format!("{size} {}", if self.offset_ms < reference.offset_ms { "behind" } else { "ahead" })
    }

    /// The clock that most of these clocks agree with.
    pub fn find_majority<'c>(clocks: &[&'c Self], within: Duration) -> Option<&'c Self> {
        let count_agreeing = |clock: &Self| clocks.iter().filter(|other| clock.agrees_with(other, within)).count();
        let candidates = clocks.iter().copied().filter(|clock| count_agreeing(clock) * 2 > clocks.len());
        candidates.min_by(|one, other| one.round_trip_ms.total_cmp(&other.round_trip_ms))
    }

    fn offset(&self) -> SignedDuration {
        SignedDuration::try_from_secs_f64(self.offset_ms / 1000.0).unwrap_or_default()
    }
}

/// The clock of a host during its inspection.
#[derive(Clone, Debug, PartialEq)]
pub struct HostClock {
    /// The time that the host showed.
    pub time: Timestamp,
    pub state: ClockState,
}

impl HostClock {
    /// The host showed `first` and then `last` during an exchange that lasted from `sent` to `received` on this machine.
    pub fn measure(sent: Timestamp, [first, last]: [Timestamp; 2], received: Timestamp) -> Self {
        let most_ms = first.duration_since(sent).as_secs_f64() * 1000.0;
        let least_ms = last.duration_since(received).as_secs_f64() * 1000.0;
        let state =
            ClockState { round_trip_ms: (most_ms - least_ms).abs(), offset_ms: f64::midpoint(most_ms, least_ms) };
        Self { time: last, state }
    }

    /// The time that another clock showed at the same moment.
    pub fn time_by(&self, other: &ClockState) -> Timestamp {
        self.time.checked_add(other.offset().saturating_sub(self.state.offset())).unwrap_or(self.time)
    }
}

/// Clocks that are wrong in the same way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WrongClock {
    /// The hosts, each with its error. Empty: the clock of this machine is wrong.
    hosts: Vec<(String, String)>,
    /// The error of this machine's clock, if that is the wrong one.
    own_error: Option<String>,
    /// No host confirms the clock of this machine.
    is_unconfirmed: bool,
    /// Valid certificates are expired or not yet valid by these clocks.
    pub breaks_tls: bool,
}

impl WrongClock {
    /// Compares the clocks alone.
    pub fn find(clocks: &[(&str, &ClockState)]) -> Vec<Self> {
        Self::find_with_certificates(clocks, |_, _| false)
    }

    /// Compares the clocks of inspected hosts, and tests their certificates against each wrong clock.
    pub fn find_on_hosts<'s>(hosts: impl IntoIterator<Item = (&'s str, &'s ServiceState)>) -> Vec<Self> {
        let mut clocks = Vec::new();
        let mut certificates = Vec::new();
        for (host, service) in hosts {
            let Some(clock) = &service.clock else { continue };
            clocks.push((host, &clock.state));
            certificates.extend(service.own_certificates.iter().map(|certificate| (clock, certificate)));
        }

        Self::find_with_certificates(&clocks, |wrong, right| {
            certificates.iter().any(|(clock, certificate)| {
                certificate.is_valid_at(clock.time_by(right)) && !certificate.is_valid_at(clock.time_by(wrong))
            })
        })
    }

    /// `rejects`: whether the first clock rejects a certificate that the second one accepts.
    fn find_with_certificates(
        clocks: &[(&str, &ClockState)],
        rejects: impl Fn(&ClockState, &ClockState) -> bool,
    ) -> Vec<Self> {
        let own = ClockState::THIS_MACHINE;
        let states: Vec<&ClockState> = clocks.iter().map(|(_, clock)| *clock).collect();
        let mut reference = choose_reference(&states);
        // After a power cut, all hosts may have lost the time together.
        if !reference.agrees_with(own, MAX_OWN_SKEW) && rejects(reference, own) {
            reference = own;
        }

        let mut found = Vec::new();
        let is_unconfirmed = states.iter().all(|clock| !clock.agrees_with(own, MAX_OWN_SKEW));
        let wrong = clocks.iter().filter(|(_, clock)| !clock.agrees_with(reference, MAX_HOST_SKEW));
        let (breaking, harmless): (Vec<_>, Vec<_>) = wrong.partition(|(_, clock)| rejects(clock, reference));
        for (hosts, breaks_tls) in [(breaking, true), (harmless, false)] {
            let hosts: Vec<(String, String)> = hosts
                .into_iter()
                .map(|(host, clock): &(&str, &ClockState)| ((*host).to_owned(), clock.describe_offset(reference)))
                .collect();
            if !hosts.is_empty() {
                let is_unconfirmed = is_unconfirmed && reference == own;
                found.push(Self { hosts, own_error: None, is_unconfirmed, breaks_tls });
            }
        }

        if !reference.agrees_with(own, MAX_OWN_SKEW) {
            let own_error = Some(own.describe_offset(reference));
            found.push(Self { hosts: Vec::new(), own_error, is_unconfirmed, breaks_tls: rejects(own, reference) });
        }
        found
    }

    /// Empty: the clock of this machine is wrong.
    pub fn hosts(&self) -> Vec<String> {
        self.hosts.iter().map(|(host, _)| host.clone()).collect()
    }

    /// Whether it makes the connections from this machine to the member on `host` fail.
    pub fn breaks_tls_with(&self, host: &str) -> bool {
        self.breaks_tls && (self.hosts.is_empty() || self.hosts.iter().any(|(wrong, _)| wrong == host))
    }

    /// The error that all hosts share.
    fn common_error(&self) -> Option<&str> {
        let (_, first) = self.hosts.first()?;
        self.hosts.iter().all(|(_, error)| error == first).then_some(first)
    }

    /// `etcd-2 and etcd-3 (4 years behind)`.
    fn list_errors(&self) -> String {
        if let Some(error) = self.common_error() {
            return format!("{} ({error})", and_list(&self.hosts()));
        }
        and_list(&self.hosts.iter().map(|(host, error)| format!("{host} ({error})")).collect::<Vec<_>>())
    }

    /// The error and its effect, as sentences.
    pub fn describe(&self) -> String {
        let hosts = and_list(&self.hosts());
        let error = match (&self.own_error, self.common_error()) {
            (Some(error), _) => format!("The clock of this machine is {error}, compared with the hosts."),
            (None, Some(error)) if self.hosts.len() == 1 => format!("The clock of {hosts} is {error}."),
            (None, Some(error)) => format!("The clocks of {hosts} are {error}."),
            (None, None) => format!("The clocks of {} are wrong.", self.list_errors()),
        };

        match (self.breaks_tls, &self.own_error) {
            (false, _) => error,
            (true, Some(_)) => format!("{error} etcdops therefore rejects valid certificates."),
            (true, None) => format!("{error} etcd therefore rejects valid certificates there."),
        }
    }

    pub fn advise(&self) -> RepairAdvice {
        let (action, otherwise) = match &self.own_error {
            Some(error) => (
                format!("Synchronize the clock of this machine ({error})"),
                "If `date -u` is correct here, synchronize the clocks of the hosts instead.",
            ),
            None => (
                format!("Synchronize the clock of {}", self.list_errors()),
                "If `date -u` is correct there, synchronize the clock of this machine instead.",
            ),
        };

        RepairAdvice {
            hosts: self.hosts(),
            cause: "a wrong clock makes valid certificates fail".to_owned(),
            facts: Vec::new(),
            actions: Hint::repair(action),
            note: self.is_unconfirmed.then(|| otherwise.to_owned()),
        }
    }
}

/// The clock that is taken to be right. If hosts differ, one that agrees with this machine outvotes the others.
fn choose_reference<'c>(clocks: &[&'c ClockState]) -> &'c ClockState {
    let own = ClockState::THIS_MACHINE;
    let all_agree = clocks.iter().all(|one| clocks.iter().all(|other| one.agrees_with(other, MAX_HOST_SKEW)));
    if !all_agree && clocks.iter().any(|clock| clock.agrees_with(own, MAX_HOST_SKEW)) {
        return own;
    }

    let near_own: Vec<&ClockState> =
        clocks.iter().copied().filter(|clock| clock.agrees_with(own, MAX_OWN_SKEW)).collect();
    let candidates = if near_own.is_empty() { clocks } else { &near_own };
    ClockState::find_majority(candidates, MAX_HOST_SKEW).unwrap_or(own)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::OwnCertificate;

    const YEAR: f64 = 31_557_600.0;

    /// Hosts with these offsets and round trips in seconds. Their certificates are valid for half a year around
    /// `true_offset`.
    fn judge(hosts: &[(f64, f64)], true_offset: Option<f64>) -> Vec<String> {
        let at = |seconds: f64| Timestamp::from_second(1_800_000_000).unwrap() + SignedDuration::from_secs_f64(seconds);
        let certificate = true_offset.map(|offset| OwnCertificate {
            path: "/peer.crt".to_owned(),
            not_before: at(offset - YEAR / 2.0),
            not_after: at(offset + YEAR / 2.0),
        });

        let mut services = Vec::new();
        for (number, (offset, round_trip)) in (1..).zip(hosts) {
            let clock = HostClock::measure(at(0.0), [at(*offset); 2], at(*round_trip));
            let own_certificates = certificate.iter().cloned().collect();
            services.push((
                format!("e{number}"),
                ServiceState { clock: Some(clock), own_certificates, ..ServiceState::default() },
            ));
        }
        WrongClock::find_on_hosts(services.iter().map(|(host, service)| (host.as_str(), service)))
            .iter()
            .map(WrongClock::describe)
            .collect()
    }

    #[test]
    fn a_slow_link_or_a_slow_login_is_not_skew() {
        // The host reads its clock at any moment of the exchange.
        assert!(judge(&[(0.0, 0.1), (40.0, 40.0), (0.0, 200.0)], None).is_empty());
        assert!(judge(&[(300.0, 300.0)], None).is_empty());
        assert!(judge(&[(9.0, 0.1), (9.0, 0.1), (9.0, 30.0)], None).is_empty(), "only this machine is a little off");
    }

    #[test]
    fn the_wrong_clock_is_named_with_its_error() {
        assert_eq!(judge(&[(0.0, 0.2), (419.9, 0.2), (0.0, 0.2)], Some(0.0)), ["The clock of e2 is 7 minutes ahead."]);
        assert_eq!(
            judge(&[(0.0, 0.0), (-9.0, 0.0), (7200.0, 0.0)], None),
            ["The clocks of e2 (9 seconds behind) and e3 (2 hours ahead) are wrong."]
        );
        assert_eq!(
            judge(&[(20.0, 0.2), (-4.0 * YEAR, 0.2), (-4.0 * YEAR, 0.2)], Some(0.0)),
            ["The clocks of e2 and e3 are 4 years behind. etcd therefore rejects valid certificates there."]
        );
    }

    #[test]
    fn certificates_decide_between_this_machine_and_all_hosts() {
        let behind = [(-4.0 * YEAR, 0.2); 3];
        let own = "The clock of this machine is 4 years ahead, compared with the hosts.";
        assert_eq!(judge(&behind, None), [own]);
        assert_eq!(judge(&behind, Some(-4.0 * YEAR)), [format!("{own} etcdops therefore rejects valid certificates.")]);
        assert!(judge(&behind, Some(0.0))[0].starts_with("The clocks of e1, e2 and e3 are 4 years behind."));
    }
}
