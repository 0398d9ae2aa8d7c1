//! Unix accounts on the bastion. They exist only in the lab's mount namespace.

use std::path::PathBuf;
use std::process::Command;

use super::bastion::{entry_script, run_as_root};
use super::{COMMAND_TIMEOUT, ETCDOPS, Finished, Lab};

/// Arguments: the lab's directory, the binary, and the names of the accounts.
const CREATE: &str = r#"
set -eu
lab=$1 binary=$2 team=$1/team uid=61000
shift 2
mkdir -m 755 "$team"
cp /etc/passwd /etc/group "$team"
echo "etcdops:x:$uid:$(echo "$*" | tr ' ' ,)" >>"$team/group"
for name in "$@"; do
    uid=$((uid + 1)) home=$team/$name
    echo "$name:x:$uid:$uid::$home:/bin/sh" >>"$team/passwd"
    echo "$name:x:$uid:" >>"$team/group"
    mkdir -m 700 "$home" "$home/.ssh"
    cp "$lab/ssh/id" "$home/.ssh/id"
    sed "s|$lab/ssh/id|$home/.ssh/id|" "$lab/ssh/config" >"$home/.ssh/config"
    grep -v "$lab/ssh/config" "$lab/etcdops.yaml" >"$home/etcdops.yaml"
    echo "    backups: {store: $team/store, group: etcdops, keep: {last: 2}}" >>"$home/etcdops.yaml"
    chown -R "$uid:$uid" "$home"
done
install -d -m 2770 -g 61000 "$team/store"
# The build directory may be closed to other accounts.
mkdir -m 755 "$team/bin"
touch "$team/bin/etcdops"
mount --bind "$binary" "$team/bin/etcdops"
mount --bind "$team/passwd" /etc/passwd
mount --bind "$team/group" /etc/group
"#;

/// An account with a private home directory, its own copy of the inventory, and the backup store of the group
/// `etcdops`.
pub struct Account {
    lab: PathBuf,
    name: &'static str,
}

pub(super) fn as_root_in(lab: &std::path::Path) -> Command {
    let mut command = run_as_root(&[]);
    command.args(["env", "--unset=SUDO_UID"]).arg(entry_script(lab, "bastion")).current_dir("/");
    command
}

impl Lab {
    /// Runs a shell script as root with the umask of the packaged timer, and with the inventory of this account.
    pub fn run_as_root_with(&self, account: &Account, script: &str) -> Finished {
        let team = self.dir().join("team");
        let prepare = format!("mkdir -p root; cp {}/etcdops.yaml root; cd root; umask 077", account.name);
        let mut command = as_root_in(self.dir());
        command.args(["env", "--ignore-environment", &format!("HOME={}/root", team.display())]);
        command.arg(format!("PATH={}/bin:/usr/bin:/bin", team.display()));
        command.args(["timeout", COMMAND_TIMEOUT, "sh", "-c", &format!("cd $HOME/..; {prepare}\n{script}")]);
        command.output().unwrap().into()
    }

    /// Creates the accounts. A lab can have one set of them.
    pub fn accounts<const N: usize>(&self, names: [&'static str; N]) -> [Account; N] {
        let mut create = as_root_in(self.dir());
        create.args(["sh", "-c", CREATE, "sh"]).arg(self.dir()).arg(ETCDOPS).args(names);
        Finished::from(create.output().unwrap()).expect_success();
        names.map(|name| Account { lab: self.dir().to_owned(), name })
    }
}

impl Account {
    /// Runs a shell script in the account's home directory, without a terminal.
    pub fn sh(&self, script: &str) -> Finished {
        let name = self.name;
        let team = self.lab.join("team");
        let mut command = as_root_in(&self.lab);
        command.args(["setpriv", "--reuid", name, "--regid", name, "--init-groups", "env", "--ignore-environment"]);
        command.args([format!("HOME={}/{name}", team.display()), format!("PATH={}/bin:/usr/bin:/bin", team.display())]);
        command.args(["timeout", COMMAND_TIMEOUT, "sh", "-c", &format!("cd; umask 077\n{script}")]);
        command.output().unwrap().into()
    }

    pub fn etcdops(&self, arguments: &str) -> Finished {
        self.sh(&format!("exec etcdops {arguments}"))
    }

    /// Starts a run, and kills it once its journal has a record of `kind` for a step whose path ends with `step`.
    #[track_caller]
    pub fn killed_at(&self, kind: &str, step: &str, arguments: &str) {
        let script = format!(
            r#"touch started; etcdops {arguments} --yes >killed.log 2>&1 & run=$!
            until find .local/state/etcdops/runs -name journal.jsonl -newer started -exec cat {{}} + 2>/dev/null |
                grep -q '"{kind}":{{"step":"[^"]*{step}"'; do
                kill -0 $run || {{ cat killed.log; exit 1; }}
            done
            kill -KILL $run; wait $run; [ $? = 137 ]"#
        );
        self.sh(&script).expect_success();
    }
}
