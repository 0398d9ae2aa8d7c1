//! Finds the credentials of a cluster in a StatefulSet, and writes the procedures that its operator runs by hand.
//!
//! etcdops deletes no pod or claim itself. Charts and operators erase data on their own, and a pod cannot be fenced.
//!
//! - Commands: `init --statefulset`, `replace-member --manual`, `recover --manual`
//! - Runbooks: `join-pod`

pub(crate) mod credentials;
mod files;
mod pod_commands;
pub(crate) mod procedure;
pub(crate) mod recover;
pub(crate) mod replace;
pub(crate) mod source;
