//! The steps of the chain. After each of them, the caller verifies the keys and voters of every member.

use super::site::{Checked, Member, StepContext, eventually, require};

pub struct Step {
    pub name: &'static str,
    pub changes_cluster: bool,
    pub run: fn(&mut StepContext) -> Checked<Outcome>,
}

pub const STEPS: [Step; 8] = [
    Step { name: "init", changes_cluster: false, run: init },
    Step { name: "health", changes_cluster: false, run: health },
    Step { name: "logs", changes_cluster: false, run: logs },
    Step { name: "debug-log", changes_cluster: true, run: debug_log },
    Step { name: "replace", changes_cluster: true, run: replace_member },
    Step { name: "restore", changes_cluster: true, run: backup_and_restore },
    Step { name: "survivor", changes_cluster: true, run: recover_from_survivor },
    Step { name: "restart", changes_cluster: true, run: restart },
];

#[derive(Clone, Copy)]
pub enum Outcome {
    Worked,
    /// etcdops refused without a change, and its advice worked.
    Advised,
}

impl Outcome {
    pub fn label(self) -> &'static str {
        match self {
            Self::Worked => "ok",
            Self::Advised => "refused, advice works",
        }
    }
}

/// Conditions under which etcdops cannot work, the setting that it must advise, and a command that applies the advice.
const OBSTACLES: [(&[&str], &str, &str); 1] = [(
    &["firewall", "no-forwarding"],
    "AllowTcpForwarding",
    "sed -i 's/AllowTcpForwarding no/AllowTcpForwarding local/' /etc/ssh/sshd_config.d/* && systemctl restart ssh",
)];

fn mentions(output: &str, fragment: &str) -> Checked {
    require(output.contains(fragment), || format!("expected `{fragment}` in:\n{output}"))
}

fn last_member(context: &StepContext) -> Member {
    context.layout.members.last().unwrap().clone()
}

fn lose_data(context: &StepContext, member: &Member) -> Checked {
    context.on(member, &format!("{} && rm -r {}", context.layout.stop, member.data_dir)).map(drop)
}

/// Sets the variables that a refusal lists in the compose file, and recreates the container without starting it.
fn edit_compose_file(context: &StepContext, member: &Member, refusal: &str) -> Checked {
    let is_variable = |word: &&str| word.starts_with("ETCD_") && word.contains('=');
    let variables: Vec<&str> = refusal.split_whitespace().filter(is_variable).collect();
    require(!variables.is_empty(), || format!("the refusal lists no lines to edit:\n{refusal}"))?;
    context.on(member, &format!("compose-create {}", variables.join(" "))).map(drop)
}

fn init(context: &mut StepContext) -> Checked<Outcome> {
    let command = ["init", "etcd-1", "--yes"];
    let mut outcome = Outcome::Worked;
    for (conditions, advice, remedy) in OBSTACLES {
        if conditions.iter().all(|needed| context.conditions.iter().any(|condition| condition == needed)) {
            let refusal = context.etcdops(&command);
            context.on_all(remedy)?;
            mentions(&refusal.stderr, advice)?;
            require(refusal.code != Some(0) && !context.has_inventory(), || format!("not refused: {refusal:#?}"))?;
            outcome = Outcome::Advised;
        }
    }
    context.exits(0, &command)?;
    context.exits(0, &["config", "check"])?;
    Ok(outcome)
}

fn health(context: &mut StepContext) -> Checked<Outcome> {
    let report = context.exits(0, &["health"])?;
    context.layout.members.iter().try_for_each(|member| mentions(&report, &member.name))?;
    Ok(Outcome::Worked)
}

fn logs(context: &mut StepContext) -> Checked<Outcome> {
    let lines = context.exits(0, &["logs", "--grep", "ready to serve client requests"])?;
    for member in &context.layout.members {
        let is_own = |line: &str| line.contains("ready to serve") && line.contains(member.host.as_str());
        let is_named = |line: &str| line.contains("ready to serve") && line.contains(member.name.as_str());
        require(lines.lines().any(|line| is_own(line) || is_named(line)), || {
            format!("no line of {}:\n{lines}", member.host)
        })?;
    }
    Ok(Outcome::Worked)
}

/// At level debug, etcd logs each request with its key.
fn logs_request(context: &StepContext, member: &Member, key: &str) -> Checked<bool> {
    context.etcdctl(member, &["get", key])?;
    Ok(context.lab.try_exec(&member.host, &format!("{} | grep -q {key}", context.layout.debug_lines)).code == Some(0))
}

fn debug_log(context: &mut StepContext) -> Checked<Outcome> {
    let member = last_member(context);
    let is_on = || eventually(|| require(logs_request(context, &member, "while-on")?, || "no debug lines".to_owned()));
    let on = ["debug-log", "on", &member.name, "--yes"];
    if !context.layout.has_unit {
        let refusal = context.refuses(&on)?;
        context.exits(0, &["stop", &member.name, "--yes"])?;
        edit_compose_file(context, &member, &refusal)?;
        context.exits(0, &["start", &member.name, "--yes"])?;
        is_on()?;
        return Ok(Outcome::Advised);
    }
    context.exits(0, &on)?;
    is_on()?;
    context.exits(0, &["debug-log", "off", &member.name, "--yes"])?;
    // A line takes a moment to reach the journal, so the second call also looks for that of the first request.
    for _ in 0..2 {
        require(!logs_request(context, &member, "while-off")?, || "debug logging is still on".to_owned())?;
    }
    Ok(Outcome::Worked)
}

