//! Installs a timer, after its service has passed one run under systemd.

use std::time::Duration;

use super::changes::UnitFiles;
use super::job::JobRecords;
use super::systemd;
use crate::base::quote::{join, quote};
use crate::procedures::jobs::record::{Job, JobRecord, Timer};
use crate::session::bastion::signals;
use crate::session::{Context, Exit, Failure};

/// The first backup also uploads all earlier ones.
const TRIAL_TIMEOUT: Duration = Duration::from_hours(24);

pub(super) struct Installation {
    pub(super) job: Job,
    pub(super) timer: Timer,
    pub(super) files: UnitFiles,
    pub(super) records: JobRecords,
    /// The timer belongs to an account that does not linger yet.
    pub(super) needs_lingering: bool,
}

impl Installation {
    /// The commands of an installation that succeeds, for its plan.
    pub(super) fn list_commands(&self) -> Vec<Vec<String>> {
        let mut commands = Vec::new();
        if self.needs_lingering {
            commands.push(self.build_linger_argv());
        }
        commands.extend([self.systemctl(&["daemon-reload"]), self.build_trial_argv()]);
        commands.extend(self.list_activation_commands());
        commands
    }

    fn systemctl(&self, args: &[&str]) -> Vec<String> {
        self.timer.build_argv("systemctl", args)
    }

    /// Without the account, `loginctl` works only inside a login session.
    fn build_linger_argv(&self) -> Vec<String> {
        ["loginctl", "--no-ask-password", "enable-linger", &self.job.account].map(str::to_owned).to_vec()
    }

    fn build_trial_argv(&self) -> Vec<String> {
        self.systemctl(&["start", &self.timer.service_unit()])
    }

    fn list_activation_commands(&self) -> [Vec<String>; 2] {
        let timer = self.timer.timer_unit();
        [self.systemctl(&["enable", "--quiet", &timer]), self.systemctl(&["restart", &timer])]
    }

    /// If the trial fails, the earlier timer and its record are as they were.
    pub(super) async fn apply(&self, context: &Context) -> Result<(), Failure> {
        // A start would join a run of the earlier unit, and take its result for the trial's.
        systemd::require_idle(context, &self.timer).await?;
        if self.needs_lingering {
            self.enable_lingering().await?;
        }

        let earlier = self.records.read(&self.job);
        let trial = tokio::select! {
            trial = self.run_trial(context) => trial,
            () = signals::wait_for_shutdown() => Err(Failure::new(Exit::Declined, "interrupted")),
        };
        context.ui.set_status(None);
        if let Err(failure) = trial {
            self.roll_back(earlier.as_ref()).await?;
            return Err(failure.cause("The timer was not installed or changed."));
        }

        systemd::execute_all(&self.list_activation_commands()).await
    }

    async fn enable_lingering(&self) -> Result<(), Failure> {
        let Err(failure) = systemd::execute(&self.build_linger_argv()).await else { return Ok(()) };

        Err(Failure::refused("cannot install the timer: it would stop when you log out")
            .cause(failure.one_line())
            .hint(format!("sudo loginctl enable-linger {}", quote(&self.job.account))))
    }

    async fn run_trial(&self, context: &Context) -> Result<(), Failure> {
        let mut request = JobRecord::new(self.job.clone(), context.now());
        request.is_trial_requested = true;
        self.records.write(&request).map_err(|reason| Failure::refused("cannot install the timer").cause(reason))?;

        self.files.write()?;
        systemd::execute(&self.systemctl(&["daemon-reload"])).await?;

        context.ui.set_status(Some("Running the job once through systemd"));
        let started = systemd::run(&self.build_trial_argv(), TRIAL_TIMEOUT).await;

        let record = self.records.read(&self.job).unwrap_or(request);
        let cause = match (record.current_error(), started) {
            (Some(error), _) => error.text.clone(),
            (None, Err(reason)) => reason.lines().next().unwrap_or_default().to_owned(),
            (None, Ok(_)) if record.last_success.is_none() => "It left no record in the backup store.".to_owned(),
            (None, Ok(_)) => return Ok(()),
        };

        let log = self.timer.build_argv("journalctl", &["-n", "20", "-u", &self.timer.service_unit()]);
        Err(Failure::refused("cannot install the timer: its job has failed under systemd")
            .cause(cause)
            .cause("A job has neither your terminal, nor your variables, ssh agent or master connections.")
            .hint(join(&log)))
    }

    async fn roll_back(&self, earlier: Option<&JobRecord>) -> Result<(), Failure> {
        // These commands fail if systemd has not loaded the unit, and then have nothing to do.
        let service = self.timer.service_unit();
        let _ = systemd::execute(&self.systemctl(&["stop", &service])).await;
        let _ = systemd::execute(&self.systemctl(&["reset-failed", &service])).await;
        self.files.restore()?;
        let _ = systemd::execute(&self.systemctl(&["daemon-reload"])).await;

        // If the store cannot be written now, it could not before, and the trial's error says so.
        let _ = match earlier {
            Some(record) => self.records.write(record),
            None => self.records.remove(&self.job),
        };
        Ok(())
    }
}
