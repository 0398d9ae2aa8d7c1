//! Values that a detached script must not contain, because it is stored on the host: secrets, and the commands of the inventory. They
//! are sent on its input.

use std::collections::BTreeMap;

use super::assign_variable;
use crate::base::quote::quote;
use crate::base::secret::{SecretSource, find_in_command, lookup};
use crate::cluster::host::Host;
use crate::op;
use crate::op::host::{Command, HostOp};

/// Names the file in which the values wait for the script, which reads it once and deletes it. It is in memory if the host has systemd.
macro_rules! secrets_file {
    () => {
        "secrets=$dir/secrets; [ \"$init\" != systemd ] || secrets=/run/etcdops-secrets/$run.${dir##*/}\n"
    };
}

/// Stores the values from the input.
pub(super) const STORE: &str = concat!(
    "umask 077; private_dir \"$root\"; try mkdir -p \"$dir\"\n",
    secrets_file!(),
    "if [ ! -e \"$dir/started\" ]; then\n",
    "  private_dir \"${secrets%/*}\"; rm -f \"$secrets\"\n",
    "  (set -C; cat >\"$secrets\") || fail disk-full \"cannot write $secrets\"\n",
    "fi\n"
);

/// Reads the stored values, and deletes their file.
pub(super) const LOAD: &str = concat!(secrets_file!(), ". \"$secrets\" || exit 126\nrm -f \"$secrets\"\n");

/// Assigns the values that the script of this operation must not contain, if it has any.
pub(super) fn format_assignments(op: &HostOp, host: &Host) -> Result<Option<String>, String> {
    match op {
        HostOp::Run(op::Run { command: Command::WithSecrets { secrets, .. }, .. })
        | HostOp::RunQuery(op::RunQuery { command: Command::WithSecrets { secrets, .. }, .. }) => {
            format_exports(secrets).map(Some)
        }
        HostOp::Freeze(_) | HostOp::Thaw(_) => {
            let mut text = String::new();
            let mut names = Vec::new();
            for (name, value) in op.script(host)?.values {
                assign_variable(&mut text, name, &value)?;
                // The output of the command is stored on the host, too: its secrets are hidden there.
                for secret in find_in_command(&value) {
                    let name = format!("etcdops_secret_{}", names.len());
                    assign_variable(&mut text, &name, secret.expose())?;
                    names.push(name);
                }
            }

            if !names.is_empty() {
                assign_variable(&mut text, "veiled", &names.join(" "))?;
                text.push_str(&format!("export veiled {}\n", names.join(" ")));
            }
            Ok(Some(text))
        }
        _ => Ok(None),
    }
}

/// `veiled` gets the names of the variables.
fn format_exports(secrets: &BTreeMap<String, String>) -> Result<String, String> {
    let mut text = String::new();
    for (name, from) in secrets {
        let secret = from.parse::<SecretSource>().ok().and_then(|source| lookup(&source));
        let secret = secret.ok_or_else(|| format!("the secret for ${name} is not known here: it comes from {from}"))?;
        text.push_str(&format!("{name}={}; export {name}\n", quote(secret.expose())));
    }
    let names: Vec<&str> = secrets.keys().map(String::as_str).collect();
    text.push_str(&format!("veiled={}; export veiled\n", quote(&names.join(" "))));
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::super::{ScriptVariables, Scripts};
    use super::*;
    use crate::op::Tag;

    #[test]
    fn secrets_are_kept_in_memory_on_a_host_with_systemd() {
        let host = Host::named("etcd-1");
        let scripts = Scripts { host: &host, cluster: "c" };
        let op = op::Run {
            command: Command::WithSecrets {
                secrets: BTreeMap::new(),
                command: Box::new(Command::Script("true".to_owned())),
            },
            become_root: true,
        };
        let tag = Tag { run: "2026-11-20-1304-k3f9".parse().unwrap(), key: "step.1".to_owned() };
        let text = scripts.build_detached(&op.into(), &tag, &ScriptVariables::new(), 9).unwrap().text;
        // Both sides: what the script knows of the host, and what it makes of that.
        assert!(text.contains("\ninit=systemd\n") || text.starts_with("init=systemd\n"), "{text}");
        assert!(text.contains("[ \"$init\" != systemd ] || secrets=/run/"), "{text}");
    }
}
