//! `etcdops generate` (hidden): writes the repository's generated files.

use std::path::PathBuf;

use clap::ValueEnum;

use crate::base::files::write_public;
use crate::session::{Exit, Failure};
use crate::ui::completion_scripts::{CompletedShell, script_for_shell};

#[derive(Clone, Debug, clap::Subcommand)]
pub enum GenerateCommand {
    /// Write the completion scripts
    Completions {
        /// Output directory
        #[arg(value_name = "DIR")]
        folder: PathBuf,
    },
    /// Write the man pages
    Man {
        /// Output directory
        #[arg(value_name = "DIR")]
        folder: PathBuf,
    },
}

/// `root` is the command tree, for the man pages.
pub fn run(what: &GenerateCommand, root: clap::Command) -> Result<Exit, Failure> {
    let (dir, files) = match what {
        GenerateCommand::Completions { folder: dir } => {
            let shells = CompletedShell::value_variants().iter();
            (
                dir,
                shells
                    .map(|shell| (shell.file_name().to_owned(), script_for_shell(*shell).as_bytes().to_vec()))
                    .collect(),
            )
        }
        GenerateCommand::Man { folder: dir } => (dir, pages(root)),
    };
    for (name, content) in files {
        write_public(&dir.join(name), &content).map_err(|error| Failure::from_error(Exit::Refused, &error))?;
    }
    Ok(Exit::Done)
}

/// `etcdops.1`, `etcdops-health.1`, `etcdops-backups-list.1`, …
fn pages(root: clap::Command) -> Vec<(String, Vec<u8>)> {
    let mut root = root.disable_help_subcommand(true);
    root.build();
    let mut found = Vec::new();
    let mut left = vec![root];
    while let Some(command) = left.pop() {
        let shown = command.get_subcommands().filter(|inner| !inner.is_hide_set());
        left.extend(shown.cloned());
        let page = clap_mangen::Man::new(command);
        let mut text = Vec::new();
        // Into memory: nothing can fail.
        let _ = page.render(&mut text);
        found.push((page.get_filename(), text));
    }
    found
}
