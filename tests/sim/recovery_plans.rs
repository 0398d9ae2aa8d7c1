//! The plan, refusals and messages of a recovery from a backup, in the simulated world: only planned.

mod backups;
mod old_data;
mod upload;
mod warnings;

use std::collections::BTreeMap;

use crate::world::World;
use etcdops::base::id::RunId;
use etcdops::cluster::host::ClusterConfig;
use etcdops::cluster::member::{Id, Member};
use etcdops::cluster::observed::LastKnownState;
use etcdops::cluster::version::Version;
use etcdops::engine::plan::request::{Refusal, Request};
use etcdops::engine::plan::summary::NextStep;
use etcdops::engine::plan::types::Plan;
use etcdops::engine::run::confirmation::{QuestionKind, list_questions};
use etcdops::engine::run::prepare::prepare_plan;
use etcdops::engine::run::state::State;
use etcdops::engine::runbook::catalogue::Catalogue;
use serde_json::{Value, json};

const V34: Version = Version::new(3, 4, 23);
const V35: Version = Version::new(3, 5, 35);
const FROM_BACKUP: &str = "recover-from-backup";

/// The operator's request.
struct Asked<'a> {
    runbook: &'a str,
    parameters: Value,
    dead: &'a [&'a str],
    accept: &'a [&'a str],
    remembered: LastKnownState,
}

impl Default for Asked<'_> {
    fn default() -> Self {
        Self {
            runbook: FROM_BACKUP,
            parameters: json!({}),
            dead: &[],
            accept: &[],
            remembered: LastKnownState::default(),
        }
    }
}

impl Asked<'_> {
    fn plan(&self, world: &World, cluster: &ClusterConfig) -> Result<Plan, Vec<Refusal>> {
        let prepared = self.with_request(cluster, |request| world.drive(prepare_plan(request, world)));
        prepared.expect("planning ends").map(|plan| *plan)
    }

    fn with_request<T>(&self, cluster: &ClusterConfig, work: impl FnOnce(&Request<'_>) -> T) -> T {
        let nowhere = std::path::Path::new("/nonexistent/etcdops/runbooks");
        let catalogue = Catalogue::open(nowhere).unwrap();
        let document = catalogue.load(self.runbook).unwrap();
        let includes = |name: &str| {
            let found = catalogue.load(name).map(|found| found.runbook.clone());
            found.map_err(|error| error.to_string())
        };
        let owned = |words: &[&str]| -> Vec<String> { words.iter().map(ToString::to_string).collect() };
        let parameters: BTreeMap<String, Value> = serde_json::from_value(self.parameters.clone()).unwrap();
        let run = RunId::from_parts(jiff::Timestamp::UNIX_EPOCH, 1);
        let request = Request {
            name: self.runbook,
            runbook: &document.runbook,
            includes: &includes,
            cluster,
            parameters: &parameters,
            run: &run,
            dead: &owned(self.dead),
            remembered: &self.remembered,
            is_urgent: false,
            accept: &owned(self.accept),
        };
        work(&request)
    }

    #[track_caller]
    fn planned(&self, world: &World, cluster: &ClusterConfig) -> Plan {
        self.plan(world, cluster).unwrap_or_else(|refusals| panic!("{refusals:#?}"))
    }

    /// The refusal that says this.
    #[track_caller]
    fn refused(&self, world: &World, cluster: &ClusterConfig, words: &str) -> Refusal {
        let refusals = self.plan(world, cluster).map(|plan| plan.title).unwrap_err();
        let found = refusals.iter().find(|refusal| refusal.reason.contains(words));
        found.unwrap_or_else(|| panic!("{words}: {refusals:#?}")).clone()
    }
}

/// Three members with a backup `own` of them.
fn backed_up(version: Version) -> (World, ClusterConfig) {
    let (world, cluster) = World::of(version, 3).build();
    world.allow_quorum_loss();
    world.take_backup("own");
    (world, cluster)
}

/// The data loss and the warnings.
fn loss(plan: &Plan) -> String {
    let summary = &plan.summary;
    summary.data_loss.iter().chain(&summary.warnings).cloned().collect::<Vec<_>>().join("\n")
}

/// The next steps, each with its command.
fn afterwards(plan: &Plan) -> String {
    let line = |next: &NextStep| format!("{} {}", next.text, next.command.as_deref().unwrap_or_default());
    plan.summary.next_steps.iter().map(line).collect::<Vec<_>>().join("\n")
}

/// The result of the condition.
fn saw(plan: &Plan, condition: &str) -> String {
    let of = |checked: &&etcdops::engine::plan::types::CheckedCondition| checked.condition.name == condition;
    plan.requires.iter().find(of).unwrap().saw.clone()
}

