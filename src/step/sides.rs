//! Groups members into sides by the data they hold after a data loss, and finds a backup of each side.

use jiff::SignedDuration;

use crate::backup_list::{BackupList, StoredBackup};
use crate::cluster::doubt::KnownLoss;
use crate::cluster::member::Id;
use crate::cluster::observed::{MemberHealth, MemberState, Observed};
use crate::etcd_files::{Agreement, Manifest};
use crate::op::comparison::{Comparison, host_or_endpoint};

/// An offline backup is dated by the clock of its host.
const CLOCK_SKEW: SignedDuration = SignedDuration::from_mins(10);

/// Members that hold the same data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Side {
    /// Hosts, or endpoints if the inventory has no host for them.
    pub locations: Vec<String>,
    ids: Vec<Id>,
    /// More than half of the voters are on this side, so a snapshot comes from it.
    pub is_majority: bool,
}

impl Side {
    /// Returns all sides, largest first. A host that was away during the loss is a separate side until its data is
    /// verified to match a group.
    pub fn all(observed: &Observed, compared: &Comparison, loss: &KnownLoss) -> Vec<Self> {
        let row = |place: &String| observed.members.iter().find(|state| host_or_endpoint(state) == *place);
        // A member with a longer history agrees with the others up to their revision, but does not follow their leader.
        let is_serving = |place: &String| row(place).is_some_and(|state| state.standing == MemberHealth::Healthy);
        let is_placed =
            |place: &String| is_serving(place) && compared.groups.iter().any(|group| group.names.contains(place));
        let apart: Vec<&String> = loss.away.iter().filter(|host| !is_placed(host)).collect();

        let mut groups: Vec<Vec<String>> = compared.groups.iter().map(|group| group.names.clone()).collect();
        if groups.is_empty() {
            let healthy = observed.members.iter().filter(|state| state.standing == MemberHealth::Healthy);
            groups.push(healthy.map(host_or_endpoint).collect());
        }

        for group in &mut groups {
            group.retain(|place| !apart.contains(&place));
        }
        groups.retain(|group| !group.is_empty());
        groups.extend(apart.into_iter().map(|host| vec![host.clone()]));

        let is_voter = |state: &&MemberState| state.member.as_ref().is_some_and(|member| !member.learner);
        let voters = observed.members.iter().filter(is_voter).count();
        let side = |locations: Vec<String>| Self {
            ids: locations.iter().filter_map(|place| Some(row(place)?.member.as_ref()?.id)).collect(),
            is_majority: locations.len() * 2 > voters && locations.iter().all(is_serving),
            locations,
        };
        groups.into_iter().map(side).collect()
    }

    pub fn includes(&self, id: Id) -> bool {
        self.ids.contains(&id)
    }

    /// The newest verified backup of this side from after the loss.
    pub fn find_backup<'a>(&self, store: &'a BackupList, loss: &KnownLoss) -> Option<&'a StoredBackup> {
        let saves = |manifest: &Manifest| {
            let source = &manifest.source;
            let skew = if source.agreement == Some(Agreement::Disputed) { CLOCK_SKEW } else { SignedDuration::ZERO };
            let is_own = source.member_id.is_some_and(|id| self.includes(id))
                || source.host.as_ref().is_some_and(|host| self.locations.contains(host));
            is_own
                && manifest.is_good()
                && manifest.rewound().is_none()
                && loss.found.duration_since(manifest.taken) <= skew
        };
        store.backups.iter().find(|stored| saves(&stored.manifest))
    }

    /// The arguments of `etcdops backup` that save this side.
    pub fn backup_arguments(&self) -> Vec<&str> {
        match self.locations.first() {
            Some(host) if !self.is_majority => vec!["--offline", host],
            _ => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup_list::samples::sample;

    #[test]
    fn a_backup_of_a_disputed_side_may_seem_ten_minutes_older_than_the_loss() {
        let mut backup = sample("minority", jiff::Timestamp::UNIX_EPOCH);
        backup.manifest.source.member_id = Some(Id(1));
        backup.manifest.source.agreement = Some(Agreement::Disputed);
        let store = BackupList { backups: vec![backup], broken: Vec::new() };
        let side = Side { locations: Vec::new(), ids: vec![Id(1)], is_majority: false };

        let is_saved = |seconds| {
            let loss = KnownLoss { found: jiff::Timestamp::from_second(seconds).unwrap(), away: Vec::new() };
            side.find_backup(&store, &loss).is_some()
        };
        assert_eq!([600, 601].map(is_saved), [true, false]);
    }
}
