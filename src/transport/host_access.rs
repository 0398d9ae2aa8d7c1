//! The connections and the time limit of one call to a host.

use std::path::Path;
use std::time::Duration;

use super::dial::Dialer;
use super::host::Hosts;
use crate::base::secret::Secret;
use crate::cluster::host::TlsFiles;
use crate::op::ProgressSink;

/// Access to one host, for its certificates and its DNS.
pub(crate) struct HostAccess<'a> {
    pub(crate) hosts: &'a Hosts,
    pub(crate) dialer: &'a Dialer,
    pub(crate) host: &'a str,
    /// The cluster's files on this machine.
    pub(crate) tls: &'a TlsFiles,
    /// The directory with the keys of the CAs that etcdops has created.
    pub(crate) own_ca_keys: Option<&'a Path>,
    /// The CA key of this call, if it comes from the host files of a backup.
    pub(crate) saved_ca_key: Option<Secret<Vec<u8>>>,
    pub(crate) timeout: Duration,
    pub(crate) watch: &'a dyn ProgressSink,
}
