//! The shell completion scripts. At each TAB they call etcdops for the candidates, and show nothing if it fails.

/// Set by the scripts to the name of the shell: the program then prints the candidates at the cursor.
pub const VARIABLE: &str = "ETCDOPS_COMPLETE";

/// Shells that are completed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum CompletedShell {
    Bash,
    Zsh,
    Fish,
}

impl CompletedShell {
    /// The file that the shell loads from its directory of completions.
    pub fn file_name(self) -> &'static str {
        match self {
            Self::Bash => "etcdops.bash",
            Self::Zsh => "_etcdops",
            Self::Fish => "etcdops.fish",
        }
    }
}

/// The script of a shell.
pub fn script_for_shell(shell: CompletedShell) -> &'static str {
    match shell {
        CompletedShell::Bash => BASH,
        CompletedShell::Zsh => ZSH,
        CompletedShell::Fish => FISH,
    }
}

/// The whole line goes to the program: bash has broken the words at `=` and `:`.
const BASH: &str = r#"# Completion of etcdops for bash. Made by `etcdops completions bash`.
_etcdops() {
    local IFS=$'\n'
    COMPREPLY=($(ETCDOPS_COMPLETE=bash COMP_LINE="$COMP_LINE" COMP_POINT="$COMP_POINT" COMP_WORDBREAKS="$COMP_WORDBREAKS" \
        "${COMP_WORDS[0]}" 2>/dev/null)) || COMPREPLY=()
    if [[ ${#COMPREPLY[@]} -eq 1 && ${COMPREPLY[0]} == *[=/:,] ]]; then
        compopt -o nospace 2>/dev/null
    fi
    return 0
}
complete -F _etcdops etcdops
"#;

/// Values and what is shown for them are handed over apart, so that values may hold colons.
const ZSH: &str = r#"#compdef etcdops
# Completion of etcdops for zsh. Made by `etcdops completions zsh`.
_etcdops() {
    local -a lines values shown open open_shown
    local line value tilde=
    local -i width=0
    lines=("${(@f)$(ETCDOPS_COMPLETE=zsh "${(Q)words[1]}" -- "${(@Q)words[1,CURRENT]}" 2>/dev/null)}")
    # compadd would quote a leading tilde, so keep it out of the matches.
    compset -P '\~/' && tilde='~/'
    for line in "${lines[@]}"; do
        value="${line%%$'\t'*}"
        (( $#value > width )) && width=$#value
    done
    for line in "${lines[@]}"; do
        value="${line%%$'\t'*}"
        [[ -n "$value" ]] || continue
        [[ "$line" == *$'\t'* ]] && line="${(r:width:)value}  -- ${line#*$'\t'}"
        line="${line[1,COLUMNS-1]}"
        value="${value#"$tilde"}"
        if [[ "$value" == *[=/:,] ]]; then
            open+=("$value")
            open_shown+=("$line")
        else
            values+=("$value")
            shown+=("$line")
        fi
    done
    (( $#open )) && compadd -V etcdops-open -l -S '' -d open_shown -a open
    (( $#values )) && compadd -V etcdops -l -d shown -a values
    return 0
}
if [[ "$funcstack[1]" == _etcdops ]]; then
    _etcdops "$@"
elif (( $+functions[compdef] )); then
    compdef _etcdops etcdops
fi
"#;

const FISH: &str = r"# Completion of etcdops for fish. Made by `etcdops completions fish`.
function __etcdops_complete
    set -l words (commandline --current-process --tokenize --cut-at-cursor)
    set -l current (commandline --current-token --cut-at-cursor)
    ETCDOPS_COMPLETE=fish $words[1] -- $words $current 2>/dev/null
end
complete --command etcdops --no-files --keep-order --arguments '(__etcdops_complete)'
";
