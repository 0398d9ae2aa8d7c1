//! Creates the directories without which etcd's unit cannot start. Existing directories stay unchanged.

use super::script::{EntryPoint, Script};
use super::{ManualContext, Op};
use crate::base::quote::join;
use crate::cluster::host::Host;
use crate::host::service::{NewDirectory, ServiceState};

#[derive(Clone, Debug, PartialEq)]
pub struct MakeDirectories {
    /// Parents come first.
    pub directories: Vec<NewDirectory>,
    /// The owner of the private directories. Default: root.
    pub user: Option<String>,
    /// Default: the user's primary group.
    pub group: Option<String>,
}

impl MakeDirectories {
    /// Creates the missing directories that `is_wanted` accepts. `None`: there are none.
    pub fn for_service(service: &ServiceState, is_wanted: impl Fn(&str) -> bool) -> Option<Self> {
        let missing = service.storage.directories.to_create().iter();
        let directories: Vec<NewDirectory> = missing.filter(|one| is_wanted(&one.path)).cloned().collect();
        let user = service.unit.user.clone();
        let group = service.storage.directories.group.clone();
        (!directories.is_empty()).then_some(Self { directories, user, group })
    }
}

impl Op for MakeDirectories {
    fn description(&self) -> String {
        let paths: Vec<&str> = self.directories.iter().map(|one| one.path.as_str()).collect();
        format!("create {}", paths.join(", "))
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        let line = |one: &NewDirectory| format!("{} {}", if one.is_private { 700 } else { 755 }, one.path);
        let lines: Vec<String> = self.directories.iter().map(line).collect();
        Ok(Script::new(EntryPoint::MakeDirectories)
            .with("directories", lines.join("\n"))
            .with_optional("user", self.user.as_ref())
            .with_optional("group", self.group.as_ref()))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        let user = self.user.as_deref().unwrap_or("root");
        let command = |one: &NewDirectory| {
            let (mode, owner) = if one.is_private { ("700", user) } else { ("755", "root") };
            join(["install", "-d", "-m", mode, "-o", owner, &one.path])
        };
        Some(self.directories.iter().map(command).collect())
    }
}
