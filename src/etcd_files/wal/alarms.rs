//! Follows the requests of a log that raise and disarm alarms.

use std::collections::BTreeSet;

use super::super::proto::{read_bytes, read_numbers};

/// The field of a request that concerns alarms.
pub(super) const ALARM_FIELD: u64 = 10;

/// The values of `AlarmRequest.action`.
pub(super) const LIST_ALARMS: u64 = 0;
pub const RAISE_ALARM: u64 = 1;
pub const DISARM_ALARM: u64 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct AlarmChange {
    index: u64,
    action: u64,
    /// The member and the kind.
    alarm: (u64, u64),
}

/// The alarm requests of a log, in its order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AlarmRequests(Vec<AlarmChange>);

impl AlarmRequests {
    /// Records the entry if it concerns an alarm.
    pub(super) fn apply(&mut self, index: u64, request: &[u8]) {
        if let Some([action, member, kind]) = read_bytes(request, ALARM_FIELD).and_then(read_numbers) {
            self.0.push(AlarmChange { index, action, alarm: (member, kind) });
        }
    }

    /// Forgets the entry at `index` and all later ones.
    pub(super) fn truncate(&mut self, index: u64) {
        self.0.retain(|change| change.index < index);
    }

    /// The alarms that may be active afterwards. An entry after `commit` may or may not take effect.
    pub(super) fn into_raised(self, commit: u64) -> BTreeSet<(u64, u64)> {
        let mut raised = BTreeSet::new();
        for change in self.0 {
            if change.action == RAISE_ALARM {
                raised.insert(change.alarm);
            } else if change.action == DISARM_ALARM && change.index <= commit {
                raised.remove(&change.alarm);
            }
        }
        raised
    }
}
