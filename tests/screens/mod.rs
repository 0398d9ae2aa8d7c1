//! Golden screens at 80 columns. After a change of text, run these tests with `INSTA_UPDATE=always` and review the diff.
mod diagnose;
mod health;
mod help;
mod history;
mod plan;
mod progress;
mod recover;
mod runs;
mod settings;
mod setup;
