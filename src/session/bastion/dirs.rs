//! The directories for this user's files.

use std::path::PathBuf;

use etcetera::BaseStrategy;
use etcetera::base_strategy::Xdg;

/// `$XDG_STATE_HOME/etcdops`: runs and records.
pub fn state() -> PathBuf {
    locate_app_dir(|user| user.state_dir().or_else(|| Some(user.data_dir())))
}

/// `$XDG_CACHE_HOME/etcdops`: files that are safe to delete.
pub fn cache() -> PathBuf {
    locate_app_dir(|user| Some(user.cache_dir()))
}

/// The last known state of each cluster.
pub fn records() -> PathBuf {
    state().join("clusters")
}

/// The last rehearsal of a recovery of each cluster.
pub fn rehearsals() -> PathBuf {
    state().join("rehearsals")
}

/// `$XDG_CONFIG_HOME/etcdops`: the user's inventory and runbooks.
pub fn config() -> PathBuf {
    locate_app_dir(|user| Some(user.config_dir()))
}

/// The keys of the CAs that etcdops has created. They are apart from the certificates, which a team shares.
pub fn ca_keys() -> PathBuf {
    config().join("ca-keys")
}

/// The user's own runbooks.
pub fn runbooks() -> PathBuf {
    config().join("runbooks")
}

/// One record for each runbook file with local commands that the user has named on the command line.
pub fn named_runbooks() -> PathBuf {
    state().join("named-runbooks")
}

/// The default place for backups.
pub fn backups() -> PathBuf {
    state().join("backups")
}

/// The journals of runs.
pub fn runs() -> PathBuf {
    state().join("runs")
}

fn locate_app_dir(choose: impl FnOnce(&Xdg) -> Option<PathBuf>) -> PathBuf {
    let user = etcetera::choose_base_strategy().ok();
    user.as_ref().and_then(choose).unwrap_or_else(|| PathBuf::from(".")).join("etcdops")
}
