//! The common inputs of all commands. Values, not behaviour.

use std::sync::Arc;

use super::folders;
use super::settings::GlobalOptions;
use crate::base::clock;
use crate::engine::run::store::Store;
use crate::transport::Transport;
use crate::ui::Ui;

/// The common inputs of all commands.
pub struct Context {
    pub ui: Arc<Ui>,
    pub global: GlobalOptions,
    /// In tests, the simulated cluster that replaces the network and the clock.
    pub simulation: Option<Arc<dyn Transport>>,
}

impl Context {
    pub fn new(global: GlobalOptions) -> Self {
        Self { ui: Ui::about(global.manner(), global.flags()), global, simulation: None }
    }

    /// The runs of this machine.
    pub fn runs(&self) -> Store {
        Store::new(folders::runs())
    }

    pub fn now(&self) -> jiff::Timestamp {
        self.simulation.as_deref().map_or_else(clock::now, Transport::now)
    }
}
