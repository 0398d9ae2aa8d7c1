//! A reason why etcd cannot run on a host, whatever data it has.

/// How a fault is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Basis {
    /// The last start has failed. The cause may have been repaired since.
    Log,
    /// The same, after a run of etcdops has failed.
    FailedRun,
    /// A check finds it now. An etcd that is still running can continue.
    StartCheck,
    /// A guard has refused to use the host.
    Guard,
    /// `--without` names the host.
    Operator,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostFault {
    pub host: String,
    pub basis: Basis,
    pub cause: String,
    pub cure: String,
    /// The host may have data that cannot be read until the fault is repaired.
    pub hides_data: bool,
}

impl HostFault {
    pub fn new(host: &str, basis: Basis, cause: impl Into<String>, cure: impl Into<String>) -> Self {
        Self { host: host.to_owned(), basis, cause: cause.into(), cure: cure.into(), hides_data: false }
    }

    pub fn is_certain(&self) -> bool {
        self.basis >= Basis::StartCheck
    }
}
