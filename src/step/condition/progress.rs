//! The progress of a wait: values that grow, and whether the expected state can still be reached.

use crate::base::duration::Span;
use crate::base::size::bytes;
use crate::host::service::{self, ServiceSeen};
use crate::step::Site;
use crate::step::explain::{self, how_it_ended};

/// The longest time without growth.
const SILENCE: Span = Span::seconds(120);
/// The same for an etcd that runs and does not answer: it may be reading a large database, which no value shows.
const READING: Span = Span::seconds(300);

/// The observations during the wait.
#[derive(Clone, Debug, PartialEq)]
pub struct WaitProgress {
    /// The growing values, such as entries and bytes; `None`: not seen just now.
    pub measures: Vec<Option<u64>>,
    /// The longest time without growth; `None`: growth cannot be observed, and only the step's time limit applies.
    pub silence: Option<Span>,
    /// Why the expected state cannot be reached, and what to do first.
    pub ended: Option<(String, String)>,
    /// The text added to the last observation.
    pub says: Option<String>,
}

impl WaitProgress {
    /// For a member on a host that cannot be looked at.
    pub(crate) fn unwatched(numbers: [Option<u64>; 2]) -> Self {
        Self { measures: numbers.to_vec(), silence: None, ended: None, says: None }
    }

    /// For a member that starts or catches up. `numbers`: the entries that it has applied, and the bytes of its database.
    pub(crate) fn of_member(
        site: &Site<'_>,
        host: &str,
        numbers: [Option<u64>; 2],
        unit: Option<&ServiceSeen>,
    ) -> Self {
        let answers = numbers.iter().any(Option::is_some);
        let on_disk = unit.and_then(|unit| unit.data_size);
        Self {
            measures: numbers.into_iter().chain([on_disk]).collect(),
            silence: Some(match unit {
                Some(unit) if unit.is_active() && !answers => READING,
                _ => SILENCE,
            }),
            ended: unit.filter(|unit| !unit.is_active() || unit.is_restarting()).map(|unit| ended(site, host, unit)),
            says: on_disk.filter(|_| !answers).map(|size| format!("{} in its data directory", bytes(size))),
        }
    }
}

fn ended(site: &Site<'_>, host: &str, unit: &ServiceSeen) -> (String, String) {
    let state = if unit.is_restarting() { "crash-looping" } else { unit.active.as_str() };
    let why = format!("etcd on {host} is {state}{}", how_it_ended(unit, host));
    let first = explain::cure(unit, host);
    let first = first.unwrap_or_else(|| match site.cluster.host(host) {
        Some(host) => service::of_kind(unit.kind).how_to_start(host),
        None => format!("check its log: etcdops logs {host}, and start it again"),
    });
    (why, first)
}
