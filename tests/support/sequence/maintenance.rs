//! Plays the commands that delete backups or change single keys, and checks their results.

use super::judge::Rule;
use super::{Invocation, Runner, Testbed, Violation};

impl<T: Testbed> Runner<T> {
    /// The newest first.
    fn list_backups(&mut self, account: usize) -> Vec<String> {
        let output = self.testbed.run(account, &["backups", "list", "-o", "json"]).output;
        let json = &output[output.find('{').expect(&output)..];
        let listed: serde_json::Value = serde_json::Deserializer::from_str(json).into_iter().next().unwrap().unwrap();

        let backups = listed["backups"].as_array().expect(&output);
        backups.iter().map(|backup| backup["name"].as_str().unwrap().to_owned()).collect()
    }

    pub(super) fn name_backup(&mut self, account: usize, line: &str) -> String {
        if !line.contains("OLDEST") && !line.contains("NEWEST") {
            return line.to_owned();
        }

        let backups = self.list_backups(account);
        line.replace("NEWEST", &backups[0]).replace("OLDEST", &backups[backups.len() - 1])
    }

    pub(super) fn delete_backups(&mut self, invocation: &Invocation) -> Result<(), Violation> {
        let before = self.list_backups(invocation.account);
        // Without any backup, some faults have no recovery.
        if before.len() < 2 {
            return Ok(());
        }
        let command = self.name_backup(invocation.account, &invocation.line);

        self.run(invocation)?;

        let after = self.list_backups(invocation.account);
        let is_named = |name: &String| {
            let is_listed = |row: &str| row.contains(name) && row.contains("no rule keeps it");
            command.ends_with(name) || self.last.output.lines().any(is_listed)
        };
        if after.is_empty() || before.iter().any(|name| !after.contains(name) && !is_named(name)) {
            return Err(self.violation(
                Rule::DeletedOtherBackup,
                &invocation.line,
                format!("{before:?} became {after:?}"),
            ));
        }
        Ok(())
    }

    pub(super) fn restore_keys(&mut self, account: usize) -> Result<(), Violation> {
        if !self.has_one_leader() {
            return Ok(());
        }
        let deleted = self.testbed.write(2);
        let backup = self.testbed.run(account, &["backup", "--yes"]);
        self.testbed.delete(&deleted);
        self.restored.clear();
        if backup.code != Some(0) {
            return Ok(());
        }

        let line = "restore-keys --from NEWEST --prefix write-";
        self.run(&Invocation { account, line: line.to_owned(), ..Invocation::default() })?;
        if self.last.code != Some(0) {
            return Ok(());
        }

        let missing = &deleted - &self.testbed.truth().served();
        if !missing.is_empty() {
            return Err(self.violation(Rule::FalseSuccess, line, format!("{missing:?} are still missing")));
        }
        self.ledger.extend(deleted);
        Ok(())
    }

    pub(super) fn drop_v2_data(&mut self, account: usize) -> Result<(), Violation> {
        if !self.has_one_leader() {
            return Ok(());
        }
        self.testbed.write_v2_key();

        let line = "migrate-v2 --drop";
        self.run(&Invocation { account, line: line.to_owned(), ..Invocation::default() })?;

        if self.last.code == Some(0) && self.testbed.has_v2_key() {
            return Err(self.violation(Rule::FalseSuccess, line, "the v2 key is still there".to_owned()));
        }
        Ok(())
    }

    fn has_one_leader(&mut self) -> bool {
        self.testbed.settle();
        self.testbed.read_stores().len() == 1
    }
}
