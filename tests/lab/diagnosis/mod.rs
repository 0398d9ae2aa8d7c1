//! `diagnose` and `logs`.

mod diagnose;
mod logs;
