//! Runs etcdops over a slow link, and records its traffic and its requests.

use std::fs;

use serde_json::Value;

use super::{ETCDOPS, Finished, Lab};

pub struct Traffic {
    pub finished: Finished,
    /// The bytes from the bastion, including all headers.
    pub sent: u64,
    pub received: u64,
    /// One line for each request.
    pub trace: String,
}

impl Lab {
    /// The link has a round-trip time of 40 ms, and 30 Mbit/s.
    pub fn etcdops_over_slow_link(&self, arguments: &[&str]) -> Traffic {
        let trace = tempfile::NamedTempFile::new_in(self.bastion.home()).expect("a temporary file");
        let mut variables = vec![format!("ETCDOPS_TRACE={}", trace.path().display())];
        variables.extend(self.bastion.variables().iter().map(|(name, value)| format!("{name}={value}")));

        let mut argv = vec!["--rtt-ms", "40", "--mbit", "30", "--", "env"];
        argv.extend(variables.iter().map(String::as_str).chain([ETCDOPS]));
        let finished = self.lab("link", &[&argv, arguments].concat());

        let counters: Value = serde_json::from_str(finished.stderr.lines().last().unwrap_or_default())
            .unwrap_or_else(|_| panic!("the link reported no traffic: {finished:#?}"));
        let [sent, received] = ["sent", "received"].map(|key| counters[key].as_u64().expect("a number"));
        Traffic { finished, sent, received, trace: fs::read_to_string(trace).expect("a trace") }
    }
}
