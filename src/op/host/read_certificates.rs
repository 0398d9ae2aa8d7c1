//! Reads the certificates in files that etcd's settings need not name yet. No private key leaves the host.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::script::{EntryPoint, Script};
use super::{HostQuery, Op};
use crate::base::frame::Frame;
use crate::cluster::host::Host;
use crate::host::service::list_titled_records;

#[derive(Clone, Debug, PartialEq)]
pub struct ReadCertificates {
    pub paths: Vec<String>,
}

impl Op for ReadCertificates {
    fn description(&self) -> String {
        "read the certificate files".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::Certificates).with("files", self.paths.join("\n")))
    }
}

impl HostQuery for ReadCertificates {
    type Response = PemFiles;

    fn parse_response(records: &Frame) -> Result<PemFiles, String> {
        let now = records.number("now").and_then(|seconds| Timestamp::from_second(seconds).ok());
        Ok(PemFiles {
            now: now.ok_or("the host's `date` shows no time")?,
            missing: records.all_texts("gone"),
            certificates: list_titled_records(records, "certificates").into_iter().collect(),
        })
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PemFiles {
    /// The host's time.
    pub now: Timestamp,
    pub missing: Vec<String>,
    /// The certificates of each readable file, as PEM.
    pub certificates: BTreeMap<String, String>,
}

impl PemFiles {
    /// The certificates in a file, which may have none. Returns `None` only if the file does not exist.
    pub fn get(&self, path: &str) -> Option<&str> {
        if self.missing.iter().any(|missing| missing == path) {
            return None;
        }
        Some(self.certificates.get(path).map_or("", String::as_str))
    }
}