fn replace_member(context: &mut StepContext) -> Checked<Outcome> {
    let member = last_member(context);
    let command = ["replace-member", &member.name, "--yes"];
    if context.layout.members.len() == 1 {
        return replace_only_member(context, &member);
    }
    context.add_key()?;
    eventually(|| {
        // A wiped member rejoins by itself if its peers respond too late to reject it, and a new leader has not seen its log.
        if context.etcdctl(&member, &["get", "/chain/0", "--command-timeout=3s"]).is_ok() {
            lose_data(context, &member)?;
            if context.layout.has_unit {
                // With Restart=, the unit now fails in a loop.
                context.on(&member, &context.layout.start)?;
            }
        }
        let report = context.exits(10, &["health"])?;
        if context.layout.has_unit {
            return mentions(&report, "etcdops replace-member");
        }
        mentions(&report, "`replace-member` cannot run yet")?;
        mentions(&report, "ETCD_INITIAL_CLUSTER_STATE=existing")?;
        mentions(&report, &format!("etcdops replace-member {}", member.name))
    })?;
    if context.layout.has_unit {
        context.exits(0, &command)?;
        return Ok(Outcome::Worked);
    }
    edit_compose_file(context, &member, &context.refuses(&command)?)?;
    context.exits(0, &command)?;
    Ok(Outcome::Advised)
}

/// Without its only member, the cluster has no quorum to add another.
fn replace_only_member(context: &StepContext, member: &Member) -> Checked<Outcome> {
    context.exits(0, &["backup", "--yes"])?;
    lose_data(context, member)?;
    mentions(&context.refuses(&["replace-member", &member.name, "--yes"])?, "etcdops health")?;
    mentions(&context.etcdops(&["health"]).stdout, "Run: etcdops recover\n")?;
    follow_advice_to_recover_fully(context, &["recover", "--yes"])
}

fn backup_and_restore(context: &mut StepContext) -> Checked<Outcome> {
    context.add_key()?;
    context.exits(0, &["backup", "--yes"])?;
    context.put("/chain/after-the-backup")?;
    context.on_all(&context.layout.stop)?;
    // The first host loses the whole data directory, and the others its content.
    for (index, member) in context.layout.members.iter().enumerate() {
        context.on(member, &format!("rm -r {}{}", member.data_dir, if index == 0 { "" } else { "/member" }))?;
    }
    context.exits(0, &["recover", "--from-backup", "--yes"])?;
    Ok(Outcome::Worked)
}

fn recover_from_survivor(context: &mut StepContext) -> Checked<Outcome> {
    context.add_key()?;
    context.verify()?;
    let survivor = &context.layout.members[context.layout.members.len() / 2];
    let lost: Vec<&Member> = context.layout.members.iter().filter(|member| member.host != survivor.host).collect();
    let command = ["recover", "--force-new-cluster", "--yes"];
    if lost.is_empty() {
        context.on(survivor, &context.layout.stop)?;
        return follow_advice_to_recover_fully(context, &command);
    }
    lose_quorum(context, survivor, &lost)?;
    if context.layout.has_unit {
        context.exits(0, &command)?;
        return Ok(Outcome::Worked);
    }
    follow_advice_to_recover_fully(context, &command)?;
    context.verify()?;

    // The manual names this method for containers.
    lose_quorum(context, survivor, &lost)?;
    context.exits(0, &["recover", "--from-copy", "--yes"])?;
    Ok(Outcome::Advised)
}

fn lose_quorum(context: &StepContext, survivor: &Member, lost: &[&Member]) -> Checked {
    lost.iter().try_for_each(|member| lose_data(context, member))?;
    eventually(|| {
        let status = context.etcdctl(survivor, &["endpoint", "status"])?;
        require(status[0]["Status"]["leader"].is_null(), || format!("the survivor still has a leader: {status}"))
    })
}

fn follow_advice_to_recover_fully(context: &StepContext, refused_command: &[&str]) -> Checked<Outcome> {
    mentions(&context.refuses(refused_command)?, "etcdops recover --full")?;
    context.exits(0, &["recover", "--full", "--yes"])?;
    Ok(Outcome::Advised)
}

/// The configuration that the other steps left must start the same cluster again.
fn restart(context: &mut StepContext) -> Checked<Outcome> {
    context.add_key()?;
    context.on_all(&format!("{} && systemctl daemon-reload", context.layout.stop))?;
    context.on_all(&context.layout.start)?;
    context.verify()?;
    eventually(|| {
        let report = context.exits(0, &["health", "-o", "json"])?;
        let of_runs = ["override-active", "host-fenced", "host-frozen", "run-unfinished", "backup-missing"];
        require(!of_runs.iter().any(|code| report.contains(code)), || format!("the runs left a warning:\n{report}"))
    })?;
    if !context.layout.has_unit {
        // Elsewhere, `debug-log` or a recovery has already made etcdops restart a member.
        let member = last_member(context);
        let before = context.on(&member, "pgrep -x etcd")?;
        context.exits(0, &["restart", &member.name, "--yes"])?;
        require(context.on(&member, "pgrep -x etcd")? != before, || "etcd was not restarted".to_owned())?;
    }
    Ok(Outcome::Worked)
}
