//! Runs and suggests etcdops commands for the playground, so that they cannot reach another cluster.

use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use crate::base::quote::{join, quote};
use crate::playground::layout::{CLUSTER, inventory_path};
use crate::session::Context;
use crate::session::settings::{self, GlobalOptions};
use crate::transport::process::{self, Streams};
use crate::ui::program_path;

pub(super) struct Launcher<'a> {
    pub(super) context: &'a Context,
    /// The playground's directory.
    pub(super) root: &'a Path,
}

impl<'a> Launcher<'a> {
    pub(super) fn new(context: &'a Context, root: &'a Path) -> Self {
        Self { context, root }
    }

    /// The command line as the operator can paste it. `command` has no quoted words.
    pub(super) fn describe(&self, command: &str) -> String {
        format!("etcdops {}", join(self.arguments(command)))
    }

    /// Runs the command on this terminal.
    pub(super) async fn run(&self, command: &str) -> io::Result<ExitStatus> {
        process::spawn_self(&self.arguments(command), &self.environment(), Streams::Inherited)?.wait().await
    }

    /// Returns the command's messages if it fails.
    pub(super) async fn run_silently(&self, command: &str) -> Result<(), String> {
        let child = process::spawn_self(&self.arguments(command), &self.environment(), Streams::StderrOnly);
        let output = child.map_err(|error| error.to_string())?.wait_with_output().await;
        let output = output.map_err(|error| error.to_string())?;

        if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()) }
    }

    fn arguments(&self, command: &str) -> Vec<String> {
        let mut arguments = Vec::new();
        if !command.starts_with("playground ") {
            if !self.is_found_by_name() {
                arguments.extend(["--config".to_owned(), inventory_path(self.root).display().to_string()]);
            }
            arguments.extend(["--cluster".to_owned(), CLUSTER.to_owned()]);
        }

        arguments.extend(command.split(' ').map(str::to_owned));
        arguments
    }

    /// Whether `--cluster playground` is enough. The operator's inventory may be invalid, or have a cluster of that name.
    fn is_found_by_name(&self) -> bool {
        let Ok(loaded) = settings::load_inventory(&GlobalOptions::default(), &self.context.process_env()) else {
            return false;
        };
        loaded.inventory.cluster(CLUSTER).is_some_and(|entry| Path::new(&entry.file) == inventory_path(self.root))
    }

    fn environment(&self) -> Vec<(String, String)> {
        let process_env = self.context.process_env();
        let mut environment = process_env.environment.without_cluster_variables();
        environment.push(("ETCDOPS_CONFIG".to_owned(), inventory_path(self.root).display().to_string()));

        let inherited = process_env.environment.get(program_path::VARIABLE).map(str::to_owned);
        let program = inherited.or_else(|| find_program_path(self.context));
        environment.extend(program.map(|path| (program_path::VARIABLE.to_owned(), path)));
        environment
    }
}

/// Lets suggested commands name this binary, if typing `etcdops` would not run it. That is so after `make try`.
pub(super) fn name_program_by_path(context: &Context) {
    if let Some(path) = find_program_path(context) {
        context.ui.set_program_path(path);
    }
}

/// The path of this binary, quoted for a shell. `None`: it is the `etcdops` on the `PATH`.
fn find_program_path(context: &Context) -> Option<String> {
    let own = std::env::current_exe().ok()?;
    let search_path = context.process_env().environment.get("PATH").unwrap_or_default().to_owned();
    let first = std::env::split_paths(&search_path).find_map(|dir| dir.join("etcdops").canonicalize().ok());
    if first.as_ref() == Some(&own) {
        return None;
    }

    let relative = std::env::current_dir().ok().and_then(|dir| own.strip_prefix(dir).ok().map(PathBuf::from));
    let path = match relative {
        // A shell would search the `PATH` for a name without a slash.
        Some(relative) if relative.components().count() == 1 => Path::new(".").join(relative),
        Some(relative) => relative,
        None => own,
    };
    Some(quote(&path.to_string_lossy()))
}
