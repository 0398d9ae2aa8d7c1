//! Several operators and a monitor, each with a Unix account.

mod accounts;
mod guides;
mod old_runs;
mod year;
