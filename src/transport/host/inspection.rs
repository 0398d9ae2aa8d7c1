//! Inspects the service on one host, and shares the result between queries that run at the same time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::frame::Frame;
use super::{HostCall, ScriptVariables};
use crate::base::clock;
use crate::host::inspection::{self, BinaryVersions};
use crate::host::service::{ServiceState, UnitStatus, requirements, signs};
use crate::host::settings::flag_check::FlagReport;
use crate::op::host::Op as _;
use crate::op::host::check_flags::EtcdBinary;
use crate::op::host::script::{EntryPoint, Script};
use crate::op::{self, CallError, Fault};
use crate::transport::lock;

/// Queries that start within this time share one inspection of the service.
pub(super) const AGE_OF_PARALLEL_QUERIES: Duration = Duration::from_millis(20);
/// An inspection of this age need not be repeated before a change.
pub(super) const AGE_BEFORE_CHANGE: Duration = Duration::from_millis(300);
/// The checks of a plan follow its first inspection within this time, and so does a change that needs only its paths.
pub(super) const AGE_WITHIN_PLAN: Duration = Duration::from_secs(3);

/// The last inspection of the service.
pub(super) struct LastInspection {
    started: Instant,
    /// The host's counter of changes at that time.
    changes: u64,
    service: ServiceState,
}

impl HostCall<'_> {
    pub(super) async fn inspect(&self) -> Result<ServiceState, CallError> {
        self.inspect_or_reuse(AGE_OF_PARALLEL_QUERIES).await
    }

    pub(super) async fn inspect_unit(&self) -> Result<UnitStatus, CallError> {
        let frame = self.run(self.scripts().build_direct(&op::InspectUnit.into(), &ScriptVariables::new())).await?;
        self.check_complete(&frame)?;
        Ok(inspection::parse_unit_status(&self.state.host, &frame))
    }

    pub(super) async fn inspect_for_upgrade(&self) -> Result<ServiceState, CallError> {
        self.inspect_again(&op::InspectWithLinks { for_upgrade: true, ..Default::default() }).await
    }

    pub(super) async fn inspect_with_links(&self, op: &op::InspectWithLinks) -> Result<ServiceState, CallError> {
        self.inspect_again(op).await
    }

    /// The state of the service. The last inspection is reused if it started at most `max_age` before this call and nothing was changed
    /// since.
    pub(super) async fn inspect_or_reuse(&self, max_age: Duration) -> Result<ServiceState, CallError> {
        let requested = Instant::now();
        let changes = &self.state.change_count;
        let mut last = self.state.last_inspection.lock().await;
        let is_valid = |last: &&LastInspection| {
            last.started + max_age >= requested && last.changes == changes.load(Ordering::Relaxed)
        };
        if let Some(last) = last.as_ref().filter(is_valid) {
            return Ok(last.service.clone());
        }

        // The other queries of this round ask before the inspection starts, however long it takes to build its script.
        tokio::task::yield_now().await;
        let started = Instant::now();
        let changes = changes.load(Ordering::Relaxed);
        let service = self.inspect_again(&op::InspectWithLinks::default()).await?;
        *last = Some(LastInspection { started, changes, service: service.clone() });
        Ok(service)
    }

    async fn inspect_again(&self, options: &op::InspectWithLinks) -> Result<ServiceState, CallError> {
        let host = &self.state.host;
        let mut dirs: Vec<String> = [&host.data_dir, &host.wal_dir].into_iter().flatten().cloned().collect();

        let mut is_first_round = true;
        let mut peer_links = Vec::new();
        let mut leftovers = None;
        loop {
            let known = lock(&self.state.binary_versions).clone();
            let inspect = Script::new(EntryPoint::Inspect)
                .with("dirs", dirs.join("\n"))
                .with("sign_words", signs::startup_patterns())
                .with("lasting_words", signs::persistent_patterns())
                .flag("for_upgrade", options.for_upgrade)
                .with_optional("tool_probes", (!known.meets_requirements).then(requirements::build_probes))
                .with("programs_then", known.files)
                .with("versions_then", known.versions);
            let inspect = if is_first_round { options.extend(host, inspect, self.remaining_time()) } else { inspect };

            let sent = clock::now();
            let frame = self.run_query(&inspect).await?;
            let received = clock::now();
            self.check_complete(&frame)?;

            *lock(&self.state.binary_versions) = BinaryVersions::parse(&frame);
            let mut service = inspection::parse_service(host, &frame);
            service.clock = inspection::measure_clock(sent, &frame, received);
            if is_first_round {
                peer_links = options.parse_links(&frame, &service);
                leftovers = options.leftovers.then(|| op::Leftovers::parse_from_inspection(&frame).map(Arc::new));
                is_first_round = false;
            }

            // A directory that the script could not guess is inspected in a second round.
            let missed: Vec<String> = inspection::find_uninspected_paths(host, &service, &frame, &dirs);
            if missed.is_empty() {
                service.network.peer_links = peer_links;
                service.changes.leftovers = leftovers;
                service.start_environment.needs.rejected_flags =
                    self.find_rejected_flags(inspection::list_new_flags(&service, &frame)).await?;
                return Ok(service);
            }
            dirs.extend(missed);
        }
    }

    /// A script that did not run reports nothing, which must not look like a host without etcd.
    fn check_complete(&self, frame: &Frame) -> Result<(), CallError> {
        if frame.is_yes("inspected") {
            return Ok(());
        }
        let reason = "the inspection returned no result. Check that the host has coreutils with dd and timeout";
        Err(self.error(Fault::Missing, reason))
    }

    /// Maps each flag that the installed binary rejects to its message.
    async fn find_rejected_flags(&self, flags: Vec<String>) -> Result<BTreeMap<String, String>, CallError> {
        if flags.is_empty() {
            return Ok(BTreeMap::new());
        }
        let check = op::CheckFlags { binary: EtcdBinary::Installed, flags };
        let script = check.script(&self.state.host).map_err(|reason| self.error(Fault::Refused, reason))?;
        let report = FlagReport::parse(&self.run_query(&script).await?.text("report").unwrap_or_default());
        // A binary that does not run is a finding of its own.
        Ok(report.map_or_default(|report| report.rejected))
    }
}
