//! What all runs share: resume, locks, promises, freezes, hooks and custom runbooks.

mod example_hooks;
mod example_runbooks;
mod freeze;
mod futile_waits;
mod lifecycle;
mod promises;