const RISING: &str = "they form a second cluster with stale data";

#[test]
fn restore_skips_dead_hosts_and_its_refusal_names_the_flag() {
    let (world, cluster) = backed_up(V35);
    world.destroy_host("etcd-3");
    let refusal = Asked::default().refused(&world, &cluster, "etcd-3");
    let hint = refusal.hint.unwrap().to_string();
    for words in ["--dead etcd-3", "config check", "--host-map etcd-3=NEW"] {
        assert!(hint.contains(words), "{words}: {hint}");
    }
    let one = Asked { dead: &["etcd-3"], ..Asked::default() };
    let plan = one.planned(&world, &cluster);
    assert_eq!(plan.parameters["members"], json!(["etcd-1", "etcd-2"]));
    assert_eq!(saw(&plan, "dead"), "no response; declared dead and NOT fenced: etcd-3");
    assert!(!loss(&plan).contains(RISING) && afterwards(&plan).contains("Keep etcd-3 off the network"));
    // Asked for by name all the same.
    let both = Asked { dead: &["etcd-3"], parameters: json!({"members": "etcd-2,etcd-3"}), ..Asked::default() };
    let reason = both.refused(&world, &cluster, "etcd-3 is declared dead").reason;
    assert!(reason.contains("leave out `--dead etcd-3`"), "{reason}");

    world.destroy_host("etcd-2");
    let refusal = one.refused(&world, &cluster, "etcd-2");
    assert!(refusal.hint.unwrap().to_string().contains("--dead etcd-2"));
    let two = Asked { dead: &["etcd-2", "etcd-3"], ..Asked::default() };
    let plan = two.planned(&world, &cluster);
    assert_eq!(plan.parameters["members"], json!(["etcd-1"]));
    assert!(saw(&plan, "dead").contains(RISING), "{}", saw(&plan, "dead"));
    let told = loss(&plan);
    assert!(told.contains(RISING) && told.starts_with("writes since the backup"), "{told}");
    assert!(afterwards(&plan).contains("Grow back to 3 members etcdops converge --members 3"), "{}", afterwards(&plan));

    // The backup, or an earlier look, is the only source of the membership.
    world.stop_etcd("etcd-1");
    world.wipe_data("etcd-1");
    assert!(saw(&two.planned(&world, &cluster), "dead").contains(RISING));
}

#[test]
fn v2_restore_skips_dead_hosts_and_warns_of_their_return() {
    let (world, cluster) = World::of(V34, 3).build();
    world.allow_quorum_loss();
    world.take_offline_backup("cold", "etcd-3");
    world.destroy_host("etcd-1");
    world.destroy_host("etcd-2");
    let asked = |dead| Asked {
        runbook: "recover-from-v2-backup",
        parameters: json!({"backup": "cold"}),
        dead,
        ..Asked::default()
    };
    let refusal = asked(&[]).refused(&world, &cluster, "etcd-");
    assert!(refusal.hint.unwrap().to_string().contains("--dead etcd-1 --dead etcd-2"));
    let plan = asked(&["etcd-1", "etcd-2"]).planned(&world, &cluster);
    assert_eq!(plan.parameters["host"], "etcd-3");
    assert!(saw(&plan, "dead").contains(RISING) && loss(&plan).contains(RISING));
}

#[test]
fn snapshot_replaces_v2_data_only_after_a_typed_confirmation() {
    let (world, cluster) = backed_up(V34);
    let _ = Asked::default().planned(&world, &cluster);
    world.add_v2_data();
    let words = "data of the v2 API on etcd-1, etcd-2, etcd-3";
    let refusal = Asked::default().refused(&world, &cluster, words);
    assert_eq!(refusal.accept.as_deref(), Some("v2_data"));
    let accepted = Asked { accept: &["v2_data"], ..Asked::default() };
    let plan = accepted.planned(&world, &cluster);
    let typed = list_questions(&plan, &State::default()).pop().unwrap();
    assert_eq!(typed.kind, QuestionKind::TypedPlan(cluster.name.clone()));
    assert!(plan.requires.iter().any(|check| check.accepted && check.saw.contains(words)));
    assert!(loss(&plan).contains("all data of the v2 API"), "{}", loss(&plan));
}

