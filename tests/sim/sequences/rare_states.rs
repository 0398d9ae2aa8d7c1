//! States that few seeds reach.

use super::cases::play;
use crate::support::sequence::Change::{Disable, ForceNewCluster, PowerOff, PowerOn, Restore};
use crate::support::sequence::Event::{FollowAdvice, On, Write};
use crate::support::sequence::{Setup, Testbed, Writes};

#[test]
fn a_member_whose_data_etcd_rejects_at_its_start_is_replaced() {
    play(Setup { members: 2, minor: 4, ..Setup::THREE }, &[()], |cluster, ()| {
        cluster.given(&[Write(5), On(vec![2], Restore), On(vec![1, 2], PowerOff), On(vec![1, 2], PowerOn)]);
        cluster.expect(0, "recover --start", 1, "the WAL belongs to another history");

        cluster.given(&[FollowAdvice(1)]);

        cluster.assert_serves_all_but(2, &Writes::new());
    });
}

/// After a power failure, force-new-cluster drops an entry from the WAL that the database keeps.
#[test]
fn a_new_member_that_diverges_fails_the_recovery() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[On(vec![1], Disable), Write(5), On(vec![1, 2, 3], PowerOff)]);
        cluster.given(&[On(vec![1], PowerOn), On(vec![1], ForceNewCluster)]);

        cluster.given(&[FollowAdvice(1)]);

        cluster.assert_last_outcome(1, "the cluster is not as the plan promised");
        assert_eq!(cluster.testbed.truth().disks[&1], cluster.ledger);
    });
}
