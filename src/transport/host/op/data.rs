//! Operations on data directories.

use super::super::old_copies;
use super::super::script::{COLD, FILE, INSPECT, OLD_COPIES, OLD_DATA, RESTORE};
use super::Operation;
use crate::base::quote::join;
use crate::cluster::host::Host;
use crate::op::host::{HostAnswer, OldDataSeen, Restore};
use crate::service::manager;

/// A data directory, and its log if that is elsewhere.
pub(in crate::transport::host) type Folders<'a> = (&'a str, Option<&'a String>);

pub(super) fn cold_copy(host: &Host, (data, log): Folders<'_>, to: &str, v2: bool) -> Operation {
    let mut lines = vec![join(["tar", "-C", data, "-cf", to, "./member"])];
    lines.extend(log.map(|log| join(["tar", "-C", log, "--transform=s,^[.],./member/wal,", "-rf", to, "."])));
    Operation::new(&[manager(host).script(), COLD], "op_cold_copy")
        .with("data", data)
        .maybe("log", log)
        .with("to", to)
        .flag("v2", v2)
        .typed(lines)
}

pub(in crate::transport::host) fn on_old_data(host: &Host, call: &'static str, (data, log): Folders<'_>) -> Operation {
    Operation::new(&[FILE, manager(host).script(), INSPECT, OLD_DATA], call)
        .with("data", data.trim_end_matches('/'))
        .maybe("log", log.map(|log| log.trim_end_matches('/')))
}

pub(super) fn old(host: &Host, of: Folders<'_>) -> Operation {
    on_old_data(host, "op_old_data", of)
        .read(|records| {
            Ok(HostAnswer::OldData(OldDataSeen {
                holds: records.yes("holds"),
                packed: records.number("packed").unwrap_or(0),
                data_used: records.number("data_used").unwrap_or(0),
                log_used: records.number("log_used").unwrap_or(0),
                refused: records.filled("refused"),
            }))
        })
        .typed(vec![join(["du", "-sh", of.0])])
}

/// `kept_on` and `kept`: the host and the path of the archive with all of the data.
pub(super) fn delete(host: &Host, of: Folders<'_>, (kept_on, kept): (&str, &str), sha256: &str) -> Operation {
    let folders = std::iter::once(of.0).chain(of.1.map(String::as_str));
    let delete = folders.map(|folder| {
        let within = ["find", folder, "-xdev", "-mindepth", "1"];
        let stays = ["-not", "-path", "*.etcdops-*", "-not", "-path", "*/lost+found*"];
        join([&within[..], &stays, &["-delete"]].concat())
    });
    let first = format!("# only if sha256sum of {kept} on {kept_on} says {sha256}:");
    let lines = std::iter::once(first).chain(delete).collect();
    on_old_data(host, "op_delete_data", of).with("sha256", sha256).typed(lines)
}

fn on_old_copies(host: &Host, call: &'static str) -> Operation {
    Operation::new(&[FILE, manager(host).script(), INSPECT, OLD_COPIES], call)
}

pub(super) fn old_copies(host: &Host, whole: bool) -> Operation {
    on_old_copies(host, "op_old_copies")
        .flag("whole", whole)
        .read(|records| Ok(HostAnswer::OldCopies(old_copies::seen(records)?)))
}

pub(super) fn remove_copies(host: &Host, paths: &[String]) -> Operation {
    on_old_copies(host, "op_remove_copies").with("paths", paths.join("\n"))
}

pub(super) fn swap(path: &str, new: &str, old: &str) -> Operation {
    Operation::new(&[FILE, RESTORE], "op_swap")
        .with("path", path)
        .with("new", new)
        .with("to", old)
        .typed(vec![join(["mv", "-n", "-T", path, old]), join(["mv", "-n", "-T", new, path])])
}

pub(super) fn restore(host: &Host, restore: &Restore) -> Operation {
    let inside = restore.inside.clone().unwrap_or_default();
    Operation::new(&[FILE, RESTORE], "op_restore")
        .with("tool", &restore.tool)
        .with("file", &restore.file)
        .with("sha256", &restore.sha256)
        .with("into", &restore.into)
        .maybe("wal_into", restore.wal_into.as_ref())
        .with("proof", Restore::proof(&host.state_root(), &restore.into))
        .with("stamp", restore.stamp())
        .with("data_dir", &restore.data_dir)
        .maybe("user", restore.user.as_ref())
        .with("name", &restore.name)
        .with("initial_cluster", &restore.initial_cluster)
        .with("peer_urls", &restore.peer_urls)
        .with("token", &restore.token)
        .with("bump", restore.bump)
        .flag("pack", restore.pack)
        .with("strip", inside.matches('/').count())
        .with("inside", inside)
        .typed(by_hand(restore))
}

fn by_hand(restore: &Restore) -> Vec<String> {
    let owner = restore.user.as_deref().unwrap_or("root");
    let dressed = std::iter::once(&restore.into)
        .chain(&restore.wal_into)
        .map(|path| join(["chown", "-R", &format!("{owner}:"), path]));
    if let Some(inside) = &restore.inside {
        let strip = format!("--strip-components={}", inside.matches('/').count());
        let mut lines = vec![
            join(["mkdir", "-m", "700", &restore.into]),
            join(["tar", "-C", &restore.into, &strip, "-xf", &restore.file, inside]),
        ];
        let log = format!("{}/member/wal", restore.into);
        lines.extend(restore.wal_into.iter().map(|path| join(["mv", "-T", &log, path])));
        lines.extend(dressed);
        return lines;
    }
    let made = if restore.pack { format!("{}.part", restore.into) } else { restore.into.clone() };
    let mut words = vec![
        restore.tool.clone(),
        "snapshot".to_owned(),
        "restore".to_owned(),
        restore.file.clone(),
        format!("--data-dir={made}"),
        format!("--name={}", restore.name),
        format!("--initial-cluster={}", restore.initial_cluster),
        format!("--initial-cluster-token={}", restore.token),
        format!("--initial-advertise-peer-urls={}", restore.peer_urls),
    ];
    words.extend(restore.wal_into.iter().map(|path| format!("--wal-dir={path}")));
    if restore.bump > 0 {
        words.extend([format!("--bump-revision={}", restore.bump), "--mark-compacted".to_owned()]);
    }
    // Not for a snapshot: the digest at its end is the only check of a typed restore.
    let restored = format!("{}  # of a bare database also --skip-hash-check", join(words));
    if restore.pack {
        let packed = join(["tar", "-C", &made, "-cf", &restore.into, "./member"]);
        return vec![restored, packed, join(["rm", "-r", &made])];
    }
    std::iter::once(restored).chain(dressed).collect()
}