#[test]
fn cluster_of_a_backup_is_not_guessed_if_no_member_responds() {
    let (world, cluster) = backed_up(V35);
    let (mut id, mut member) = (None, Id(0));
    world.change_backups(|all| {
        id = all[0].manifest.source.cluster_id;
        member = Id(all[0].manifest.content.members[0].id.0 ^ 0xf00d);
        let mut other = all[0].clone();
        other.manifest.name = "other".to_owned();
        other.manifest.source.cluster_id = Some(Id(0xf00d));
        other.manifest.cluster = "staging".to_owned();
        let mut strange = all[0].clone();
        strange.manifest.name = "strange".to_owned();
        strange.manifest.source.cluster_id = None;
        strange.manifest.how = etcdops::etcd_files::BackupMethod::Added;
        for member in &mut strange.manifest.content.members {
            member.id.0 ^= 0xf00d;
            member.name = format!("elsewhere-{}", member.name);
            member.peer_urls = vec![format!("http://{}:2380", member.name)];
        }
        all.extend([other, strange]);
    });
    for host in ["etcd-1", "etcd-2", "etcd-3"] {
        world.stop_etcd(host);
        world.wipe_data(host);
    }
    let remembered = || LastKnownState { cluster_id: id, ..LastKnownState::default() };
    let asked = |parameters| Asked { parameters, remembered: remembered(), ..Asked::default() };
    let plan = asked(json!({})).planned(&world, &cluster);
    assert_eq!(plan.parameters["backup"], "own", "what was seen before tells whose it is");
    let refusal = asked(json!({"backup": "other"})).refused(&world, &cluster, "is of cluster f00d");
    assert_eq!(refusal.accept.as_deref(), Some("backup"));
    let words = "backup strange does not name its cluster";
    let refusal = asked(json!({"backup": "strange"})).refused(&world, &cluster, words);
    assert_eq!(refusal.accept.as_deref(), Some("backup"));
    let named = Asked {
        parameters: json!({"backup": "strange", "members": "etcd-1,etcd-2,etcd-3"}),
        accept: &["backup", "strangers"],
        ..Asked::default()
    };
    let plan = named.planned(&world, &cluster);
    assert!(plan.requires.iter().any(|checked| checked.accepted));
    // One of its members was seen before: it is ours.
    let moved = |member: Id| Asked {
        parameters: json!({"backup": "strange", "members": "etcd-1,etcd-2,etcd-3"}),
        remembered: LastKnownState {
            members: vec![Member {
                id: member,
                name: "etcd-1".to_owned(),
                peer_urls: vec!["http://elsewhere-etcd-1:2380".to_owned()],
                client_urls: Vec::new(),
                learner: false,
            }],
            ..remembered()
        },
        ..Asked::default()
    };
    let plan = moved(member).planned(&world, &cluster);
    assert!(!plan.requires.iter().any(|checked| checked.accepted));
    // The same hosts have other members, and nothing links them to those of the backup.
    let refusal = moved(Id(1)).refused(&world, &cluster, "none of its member IDs is known");
    assert_eq!(refusal.accept.as_deref(), Some("backup"));
}

#[test]
fn plan_warns_of_reverted_passwords_and_of_a_drop_in_keys() {
    let (world, mut cluster) = backed_up(V35);
    let plain = loss(&Asked::default().planned(&world, &cluster));
    assert!(!plain.contains("passwords") && !plain.contains("Check the backup"), "{plain}");
    world.change_backups(|all| {
        let mut before = all[0].clone();
        before.manifest.name = "before".to_owned();
        before.manifest.taken -= jiff::SignedDuration::from_hours(1);
        before.manifest.content.keys = 1000;
        all[0].manifest.content.keys = 10;
        all[0].manifest.content.auth = true;
        all.insert(0, before);
    });
    let told = loss(&Asked::default().planned(&world, &cluster));
    for words in [
        "Users and passwords revert to those in the backup. etcdops connects without a user",
        "Check the backup: it holds 10 keys, and backup before before it",
        "1,000 keys: more than a fifth is gone",
    ] {
        assert!(told.contains(words), "{words}\n{told}");
    }
    cluster.auth.user = Some("root".to_owned());
    let told = loss(&Asked::default().planned(&world, &cluster));
    let words = "Users and passwords revert to those in the backup. etcdops connects as root";
    assert!(told.contains(words), "{told}");
}

#[test]
fn a_missing_peer_url_is_reported_once_with_the_line_to_add() {
    let (world, mut cluster) = World::of(V35, 3).spare(1).build();
    cluster.hosts[3].peer_url = None;
    world.write_file("etcd-4", "/etc/default/etcd", "ETCD_DATA_DIR=/var/lib/etcd/default\n");
    let asked = Asked { runbook: "add-member", parameters: json!({"host": "etcd-4"}), ..Asked::default() };
    let refusals = asked.plan(&world, &cluster).map(|plan| plan.title).unwrap_err();
    assert_eq!(refusals.len(), 1, "{refusals:#?}");
    let hint = refusals[0].hint.clone().unwrap_or_default().to_string();
    assert!(hint.ends_with("etcd-4: {peer_url: \"http://etcd-4:2380\"}"), "{refusals:#?}");
}
