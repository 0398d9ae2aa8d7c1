//! Turns operations on a host into shell scripts. They are POSIX; every value in them is quoted; they never contain a secret.
//!
//! Files on a host, all in a state directory with mode 0700 (`/var/lib/etcdops`, or `<process_dir>/state` for the kind `process`):
//! - `<cluster>.run`: the marker of the active run, with the unit of its etcd
//! - `<cluster>.fenced`: the fence
//! - `<run>/journal`: the copy of the journal
//! - `<run>/<key>/`: a detached change
//! - `<run>/replaced/`: files before a change
//! - `<run>/lock`: held during any change of the run
//!
//! Kind `process` (the playground) has these files in `Service.process_dir`:
//! - `argv` and `env`: one word or `NAME=value` per line (the process gets exactly these, PATH, HOME, and the additions of overrides)
//! - `pid`: `PID STARTTICKS` (if it is missing or outdated, etcd does not run)
//! - `log`, `data`, `state`

mod secrets;

use super::frame::encode_base64;
use crate::base::hash::sha256_hex;
use crate::base::id::RunId;
use crate::base::quote::quote;
use crate::cluster::host::{Host, encode_cluster_name};
use crate::host::service;
use crate::op;
use crate::op::host::script::{EntryPoint, Fragment, Script, ScriptVariables, strip_comments};
use crate::op::host::{HostOp, Tag};

/// What a script reads from its input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Feed {
    /// Nothing. The input stays open, and the script is ended when it closes with the connection.
    Lifeline,
    Bytes(Vec<u8>),
}

/// A script with its input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Payload {
    pub(super) text: String,
    pub(super) feed: Feed,
    /// It does no harm if the script runs twice, or after its caller has given up.
    pub(super) is_repeatable: bool,
}

/// Builds the scripts for one host.
#[derive(Clone, Copy, Debug)]
pub(super) struct Scripts<'a> {
    pub(super) host: &'a Host,
    pub(super) cluster: &'a str,
}

