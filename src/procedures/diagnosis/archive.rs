//! The archive for a support request. It is made only of the report and the samples, which have no values and no log lines.

use std::io;

use flate2::Compression;
use flate2::write::GzEncoder;

use super::report::Report;
use super::samples::Samples;
use crate::base::secret;

/// A gzip-compressed tar file. `screen` is the report as a person reads it.
pub fn pack(samples: &Samples, report: &Report, screen: &str) -> io::Result<Vec<u8>> {
    let files = [
        ("diagnosis.txt", format!("etcdops {}\n\n{screen}", env!("CARGO_PKG_VERSION"))),
        ("diagnosis.json", serde_json::to_string_pretty(report)?),
        ("samples.json", serde_json::to_string_pretty(samples)?),
    ];
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
    for (name, mut content) in files {
        secret::redact(&mut content);
        content.push('\n');
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(samples.began.as_second().unsigned_abs());
        archive.append_data(&mut header, format!("etcdops-diagnosis/{name}"), content.as_bytes())?;
    }
    archive.into_inner()?.finish()
}
