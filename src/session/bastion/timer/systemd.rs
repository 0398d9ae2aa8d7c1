//! Runs the tools of this machine's systemd.

use std::time::Duration;

use crate::base::hint::{Hint, same_command};
use crate::base::quote::join;
use crate::procedures::jobs::record::Timer;
use crate::session::{Context, Exit, Failure};
use crate::transport::process;

const TIMEOUT: Duration = Duration::from_secs(60);
const RUNNING_JOB_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The output of a command, or `None` if it has failed.
pub(super) async fn query(argv: &[String]) -> Option<String> {
    run(argv, TIMEOUT).await.ok()
}

pub(super) async fn execute(argv: &[String]) -> Result<(), Failure> {
    let failed = |reason| Failure::new(Exit::Failed, format!("`{}` failed", join(argv))).cause(reason);
    run(argv, TIMEOUT).await.map(drop).map_err(failed)
}

pub(super) async fn execute_all(commands: &[Vec<String>]) -> Result<(), Failure> {
    for command in commands {
        execute(command).await.map_err(|failure| failure.hint(Hint::after("run", same_command())))?;
    }
    Ok(())
}

/// Gives a running job some time to finish, because stopping it could interrupt a repair.
pub(super) async fn require_idle(context: &Context, timer: &Timer) -> Result<(), Failure> {
    let service = timer.service_unit();
    let argv = timer.build_argv("systemctl", &["show", "--property=ActiveState", "--value", &service]);
    let wait = async {
        while query(&argv).await.is_some_and(|state| matches!(state.trim(), "activating" | "deactivating")) {
            context.ui.set_status(Some("Waiting for the running job to finish"));
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };

    let waited = tokio::time::timeout(RUNNING_JOB_TIMEOUT, wait).await;
    context.ui.set_status(None);
    waited.map_err(|_| {
        let stop = join(timer.build_argv("systemctl", &["stop", &service]));
        Failure::refused(format!("cannot change the timer: {service} is still running"))
            .hint(format!("try again once it has finished. If it hangs: {stop}"))
    })
}

/// Returns the output, or why the command has failed.
pub(super) async fn run(argv: &[String], timeout: Duration) -> Result<String, String> {
    let argv: Vec<&str> = argv.iter().map(String::as_str).collect();
    let finished = process::run(&argv, &[], timeout).await.map_err(|error| error.to_string())?;
    if finished.code != Some(0) {
        return Err(finished.stderr.trim().to_owned());
    }
    Ok(finished.stdout)
}

/// Without lingering, the timers of an account end at its logout.
pub(super) async fn is_lingering() -> bool {
    let uid = rustix::process::geteuid().as_raw().to_string();
    let argv = ["loginctl", "show-user", "--property=Linger", "--value", &uid].map(str::to_owned);
    query(&argv).await.is_some_and(|shown| shown.trim() == "yes")
}
