//! Scheduled jobs without systemd: what `health` knows about them, and the scheduled defragmentation.

use super::*;

const DEFRAG: &str = "defrag --yes --scheduled 1d --min-bytes 1MiB";

fn etcdctl(play: &Play, arguments: &[&str]) -> String {
    let mut etcdctl = play.cli.command_at(&binary_dir(DEFAULT_VERSION).join("etcdctl"));
    let output = etcdctl.env_clear().args(["--endpoints", &play.endpoint(1)]).args(arguments).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn read_health(play: &Play) -> Value {
    serde_json::from_str(&play.line("health -o json").stdout).unwrap()
}

/// The size of each member's database, and its reclaimable part.
fn read_sizes(play: &Play) -> Vec<(u64, u64)> {
    let health = read_health(play);
    let members = health["members"].as_array().unwrap().iter();
    let sizes = members.filter_map(|member| Some((member["db_size"].as_u64()?, member["db_size_in_use"].as_u64()?)));
    sizes.map(|(size, in_use)| (size, size - in_use)).collect()
}

/// Leaves about 3 MB of free pages in each database.
fn fragment(play: &Play) {
    let value = "x".repeat(100_000);
    for _ in 0..30 {
        etcdctl(play, &["put", "/large", &value]);
    }
    let written: Value = serde_json::from_str(&etcdctl(play, &["put", "/large", "small", "-w", "json"])).unwrap();
    etcdctl(play, &["compact", "--physical", &written["header"]["revision"].to_string()]);

    wait_for("each member reports its free pages", || {
        etcdctl(play, &["put", "/tick", "1"]);
        read_sizes(play).iter().all(|(_, free)| *free > 2 << 20)
    });
}

#[test]
fn a_scheduled_defragmentation_needs_a_gain_and_all_voters() {
    let play = Play::new();
    let _ = play.up(DEFAULT_VERSION).code(0);
    let _ = play.line(DEFRAG).code(0).stderr_contains(&["nothing to do"]);

    fragment(&play);
    let _ = play.line("defrag --yes --scheduled 1d").code(0).stderr_contains(&["100 MiB", "nothing to do"]);
    assert!(read_sizes(&play).iter().all(|(size, _)| *size > 2 << 20));

    let _ = play.line("stop etcd-3 --yes").code(0);
    let _ = play.line(DEFRAG).code(3).stderr_contains(&["Only 2 of 3 voters are healthy"]);
    assert!(read_sizes(&play).iter().all(|(size, _)| *size > 2 << 20));
    let _ = play.line("start etcd-3 --yes").code(0);
    let _ = play.line("health -o nagios").code(1).stdout_contains(&["scheduled defragmentation", "Only 2 of 3"]);

    let keys = play.read_keys(1);
    let _ = play.line(DEFRAG).code(0);
    assert!(read_sizes(&play).iter().all(|(size, _)| *size < 1 << 20), "{:?}", read_sizes(&play));
    assert_eq!(play.read_keys(2), keys);
    let _ = play.line("health -o nagios").code(0);

    let _ = play.line("remove-member etcd-3 --yes").code(0);
    let _ = play.line(DEFRAG).code(3).stderr_contains(&["would cause downtime"]);
}

#[test]
fn a_cron_job_is_monitored_until_its_record_is_removed() {
    let play = Play::new();
    let _ = play.up(DEFAULT_VERSION).code(0);
    let _ = play.line("backup --all --yes --scheduled 1h").code(0);
    let job = read_health(&play)["jobs"][0].clone();
    assert!(job["interval_seconds"] == 3600 && job["last_success"].is_string(), "{job:#}");

    let listed: Value = serde_json::from_str(&play.line("backups list -o json").stdout).unwrap();
    let snapshot = play.cli.work().with_file_name(listed["backups"][0]["path"].as_str().unwrap().replace("$ROOT/", ""));
    let name = format!(".job-backup-{}.json", job["owner"].as_str().unwrap());
    let path = snapshot.ancestors().map(|dir| dir.join(&name)).find(|path| path.exists()).unwrap();
    let mut record: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    record["last_end"] = (jiff::Timestamp::now() - Duration::from_mins(125)).to_string().into();
    fs::write(&path, record.to_string()).unwrap();

    // A backup by hand says nothing about the job.
    let _ = play.line("backup --yes").code(0);
    let _ = play.line("health --all -o nagios").code(1);
    let _ = play.line("health -o nagios").code(1).stdout_contains(&["due every 1h", "no run for 2 hours"]);

    fs::write(&path, "{").unwrap();
    let _ = play.line("health -o nagios").code(1).stdout_contains(&["is unreadable"]);
    let _ = play.line("backup --yes --scheduled 1h").code(0);
    let _ = play.line("health -o nagios").code(0);

    let _ = play.line("backup --remove-timer --yes").code(0).stderr_contains(&["Removed the record"]);
    assert!(!path.exists() && read_health(&play)["jobs"][0].is_null());
}
