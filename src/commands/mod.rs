//! One file per command: its arguments, its help, and `async fn run(&Context, &Args) -> Result<Exit, Failure>` (without `async` if it does
//! not wait).

pub mod alarms;
pub mod backup;
pub mod backups;
pub mod certs;
pub mod clean;
pub mod completions;
pub mod config;
pub mod converge;
pub mod create_cluster;
mod debug_log_status;
pub mod generate;
pub mod health;
pub mod home;
pub mod init;
pub mod logs;
pub mod members;
pub mod membership;
pub mod plain;
pub mod playground;
pub mod recover;
pub mod rehearse;
pub mod restore_keys;
pub mod resume;
pub mod run;
pub mod runbooks;
pub mod runs;
pub mod top;
pub mod upgrade;
