//! One chain of commands, from `init HOST` to a recovery, on each layout of `tests/lab/layouts/`.
//!
//! A failed step does not end the chain, so one run reports all failures. `docs/development/tested-setups.md` lists what these tests cover.

pub mod site;
mod steps;

use std::env;
use std::time::Instant;

use site::StepContext;
use steps::{STEPS, Step};

use crate::support::soak;

/// Runs the selected steps on a setup, which is a layout followed by its conditions.
fn run(setup: &str, options: &[&str], is_selected: impl Fn(&Step) -> bool) {
    let mut current: Option<StepContext> = None;
    let (mut row, mut failures) = (Vec::new(), Vec::new());
    for step in STEPS.iter().filter(|step| is_selected(step)) {
        let mut context = current.take().unwrap_or_else(|| StepContext::up(setup, options));
        if step.name != "init" && !context.has_inventory() {
            context.init_or_use_the_labs_inventory();
        }
        let began = Instant::now();
        let result = (step.run)(&mut context).and_then(|outcome| context.verify().map(|()| outcome));
        let verdict = result.as_ref().map_or("FAILED", |outcome| outcome.label());
        row.push(format!("{} {verdict} ({} s)", step.name, began.elapsed().as_secs()));
        // The next step gets a new lab if this one may have left the cluster broken.
        if result.is_ok() || !step.changes_cluster {
            current = Some(context);
        }
        if let Err(failure) = result {
            println!("FAILED {}: {failure}", step.name);
            failures.push(format!("{}: {failure}", step.name));
        }
    }
    println!("{setup}: {}", row.join(", "));
    assert!(!row.is_empty(), "no step was selected");
    assert!(failures.is_empty(), "{setup}\n\n{}", failures.join("\n\n"));
}

/// Runs steps of the chain as part of another test, and panics at the first failure.
pub fn run_steps(context: &mut StepContext, names: &[&str]) {
    for name in names {
        let step = STEPS.iter().find(|step| step.name == *name).unwrap();
        if let Err(failure) = (step.run)(context).and_then(|_| context.verify()) {
            panic!("{name}: {failure}");
        }
    }
}

/// Only `make soak` runs the steps in `soak_only`.
fn sampled_chain(setup: &str, soak_only: &[&str]) {
    run(setup, &[], |step| soak() || !soak_only.contains(&step.name));
}

/// To save time, this uses etcd's default election timeout and leaves out the recovery from a survivor.
fn short_chain(setup: &str) {
    let options = ["--set", "ETCD_ELECTION_TIMEOUT=1000", "--set", "ETCD_HEARTBEAT_INTERVAL=100"];
    run(setup, &options, |step| step.name != "survivor" || soak());
}

/// Runs any combination, for example with `ETCDOPS_SETUP='pigsty fish' ETCDOPS_STEPS='init logs'`.
///
/// The default is `requiretty`.
#[test]
fn main_commands_on_a_custom_setup() {
    let Ok(setup) = env::var("ETCDOPS_SETUP") else {
        run("debian requiretty", &[], |_| true);
        return;
    };

    let steps = env::var("ETCDOPS_STEPS").ok();
    run(&setup, &[], |step| steps.as_ref().is_none_or(|names| names.split(' ').any(|name| name == step.name)));
}

#[test]
fn main_commands_on_3_6() {
    run("debian dependent-unit acls", &["--etcd", "3.6"], |_| true);
}

#[test]
fn main_commands_on_debian_11() {
    run("debian", &["--debian", "11"], |_| true);
}

#[test]
fn main_commands_on_debian_13() {
    run("debian", &["--debian", "13"], |_| true);
}

/// Both commands test the peer connections, with curl or else with openssl.
#[test]
fn members_join_with_certificates_from_an_intermediate_ca() {
    for setup in ["debian intermediate-ca", "debian intermediate-ca no-curl"] {
        run(setup, &[], |step| ["health", "replace", "survivor"].contains(&step.name));
    }
}

/// The four layouts that differ most, with other conditions than below. For `make soak` and `make test-pods`.
mod short {
    use super::short_chain;

    #[test]
    fn kubeasz() {
        short_chain("kubeasz noexec-var no-curl max-sessions-2");
    }

    #[test]
    fn two_instances() {
        short_chain("two-instances umask tcsh banner");
    }

    #[test]
    fn docker_script_of_kubespray() {
        short_chain("kubespray-docker v1-certificate");
    }

    #[test]
    fn docker_compose() {
        short_chain("compose stopped-unit");
    }
}

/// Every layout, and every condition on at least one layout. The stories cover `flatcar` and `wikimedia`.
///
/// Since etcd 3.5, `debug-log` and `survivor` both override a setting and restart the member, so most layouts leave one
/// of them to `make soak`. Both run on older versions, and where one of them is refused.
mod all {
    macro_rules! chains {
        ($($name:ident: $setup:literal $(without $step:literal)?,)*) => {$(
            #[test]
            fn $name() {
                super::sampled_chain($setup, &[$($step)?]);
            }
        )*};
    }

    chains! {
        autobase: "autobase max-sessions-1" without "debug-log",
        cdist: "cdist no-openssl dependent-unit",
        compose: "compose stopped-unit",
        debian: "debian firewall slow-jump" without "survivor",
        docker_script: "docker-script" without "survivor",
        githubixx: "githubixx use-pty banner" without "survivor",
        hardway: "hardway secure-path tcsh",
        hardway_single: "hardway-single",
        kubeasz: "kubeasz noexec no-curl max-sessions-2" without "debug-log",
        kubespray: "kubespray v1-certificate max-sessions-4" without "survivor",
        kubespray_docker: "kubespray-docker" without "debug-log",
        leftover: "leftover" without "survivor",
        moved: "moved firewall no-forwarding" without "debug-log",
        pigsty: "pigsty fish hidepid" without "survivor",
        rpm: "rpm german",
        template: "template noexec-var" without "debug-log",
        two_instances: "two-instances firewall jump umask" without "debug-log",
        ubuntu: "ubuntu acls" without "survivor",
    }
}
