//! What this machine remembers of each cluster, to compare it with what a later command finds.

pub(crate) mod accepted;
pub(super) mod catch_up;
pub(crate) mod descriptions;
pub(crate) mod remembered;
