//! The inputs shared by all commands.

use std::sync::Arc;

use super::advice::next_step::TryCommand;
use super::bastion::dirs;
use super::settings::{GlobalOptions, LoadedInventory};
use crate::base::clock;
use crate::engine::run::store::Store;
use crate::transport::Transport;
use crate::transport::etcd2::Etcd2Gate;
use crate::transport::host::login::Logins;
use crate::ui::Ui;

/// The common inputs of all commands.
#[derive(Clone)]
pub struct Context {
    pub ui: Arc<Ui>,
    pub global: GlobalOptions,
    pub logins: Logins,
    /// In tests, the simulated cluster that replaces the network and the clock.
    pub simulation: Option<Arc<dyn Transport>>,
    /// Connections to etcd use no password, and none is read or asked for.
    pub skips_password: bool,
    /// The inventory, if this is one of the clusters of `--all`. Then only logins can prompt.
    pub fleet: Option<Arc<LoadedInventory>>,
    /// Checks a command before it is suggested. Unset while this command is itself being checked.
    pub try_command: Option<TryCommand>,
    /// Set while a command runs that does not work with etcd 2.
    pub etcd2_gate: Option<Etcd2Gate>,
}

impl Context {
    pub fn new(global: GlobalOptions, logins: Logins, try_command: TryCommand) -> Self {
        Self {
            ui: Ui::for_cluster(global.output_options(), global.cluster_flags()),
            global,
            logins,
            simulation: None,
            skips_password: false,
            fleet: None,
            try_command: Some(try_command),
            etcd2_gate: None,
        }
    }

    /// The same context for a command that must work after the password was lost.
    #[must_use]
    pub fn without_password(&self) -> Self {
        Self { skips_password: true, ..self.clone() }
    }

    /// The runs of this machine.
    pub fn runs(&self) -> Store {
        Store::new(dirs::runs())
    }

    pub fn now(&self) -> jiff::Timestamp {
        self.simulation.as_deref().map_or_else(clock::now, Transport::now)
    }
}
