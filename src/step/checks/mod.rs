//! The conditions that several procedures and users' runbooks share.

pub mod clock;
pub mod cluster;
pub mod command;
pub mod configurable;
pub mod disk;
pub mod http;
pub mod majority;
pub mod member;
pub mod next_start;
pub mod old_data;
pub mod quorum;
pub mod reached;
pub mod service;