impl Scripts<'_> {
    /// A query, or a change that is made in place: bookkeeping, or a change without a tag.
    pub(super) fn build_direct(&self, op: &HostOp, values: &ScriptVariables) -> Result<Payload, String> {
        let feed = match op.stdin()? {
            Some(text) => Feed::Bytes(text.into_bytes()),
            None if op.is_change() => Feed::Bytes(Vec::new()),
            None => Feed::Lifeline,
        };
        let mut text = self.build_body(op, None, values)?;
        if let (
            HostOp::WriteFile(_)
            | HostOp::Upgrade(_)
            | HostOp::Reconfigure(_)
            | HostOp::Restore(_)
            | HostOp::AppendWal(_),
            Some(content),
        ) = (op, op.stdin()?)
        {
            let create_scratch = "scratch=$(new_scratch) || fail disk-full 'no temporary folder'\nat_end 'rm -rf -- \"$scratch\"'\ninput=$scratch/input\n";
            text = text.replacen(LOCATE_INPUT, &format!("{create_scratch}{}", store_input(&content)), 1);
        }
        let is_repeatable = !op.is_change() || matches!(op, HostOp::AppendJournal(append) if append.requires_marker);
        Ok(Payload { text, feed, is_repeatable })
    }

    /// Starts the change detached, unless it was started already, and waits at most `wait_seconds` for its end.
    pub(super) fn build_detached(
        &self,
        op: &HostOp,
        tag: &Tag,
        values: &ScriptVariables,
        wait_seconds: u64,
    ) -> Result<Payload, String> {
        let body = self.build_body(op, Some(&tag.run), values)?;
        let mut text = self.build_preamble(Some(&tag.run))?;
        self.set_tag_variables(&mut text, tag)?;
        assign_variable(&mut text, "bound", &wait_seconds.to_string())?;
        assign_variable(&mut text, "body", &encode_base64(body.as_bytes()))?;
        text.push_str(&EntryPoint::StartDetached.assemble_functions(service::manager_for_host(self.host)));

        let feed = match op.stdin()? {
            Some(content) => {
                text.push_str("umask 077; private_dir \"$root\"; try mkdir -p \"$dir\"; input=$dir/input\n");
                text.push_str(&format!("if [ ! -e \"$dir/started\" ]; then\n{}fi\n", store_input(&content)));
                Feed::Bytes(content.into_bytes())
            }
            None => match secrets::format_assignments(op, self.host)? {
                Some(assignments) => {
                    text.push_str(secrets::STORE);
                    Feed::Bytes(assignments.into_bytes())
                }
                None => Feed::Lifeline,
            },
        };

        text.push_str(EntryPoint::StartDetached.command());
        text.push('\n');
        Ok(Payload { text, feed, is_repeatable: false })
    }

    /// One step of an operation that takes several.
    pub(super) fn build_step(&self, step: &Script, feed: Feed) -> Result<Payload, String> {
        let mut text = self.build_preamble(None)?;
        assign_variables(&mut text, &step.values)?;
        self.append_call(&mut text, step);
        Ok(Payload { text, is_repeatable: feed == Feed::Lifeline, feed })
    }

    fn set_tag_variables(&self, text: &mut String, tag: &Tag) -> Result<(), String> {
        let safe = |c: char| c.is_ascii_alphanumeric() || "_.,@+=-".contains(c);
        if tag.key.is_empty() || tag.key.starts_with('.') || tag.key.len() > 150 || !tag.key.chars().all(safe) {
            return Err(format!("`{}` is not a valid directory name for the host", tag.key));
        }
        // An `@` would make the unit an instance of a template.
        let unit = tag.key.replace(|c: char| !c.is_ascii_alphanumeric() && !"-._".contains(c), "_");
        let job = format!("etcdops-{}-{}-{unit}", tag.run, encode_cluster_name(self.cluster));
        assign_variable(text, "key", &tag.key)?;
        assign_variable(text, "job", &job)
    }

    fn build_preamble(&self, run: Option<&RunId>) -> Result<String, String> {
        let service = &self.host.service;
        let dir = service.process_dir.as_ref().map(|path| path.display().to_string());
        let init = if service::manager_for_host(self.host).has_systemd() { "systemd" } else { "" };
        let root = self.host.state_root();
        let keep = run.map_or_default(|run| format!("{root}/{run}/replaced"));
        let mut text = String::new();
        for (name, value) in [
            ("init", init),
            ("unit", service.unit.trim_end_matches(".service")),
            ("folder", dir.as_deref().unwrap_or_default()),
            ("root", &root),
            ("cluster", &encode_cluster_name(self.cluster)),
            ("run", run.map_or("", RunId::as_str)),
            ("keep", &keep),
        ] {
            assign_variable(&mut text, name, value)?;
        }
        text.push_str("login=${SUDO_USER:-}\n");
        text.extend(strip_comments(Fragment::Common.text()));
        Ok(text)
    }

    /// The script that runs the operation and reports its response. With a `run` it is stored on the host.
    fn build_body(&self, op: &HostOp, run: Option<&RunId>, values: &ScriptVariables) -> Result<String, String> {
        let script = op.script(self.host)?;
        let mut text = self.build_preamble(run.or(op.run_id()))?;
        text.push_str(LOCATE_INPUT);
        // All values of these two are among those that a stored script must not contain.
        if !matches!(op, HostOp::Freeze(_) | HostOp::Thaw(_)) {
            assign_variables(&mut text, &script.values)?;
        }
        if let Some(assignments) = secrets::format_assignments(op, self.host)? {
            text.push_str(if run.is_some() { secrets::LOAD } else { &assignments });
        }
        assign_variables(&mut text, values)?;
        match op {
            HostOp::Stop(op::Stop { start_again: Some(_), .. }) => {
                let start = op::Start { enable: false, unfence: false };
                assign_variable(
                    &mut text,
                    "start_script",
                    &self.build_body(&start.into(), None, &ScriptVariables::new())?,
                )?;
            }
            HostOp::Detached(op::Detached { tag }) => self.set_tag_variables(&mut text, tag)?,
            _ => {}
        }
        self.append_call(&mut text, &script);
        Ok(text)
    }

    fn append_call(&self, text: &mut String, script: &Script) {
        text.push_str(&script.entry_point.assemble(service::manager_for_host(self.host)));
    }
}

/// Finds the files that were sent for a change: a detached script gets the path of their directory.
const LOCATE_INPUT: &str =
    "if [ -n \"${1:-}\" ]; then dir=$1 input=$1/input reserve=$1/reserve login=$(cat \"$1/login\"); fi\n";

/// Stores the rest of the input in `$input`. A broken connection looks like the end of the input, so the digest must match.
fn store_input(content: &str) -> String {
    let sha256 = sha256_hex(content.as_bytes());
    format!(
        "cat >\"$input\" || fail disk-full \"cannot write $input\"\n\
         [ \"$(digest \"$input\")\" = {sha256} ] || fail lost 'only a part of the content arrived'\n"
    )
}

fn assign_variables(text: &mut String, values: &ScriptVariables) -> Result<(), String> {
    values.iter().try_for_each(|(name, value)| assign_variable(text, name, value))
}

fn assign_variable(text: &mut String, name: &str, value: &str) -> Result<(), String> {
    if value.contains('\0') {
        return Err(format!("the value of {name} holds a NUL byte, which no shell can take"));
    }
    text.push_str(name);
    text.push('=');
    text.push_str(&quote(value));
    text.push('\n');
    Ok(())
}
