//! `init`, and finding the unit in which etcd runs.

mod client_urls;
mod first_use;
mod outage;
mod service_unit;
mod ssh_aliases;
