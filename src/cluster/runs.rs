//! What runs record on the hosts, for every account and machine that works on the cluster.

pub mod marker;
pub mod placement;
pub mod summary;
