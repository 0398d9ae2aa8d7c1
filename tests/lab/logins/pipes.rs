//! Prompts of commands whose output goes to a pipe or a file.

use super::{count_failures, start_lab};
use crate::support::terminal::MENU;

/// Reads single keys while its input lasts, as `less` does.
const PAGER: &str = "{ stty -icanon </dev/tty; cat; stty icanon </dev/tty; }";

#[test]
fn a_redirected_command_prompts_only_if_the_operator_can_answer() {
    let lab = start_lab("ssh-code sudo-password");

    let output = lab.attend_at_shell("logs --timeout 60s | grep -c 'elected leader'").finish(0, 4);
    assert!(!output.contains("cannot ask"), "{output}");
    lab.attend_at_shell("logs --timeout 60s >saved").finish(0, 4);
    assert!(std::fs::read_to_string(lab.bastion().home().join("saved")).unwrap().contains("etcd-3"));

    let in_script = lab.attend("logs --timeout 60s >saved").finish(3, 0);
    assert!(in_script.contains("in a script that reads the output"), "{in_script}");
    let in_background = lab.attend_at_shell("logs --timeout 60s >saved & wait $!").finish(3, 0);
    assert!(in_background.contains("without a terminal"), "{in_background}");
    let in_pager = lab.attend_at_shell(&format!("logs --timeout 60s | {PAGER}")).finish(0, 0);
    assert!(in_pager.contains("while a pager reads the keyboard"), "{in_pager}");
    assert_eq!(count_failures(&lab), 0);

    // A scheduled job names the prompt, instead of the query that failed because of it.
    lab.etcdops(&["converge", "--repair", "--yes", "--scheduled", "1h"]).assert_output(12, &[]);
    let health = lab.etcdops(&["health", "--no-ssh", "-o", "json"]).stdout;
    assert!(health.contains("cannot log in to etcd-"), "{health}");

    // The state of the members went into the file, but a choice depends on it.
    for host in ["etcd-2", "etcd-3"] {
        lab.exec(host, "systemctl stop etcd");
    }
    let mut operator = lab.attend_at_shell("recover >saved");
    operator.answer_until(MENU);
    let saved = std::fs::read_to_string(lab.bastion().home().join("saved")).unwrap();
    let row = saved.lines().find(|line| line.contains("etcd-3")).unwrap();
    assert!(operator.output.contains(row), "{row}\n{}", operator.output);
    operator.press_ctrl_c();
}
