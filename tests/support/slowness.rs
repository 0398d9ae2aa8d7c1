//! Faults that make one member of a lab slow. `slowness.py` has a function for each.

use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};

use super::lab::Lab;

/// A fault that lasts until it is dropped.
pub struct Slowness(Child);

impl Slowness {
    /// Returns once the fault is in effect.
    #[track_caller]
    pub fn start(lab: &Lab, host: &str, fault: &str) -> Self {
        let dir = lab.dir().display().to_string();
        let mut command = lab.bastion().command("python3", &["-c", include_str!("slowness.py"), &dir, host, fault]);
        let mut running = Self(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap());
        let mut line = String::new();
        BufReader::new(running.0.stdout.take().unwrap()).read_line(&mut line).unwrap();
        assert_eq!(line, "ready\n", "{fault} on {host} did not start");
        running
    }
}

impl Drop for Slowness {
    fn drop(&mut self) {
        // `wait` closes the standard input, which makes the script undo the fault.
        let ended = self.0.wait();
        assert!(std::thread::panicking() || ended.is_ok_and(|status| status.success()), "the fault was not undone");
    }
}
