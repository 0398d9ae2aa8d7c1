//! Installer layouts, containers, static pods and unusual hosts.

mod attributes;
pub mod chain;
mod containers;
mod dependent_units;
mod fake_kubelet;
mod host_tools;
pub mod static_pods;
mod systemd_units;
mod unit_variables;
mod unusual_paths;
mod without_proc;
