//! Slow, restricted and indirect connections between the bastion and the hosts.

mod gateway;
mod slow_link;
pub mod ssh_limits;
pub mod ssh_routes;
pub mod unreachable_members;
