//! One directory per procedure. In each, `steps` has the runbook actions and `checks` has the conditions.

pub mod backup;
pub mod certs;
pub mod diagnosis;
pub(crate) mod discovery;
pub mod health;
pub mod jobs;
pub mod keys;
pub mod maintenance;
pub mod membership;
pub mod recovery;
pub mod repair;
pub mod settings;
pub(crate) mod statefulset;
pub mod upgrade;
pub mod v2;
