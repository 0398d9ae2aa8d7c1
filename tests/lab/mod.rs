//! Tests on the lab's real hosts, by topic. They need root. The Python files here are the lab itself.

mod backup;
mod certs;
mod clients;
mod connections;
mod diagnosis;
mod discovery;
mod gameday;
mod harness;
mod health;
mod keys;
mod logins;
mod maintenance;
mod membership;
mod packaging;
mod platforms;
mod recovery;
pub mod repair;
mod runs;
mod settings;
mod statefulset;
mod stories;
mod team;
mod upgrade;
mod v2;
