//! Stops, restarts, reboots, defragmentation, debug logging and disk space.

pub mod debug_log;
mod defrag;
mod disk_space;
mod interrupted;
mod next_start;
mod peer_links;
mod reboot;
mod start;
mod stop;
