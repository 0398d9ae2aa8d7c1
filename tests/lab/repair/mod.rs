//! Unattended repairs with `converge --repair`.

pub mod timer;
mod typo;
