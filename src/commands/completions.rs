//! `etcdops completions SHELL`: the script that makes a shell complete commands, flags, clusters, hosts, members and runs.

use crate::session::{Context, Exit, Failure};
use crate::ui::completion_scripts::{CompletedShell, script_for_shell};

#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "\
Examples:
  source <(etcdops completions bash)       # enable in the current shell
  source <(etcdops completions zsh)
  etcdops completions fish | source

To enable completion permanently, save the script as:
  bash  ~/.local/share/bash-completion/completions/etcdops
  zsh   _etcdops in a directory on $fpath
  fish  ~/.config/fish/completions/etcdops.fish")]
pub struct CompletionsArgs {
    /// Shell to complete: bash, zsh or fish
    #[arg(value_enum, hide_possible_values = true)]
    pub shell: CompletedShell,
}

pub fn run(context: &Context, args: &CompletionsArgs) -> Result<Exit, Failure> {
    context.ui.data(script_for_shell(args.shell));
    Ok(Exit::Done)
}
