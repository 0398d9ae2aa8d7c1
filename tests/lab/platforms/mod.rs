//! Installer layouts, containers, static pods and unusual hosts.

pub mod chain;
mod containers;
mod fake_kubelet;
mod host_tools;
pub mod static_pods;
mod systemd_units;
mod unusual_paths;
mod without_proc;
