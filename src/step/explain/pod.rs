//! Explains why the pod of a member does not work, from its status and the log of its last exit.

use super::line::{extract_message, is_fatal};
use super::{Explanation, Reason, SINGLE_HOST, find_known_sign, new_explanation};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::statefulset::StatefulSet;
use crate::host::service::signs::logs_command;
use crate::host::service::{LogExcerpts, ServiceState};
use crate::op::host::{PodExit, PodState};

pub fn suggest_describing_pod(set: &StatefulSet) -> Hint {
    Hint::when("Check the pod", set.format_kubectl(&format!("describe pod {SINGLE_HOST}")))
}

pub fn suggest_replacing_pod() -> Hint {
    Hint::when("To print the repair", etcdops("replace-member").args([SINGLE_HOST, "--manual"]))
}

/// Returns `None` if the container is running.
pub fn explain_pod(pod: &PodState, set: &StatefulSet) -> Option<Explanation> {
    let check = suggest_describing_pod(set);
    Some(match pod {
        PodState::Running => return None,
        PodState::Missing => {
            let command = set.format_kubectl(&format!("describe statefulset {}", set.name));
            new_explanation(Reason::Stopped, "the pod does not exist", Hint::when("Check the StatefulSet", command))
        }
        PodState::Terminating => new_explanation(Reason::Stopped, "the pod is terminating", check),
        PodState::Pending(reason) => {
            let text = format!("the pod is pending ({})", extract_message(reason).trim_end_matches('.'));
            new_explanation(Reason::CannotStart, text, check)
        }
        PodState::Exited(exit) => explain_exit(exit, check),
    })
}

/// The causes are those of a service. Their remedies are for hosts, so they are left out.
fn explain_exit(exit: &PodExit, check: Hint) -> Explanation {
    if exit.is_out_of_memory {
        let hint = Hint::repair("Raise the memory limit in the StatefulSet or its chart.").line(check);
        return new_explanation(Reason::CannotStart, "etcd ran out of memory (OOMKilled)", hint);
    }
    let hint = Hint::when("Read the log", logs_command()).line(check);
    let stopped = ServiceState {
        logs: LogExcerpts { last: exit.log.clone(), ..LogExcerpts::default() },
        ..ServiceState::default()
    };
    if let Some((sign, line)) = find_known_sign(&stopped) {
        let hint = if sign.reason.is_lost() { suggest_replacing_pod() } else { hint };
        let evidence = Some(format!("Log: {}", extract_message(line)));
        return Explanation { evidence, ..new_explanation(sign.reason, sign.text, hint) };
    }
    let last = exit.log.iter().rfind(|line| is_fatal(line)).or(exit.log.last());
    let evidence = match &exit.log_error {
        Some(error) => Some(format!("Failed to read the log ({error})")),
        None => last.map(|line| format!("Last log line: {}", extract_message(line))),
    };
    let verb = if exit.restarts > 1 { "keeps exiting" } else { "exited" };
    Explanation {
        evidence,
        ..new_explanation(Reason::CrashLoop, format!("etcd {verb} with status {}", exit.status), hint)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn explain_status(container: &Value, log: &[&str]) -> Option<(Reason, String)> {
        let mut container = container.clone();
        container["name"] = "etcd".into();
        let mut pod = PodState::parse(&json!({"status": {"containerStatuses": [container]}}), "etcd");
        if let PodState::Exited(exit) = &mut pod {
            exit.log = log.iter().map(ToString::to_string).collect();
        }
        explain_pod(&pod, &StatefulSet::default()).map(|found| (found.reason, found.text))
    }

    #[test]
    fn the_status_and_the_log_name_the_cause() {
        let crashed = |reason: &str| {
            let exit = json!({"terminated": {"exitCode": 2, "reason": reason}});
            json!({"state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": exit, "restartCount": 4})
        };
        let no_image = json!({"state": {"waiting": {"reason": "ImagePullBackOff"}}});
        for (container, log, reason, text) in [
            (crashed("OOMKilled"), "", Reason::CannotStart, "etcd ran out of memory (OOMKilled)"),
            (crashed("Error"), "write: no space left on device", Reason::CannotStart, "etcd ran out of disk space"),
            (crashed("Error"), "something else", Reason::CrashLoop, "etcd keeps exiting with status 2"),
            (no_image, "", Reason::CannotStart, "the pod is pending (ImagePullBackOff)"),
        ] {
            assert_eq!(explain_status(&container, &[log]), Some((reason, text.to_owned())));
        }
        let recovered = json!({"ready": true, "state": {"running": {}}, "lastState": {"terminated": {"exitCode": 2}}});
        assert_eq!(explain_status(&recovered, &[]), None);
    }
}
