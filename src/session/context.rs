//! The common inputs of all commands. Values, not behaviour.

use std::sync::Arc;

use super::folders;
use super::settings::GlobalOptions;
use crate::base::clock;
use crate::engine::run::store::Store;
use crate::ui::Ui;

/// The common inputs of all commands.
pub struct Context {
    pub ui: Arc<Ui>,
    pub global: GlobalOptions,
}

impl Context {
    pub fn new(global: GlobalOptions) -> Self {
        Self { ui: Ui::about(global.manner(), global.flags()), global }
    }

    /// The runs of this machine.
    pub fn runs(&self) -> Store {
        Store::new(folders::runs())
    }

    pub fn now(&self) -> jiff::Timestamp {
        clock::now()
    }
}
