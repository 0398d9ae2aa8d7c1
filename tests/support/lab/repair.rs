//! Faults of a host that only the operator can repair.

use super::Lab;
use crate::support::repair::Repair;

impl Lab {
    /// The options of `lab up` that `fill` needs.
    pub const SMALL_DISKS: [&str; 2] = ["--disk-mb", "1024"];

    /// Fills the disk of a stopped member, including the space that etcd has reserved for its next WAL segment.
    pub fn exhaust_disk(&self, host: &str) {
        self.exec(host, "rm -f /var/lib/etcd/default/member/wal/*.tmp");
        self.fill(host);
    }

    /// Makes `date` seven minutes fast. All hosts share the kernel's clock, so etcd does not notice.
    pub fn skew_clock(&self, host: &str) {
        let script = r#"#!/bin/sh
case " $* " in *" -d "*) exec /usr/bin/date "$@" ;; esac
exec /usr/bin/date -d '+7 minutes' "$@""#;
        self.shadow_tool(host, "date", script);
    }

    pub fn install_minor(&self, host: &str, minor: u8) {
        self.use_version(host, &format!("3.{minor}"));
    }

    pub fn repair(&self, host: &str, repair: Repair) {
        match repair {
            Repair::FreeDisk => self.unfill(host),
            Repair::Install(minor) => self.install_minor(host, minor),
            Repair::SetClock => drop(self.exec(host, "rm -f /usr/local/sbin/date")),
        }
    }
}
