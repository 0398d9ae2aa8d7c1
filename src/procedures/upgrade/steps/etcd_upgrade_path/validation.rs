//! Validates the planned settings against the binaries of an upgrade, if this machine has them and can run them. Each host repeats the check
//! with the binary that it gets.

use std::collections::{BTreeMap, BTreeSet};

use super::gates::PlannedSettings;
use crate::base::sort::CollectMap;
use crate::cluster::host::Install;
use crate::host::service::ServiceState;
use crate::host::settings::flag_check::{FlagReport, RequiredFlags};
use crate::op::host::check_flags;
use crate::op::{self, Observations};
use crate::procedures::upgrade::steps::etcd_send_programs::in_directory_of;

pub(super) struct Validator<'a> {
    pub(super) source: Option<&'a Install>,
    pub(super) units: &'a BTreeMap<&'a str, &'a ServiceState>,
    pub(super) observations: &'a Observations,
}

impl Validator<'_> {
    /// Returns a note for each version that could not be checked. The error lists the rejected settings.
    pub(super) fn validate(&self, steps: &[PlannedSettings<'_>]) -> Result<Vec<String>, String> {
        let steps: Vec<&PlannedSettings<'_>> = steps.iter().filter(|step| !step.hosts.is_empty()).collect();
        let unchecked = |reason: &str, when: &str| {
            let note =
                format!("The settings are not validated yet, because {reason}. Each host validates them {when}.");
            Ok(if steps.is_empty() { Vec::new() } else { vec![note] })
        };
        match self.source {
            None => Ok(Vec::new()),
            Some(Install::Package(_)) => unchecked("the hosts download the new binary", "before it restarts etcd"),
            Some(Install::Command(_)) => unchecked("a command installs the new binary", "after the command has run"),
            Some(Install::Binaries(directory)) => {
                // All steps request their observations before the first error is returned.
                let results: Vec<_> = steps.iter().map(|step| self.validate_step(directory, step)).collect();
                results.into_iter().filter_map(Result::transpose).collect()
            }
        }
    }

    fn validate_step(&self, directory: &str, step: &PlannedSettings<'_>) -> Result<Option<String>, String> {
        let version = step.version;
        let flags: BTreeSet<String> =
            step.hosts.values().flat_map(|config| RequiredFlags::of(config).arguments()).collect();
        let command = check_flags::local_command("./etcd", &Vec::from_iter(flags));
        let target = self.observations.bastion(in_directory_of(directory, &version.to_string(), &command), true);
        let installed: BTreeMap<&str, _> = self
            .units
            .iter()
            .map(|(host, unit)| (*host, self.observations.query_host(host, op::CheckFlags::installed(&unit.config))))
            .collect_map();

        let target = match FlagReport::parse(&target?.stdout) {
            Ok(report) if version.is_satisfied_by(report.version) => report,
            Ok(report) => {
                return Err(format!("the binary for etcd {version} in {directory} is etcd {}", report.version));
            }
            Err(output) => {
                return Ok(Some(format!(
                    "The settings are not validated yet, because etcd {version} does not run on this machine ({output}). Each host \
                     validates them before it installs the binary."
                )));
            }
        };

        let mut rejected = Vec::new();
        let mut note = None;
        for (host, installed) in installed {
            let Some(config) = step.hosts.get(host) else { continue };
            let installed = match FlagReport::parse(&installed?.stdout) {
                Ok(report) => report,
                Err(output) => {
                    note = Some(format!("The settings of {host} cannot be validated: {output}."));
                    continue;
                }
            };
            let settings = RequiredFlags::of(config).without_ignored(&installed).list_rejected_by(&target, config);
            if !settings.is_empty() {
                rejected.push(format!("{host}: {}", settings.join(", ")));
            }
        }

        if rejected.is_empty() {
            return Ok(note);
        }
        Err(format!(
            "etcd {version} does not support these settings, and etcdops knows no equivalent. {}. Remove or replace them, or choose \
             another version with --to",
            rejected.join("; ")
        ))
    }
}
