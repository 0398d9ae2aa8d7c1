//! Runs a command line against a simulated cluster, for tests.

use std::ffi::OsString;
use std::sync::Arc;

use super::{Cli, Rejected, dispatch_and_advise, parse, trial};
use crate::session::bastion::signals;
use crate::session::{Context, Exit, Failure};
use crate::transport::Transport;
use crate::transport::host::login::Logins;
use crate::ui::screen::Screen;
use crate::ui::{OutputOptions, Ui};

/// The exit code and the output of a simulated command.
#[derive(Clone, Debug)]
pub struct Simulated {
    pub exit: Exit,
    pub stdout: String,
    pub stderr: String,
}

/// Runs a command line, whose first word is the binary. `cluster` answers the calls of [`Context::connect`] and provides
/// the time. The inventory and the local state are those of this process.
pub async fn simulate(argv: &[String], cluster: Arc<dyn Transport>) -> Simulated {
    let parsed = parse(&mut argv.iter().map(OsString::from).collect());
    let manner = parsed.as_ref().map_or_else(|_| OutputOptions::default(), |cli| cli.global.output_options());
    let (ui, output) = Ui::captured(manner, Screen::plain(80));
    let result = match parsed {
        Ok(Cli { global, command: Some(command), .. }) => {
            let context = Context {
                ui: Arc::clone(&ui),
                global,
                logins: Logins::default(),
                simulation: Some(cluster),
                skips_password: false,
                fleet: None,
                try_command: Some(trial::try_command),
                etcd2_gate: None,
            };
            dispatch_and_advise(&context, &command).await
        }
        Ok(_) => Err(Failure::usage("missing command")),
        Err(Rejected::Parser(error)) => Err(Failure::usage(error.to_string())),
        Err(Rejected::Spelling(failure)) => Err(failure),
    };
    let exit = result.unwrap_or_else(|failure| {
        failure.show(&ui);
        failure.exit
    });
    if let Some(interrupt) = signals::find_interrupt() {
        interrupt.reset();
    }
    Simulated { exit, stdout: output.stdout(), stderr: output.stderr() }
}

/// Interrupts the run of the command that is being simulated.
pub fn simulate_ctrl_c() {
    if let Some(interrupt) = signals::find_interrupt() {
        interrupt.press();
    }
}
