//! Executes plans. A run is one execution of a plan, including its retries and resumes.

pub mod begin;
pub mod confirmation;
pub mod driver;
pub mod executor;
pub mod guard;
mod index;
pub mod interrupt;
pub mod journal;
pub mod journal_copies;
pub mod left_behind;
pub mod live_progress;
pub mod lock;
pub mod next;
pub mod operator;
pub mod other_run;
pub mod pause;
pub mod prepare;
mod queries;
mod reboots;
pub mod recorder;
mod reverted;
pub mod state;
pub mod store;
pub mod summary;
mod transition;
mod verify;
mod watchdog;
