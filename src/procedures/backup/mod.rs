//! Takes, verifies, keeps and reads backups. `store` does the I/O on the backup store and on off-site copies.
//!
//! - Commands: `backup`, `backups`, `top`
//! - Runbooks: `backup`, `backup-offline`, `backup-database`, `salvage`
//! - Actions: `backup.copy`, `backup.fetch`, `backup.offline`, `backup.prune`, `backup.salvage`,
//!   `backup.salvage_sources`, `backup.send`, `backup.take`, `backup.verify`
//! - Conditions: `backup`

pub mod accepted;
pub mod access;
pub mod checks;
pub mod choice;
pub mod follower_problems;
pub mod naming;
pub mod off_site_choice;
pub mod off_site_problems;
pub mod off_site_retention;
pub mod other_stores;
pub mod problems;
pub mod rebuild;
pub mod retention;
pub mod space;
pub mod steps;
pub mod store;
pub mod unpack_files;
