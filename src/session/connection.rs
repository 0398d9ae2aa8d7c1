//! Connects a command to its cluster, and refuses a cluster that the command cannot work with.

pub(crate) mod calls;
pub(crate) mod connect;
pub(crate) mod etcd2;
pub(crate) mod logins;
pub(crate) mod misplaced;
pub(crate) mod slow_members;
pub(crate) mod statefulset;
