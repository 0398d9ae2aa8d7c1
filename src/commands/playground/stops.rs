//! The stops of the tour. Each one relies on the cluster that the previous one leaves.

pub(super) struct Stop {
    pub(super) title: &'static str,
    /// Two sentences.
    pub(super) introduction: &'static str,
    pub(super) commands: &'static [TourCommand],
}

/// A command line without `etcdops` and without the flags that select the playground.
pub(super) enum TourCommand {
    Plain(&'static str),
    /// It shows a plan and asks, so an unattended tour adds `--yes`.
    Confirmed(&'static str),
    /// It reports a broken cluster, also through its exit code. The tour pauses, so that the report can be read.
    Diagnosis(&'static str),
    /// It asks more than `--yes` answers, so an unattended tour runs other commands instead.
    Guided {
        line: &'static str,
        unattended: &'static [TourCommand],
    },
}

use TourCommand::{Confirmed, Diagnosis, Guided, Plain};

pub(super) const STOPS: [Stop; 6] = [
    Stop {
        title: "Check the cluster",
        introduction: "`health` checks every member and its host, and names the cause of each problem. \
            A long timeout gives a slow connection time to respond.",
        commands: &[Plain("health --timeout 30s")],
    },
    Stop {
        title: "Turn on debug logging",
        introduction: "A command that changes something shows its plan and asks first. \
            If you forget to turn debug logging off, the host does it when the time is up.",
        commands: &[Confirmed("debug-log on etcd-1 --for 15m"), Confirmed("debug-log off etcd-1")],
    },
    Stop {
        title: "Replace a dead host",
        introduction: "etcd-3 loses power, and `health` shows that the other two members keep serving. \
            `replace-member` takes a backup, removes etcd-3, and adds a member on the spare host etcd-4.",
        commands: &[
            Plain("playground break dead-host etcd-3"),
            Diagnosis("health --timeout 30s"),
            Guided {
                line: "replace-member etcd-3 --host etcd-4",
                unattended: &[Confirmed("replace-member etcd-3 --host etcd-4 --write-inventory")],
            },
        ],
    },
    Stop {
        title: "Stop and back up a member",
        introduction: "An offline backup stops one member and copies its whole data directory. \
            The other members keep serving until it is started again.",
        commands: &[Confirmed("backup --offline etcd-2")],
    },
    Stop {
        title: "Recover from quorum loss",
        introduction: "etcd-2 and etcd-4 lose power, so etcd-1 cannot elect a leader. \
            `recover` lists your options: choose the first, which rebuilds the cluster from etcd-1 and two spare hosts.",
        commands: &[
            Plain("playground break lost-quorum"),
            Diagnosis("health --timeout 30s"),
            Guided {
                line: "recover",
                unattended: &[
                    Plain("recover --plan"),
                    Confirmed("recover --full --dead etcd-2 --dead etcd-4 --write-inventory"),
                ],
            },
        ],
    },
    Stop {
        title: "Restore a backup",
        introduction: "You take a backup, and then every member loses its data directory. \
            `recover` restores the newest verified backup on all of them, and says beforehand which writes that loses.",
        commands: &[Confirmed("backup"), Plain("playground break lost-data"), Confirmed("recover --from-backup")],
    },
];
