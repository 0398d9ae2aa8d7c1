//! The fixtures of release 0.5.0.

use super::{Release, lab_with_keys, recovery};
use crate::support::cli::Cli;

const RELEASE: Release = Release("0.5.0");

#[test]
fn the_inventory_and_the_runbook_are_read_as_before() {
    RELEASE.assert_works_without_a_cluster(&Cli::new());
}

#[test]
fn on_hosts_an_unfinished_run_is_resumed_and_a_saved_plan_is_applied() {
    RELEASE.resume_and_apply(&lab_with_keys());
}

#[test]
fn saved_plans_and_the_last_known_state_are_written_as_they_were_read() {
    recovery::round_trip_plans_and_state(RELEASE);
}

#[test]
fn on_hosts_backups_key_lists_and_undo_records_are_used() {
    recovery::use_backup_store(RELEASE);
}

#[test]
fn on_hosts_a_saved_plan_of_a_recovery_is_applied() {
    recovery::apply_recovery_plan(RELEASE);
}

#[test]
fn on_hosts_run_summaries_are_listed_and_a_killed_recovery_is_resumed() {
    recovery::resume_recovery(RELEASE);
}

#[test]
fn a_pin_keeps_its_backup() {
    recovery::assert_pin_keeps_backup(RELEASE);
}
