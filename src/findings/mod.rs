//! The results of health checks. `health` prints them, and every plan is checked against them.

mod check;
mod effect;
mod links;
pub mod login;
mod outcome;
pub mod problem;
mod report;
mod summary;

pub use self::check::Check;
pub use self::effect::{Change, Effect, Override};
pub use self::links::{Links, Tolerance};
pub use self::outcome::{Gap, Outcome};
pub use self::report::{CheckResult, Report};
pub use summary::HealthSummary;
