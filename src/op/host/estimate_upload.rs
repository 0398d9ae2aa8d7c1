//! Estimates how long an upload to the host takes. The transport probes the link, and sends nothing of the file.

use std::time::Duration;

use super::{HostQuery, Op};

#[derive(Clone, Debug, PartialEq)]
pub struct EstimateUpload {
    /// The file on the bastion, if its samples show how well the upload compresses.
    pub sampled_file: Option<String>,
    pub size: u64,
    /// The least number of probes, including those of earlier queries. The fastest one counts.
    pub probe_count: u32,
    /// How many times faster than in its earlier probes the link may be now. It scales the size of the next probe.
    pub max_speedup: u32,
}

impl Op for EstimateUpload {
    fn description(&self) -> String {
        "measure the link".to_owned()
    }
}

impl HostQuery for EstimateUpload {
    type Response = UploadEstimate;
}

/// Hosts that are queried at the same time share the bastion's link, as their uploads would.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UploadEstimate {
    pub duration: Duration,
}
