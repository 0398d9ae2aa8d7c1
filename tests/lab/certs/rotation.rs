//! Certificates are listed, renewed without a restart, and moved to another CA while a client writes.

use std::process::Command;

use etcdops::cluster::certificate::decode_pem;
use serde_json::Value;

use crate::support::lab::Lab;
use crate::support::runs::{kill_run, run_id, run_with_answers, spawn_until_step, while_paused};
use crate::support::wait_until;
use crate::support::writer::Writer;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

fn seen(lab: &Lab) -> Vec<Value> {
    let listed = lab.etcdops(&["certs", "-o", "json"]);
    let listed: Value = serde_json::from_str(&listed.stdout).unwrap_or_else(|_| panic!("{listed:#?}"));
    listed["certificates"].as_array().unwrap().clone()
}

/// Issuer and days left of each host's own certificate.
fn own(lab: &Lab) -> Vec<(String, i64)> {
    let all = seen(lab);
    let of = |host: &&str| {
        let own = all.iter().find(|one| one["subject"] == **host).unwrap_or_else(|| panic!("{all:#?}"));
        (own["issuer"].as_str().unwrap().to_owned(), own["days_left"].as_i64().unwrap())
    };
    HOSTS.iter().map(of).collect()
}

/// When each etcd was started.
fn starts(lab: &Lab) -> Vec<String> {
    let pid = "systemctl show -P ActiveEnterTimestampMonotonic etcd";
    HOSTS.iter().map(|host| lab.exec(host, pid)).collect()
}

#[test]
fn renewal_needs_no_restart_and_resumes_after_a_power_cut_on_3_4() {
    renewed("3.4.23");
}

#[test]
fn renewal_needs_no_restart_and_resumes_after_a_power_cut_on_3_6() {
    renewed("3.6.16");
}

fn renewed(version: &str) {
    let lab = Lab::up(&["--members", "3", "--etcd", version, "--tls", "--client-cert-auth"]);
    let key = lab.dir().join("pki/ca.key").display().to_string();
    let (started, before) = (starts(&lab), own(&lab));
    assert!(before.iter().all(|(_, days)| (360..366).contains(days)), "{before:?}");
    let soon = lab.etcdops(&["certs", "--within", "400d"]);
    assert_eq!(soon.code, Some(10), "{soon:#?}");
    assert!(soon.stderr.contains("etcdops certs renew etcd-1 etcd-2 etcd-3"), "{}", soon.stderr);

    let writer = Writer::start(&lab, version, &HOSTS);
    let renew = ["certs", "renew", "--ca-key", &key, "--valid-for", "100d"];
    let asked = lab.etcdops(&renew);
    assert_eq!(asked.code, Some(3), "nobody agreed: {asked:#?}");
    run_with_answers(lab.bastion(), &renew.join(" "), &[("p: full plan", "")], 4);
    assert_eq!(own(&lab), before);
    let renew = [&renew[..], &["--yes"]].concat();
    let run = spawn_until_step(lab.bastion(), &renew, "each[etcd-2]/renew");
    while_paused(&run, || lab.kill("etcd-2"));
    kill_run(run);
    lab.start("etcd-2");
    let resumed = lab.etcdops(&["resume", &run_id(lab.bastion()), "--yes"]);
    assert_eq!(resumed.code, Some(0), "{resumed:#?}");
    assert!(own(&lab).iter().all(|(_, days)| *days == 99), "{:?}", own(&lab));
    let now = starts(&lab);
    assert_eq!((&now[0], &now[2]), (&started[0], &started[2]), "they were restarted");
    let (accepted, gap) = writer.end(&lab);
    println!("renewed under a writer: {accepted} writes, longest gap {gap:?}");
    let journal = std::fs::read_to_string(crate::support::runs::journal(lab.bastion()).unwrap()).unwrap();
    assert!(!journal.contains("PRIVATE KEY"));
}

#[test]
fn renewal_command_that_breaks_the_certificates_is_rolled_back() {
    let lab = Lab::up(&["--members", "1", "--etcd", "3.5", "--tls", "--client-cert-auth"]);
    let own =
        || lab.exec("etcd-1", "cat /etc/etcd/pki/server.crt /etc/etcd/pki/server.key; stat -c '%U %a' /etc/etcd/pki/*");
    let before = own();
    // A valid pair that no client trusts.
    let foreign = "cd /etc/etcd/pki && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=x -keyout server.key -out server.crt";
    let failed = lab.etcdops(&["certs", "renew", "--command", foreign, "--yes"]);
    assert_eq!(failed.code, Some(1), "{failed:#?}");
    let message = format!("{} {}", failed.stdout, failed.stderr);
    let message = message.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(message.contains("the old certificates were restored"), "{message}");
    assert_eq!(own(), before);
    lab.etcdops(&["health"]).expect_success();
    client_under_an_intermediate(&lab);
}

/// The client's certificate is renewed with the key of its intermediate CA, and etcd accepts the result.
fn client_under_an_intermediate(lab: &Lab) {
    let pki = lab.dir().join("pki");
    let script = format!(
        "set -e; cd {}
         new_key='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
         echo 'basicConstraints=critical,CA:TRUE' >int.ext
         openssl req -new $new_key -subj /CN=intermediate -keyout int.key \
           | openssl x509 -req -days 30 -CA ca.crt -CAkey ca.key -set_serial 7 -extfile int.ext -out int.crt
         echo 'extendedKeyUsage=clientAuth' >me.ext
         openssl req -new $new_key -subj /CN=me -keyout me.key \
           | openssl x509 -req -days 1 -CA int.crt -CAkey int.key -set_serial 8 -extfile me.ext -out me.crt
         cat int.crt >>me.crt",
        pki.display()
    );
    let made = output(lab.bastion().command("sh", &["-c", &script]));
    assert!(made.0, "{}", made.1);
    let [cert, key, ca_key] = ["me.crt", "me.key", "int.key"].map(|name| pki.join(name).display().to_string());
    let before = decode_pem(&std::fs::read_to_string(&cert).unwrap());
    let client = ["--cert", &cert, "--key", &key];
    lab.etcdops(&[&client[..], &["certs", "renew", "--client", "--ca-key", &ca_key, "--yes"]].concat())
        .expect_success();
    let after = decode_pem(&std::fs::read_to_string(&cert).unwrap());
    assert!(after[0] != before[0] && after[1..] == before[1..]);
    lab.etcdops(&[&client[..], &["health"]].concat()).expect_success();
}

#[test]
fn ca_is_replaced_while_clients_write() {
    another_ca("3.6.16", |lab, words| {
        lab.etcdops(words).expect_success();
    });
}

#[test]
fn ca_replacement_resumes_after_kills_and_power_cuts() {
    another_ca("3.4.23", interrupted);
}

/// A host loses its power in the middle, and etcdops is killed.
fn interrupted(lab: &Lab, words: &[&str]) {
    let run = spawn_until_step(lab.bastion(), words, "/restart");
    while_paused(&run, || lab.kill("etcd-2"));
    kill_run(run);
    lab.start("etcd-2");
    let resumed = lab.etcdops(&["resume", &run_id(lab.bastion()), "--yes"]);
    assert_eq!(resumed.code, Some(0), "{words:?}: {resumed:#?}");
}

fn another_ca(version: &str, carry_out: fn(&Lab, &[&str])) {
    let with = ["--members", "3", "--spare", "1", "--etcd", version, "--tls", "--client-cert-auth"];
    let lab = Lab::up(&with);
    let pki = lab.dir().join("pki");
    let (ca, key) = (pki.join("new.crt").display().to_string(), pki.join("new.key").display().to_string());
    let own_ca = pki.join("ca.crt");
    let made = lab.bastion().command(
        "openssl",
        &[
            "req",
            "-x509",
            "-newkey",
            "rsa:2048",
            "-nodes",
            "-subj",
            "/CN=new authority",
            "-days",
            "3650",
            "-keyout",
            &key,
            "-out",
            &ca,
        ],
    );
    assert!(output(made).0, "no authority was made");
    let declined = ["certs", "replace-ca", "--ca", &ca, "--ca-key", &key];
    let replace = [&declined[..], &["--yes"]].concat();
    let early = lab.etcdops(&replace);
    assert!(early.code == Some(3) && early.stderr.contains(&format!("cat {ca} >>{}", own_ca.display())), "{early:#?}");
    let line = format!("cat {ca} >>{}", own_ca.display());
    assert!(output(lab.bastion().command("sh", &["-c", &line])).0);

    let mut writer = Writer::start(&lab, version, &HOSTS);
    let before = own(&lab);
    let old_key = pki.join("ca.key").display().to_string();
    let wrong = lab.etcdops(&["certs", "replace-ca", "--ca", &ca, "--ca-key", &old_key, "--yes"]);
    let reason = wrong.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(wrong.code == Some(3) && reason.contains("cannot sign for"), "{wrong:#?}");
    run_with_answers(lab.bastion(), &declined.join(" "), &[("p: full plan", "")], 4);
    assert_eq!(own(&lab), before);
    carry_out(&lab, &replace);
    assert!(own(&lab).iter().all(|(issuer, _)| issuer == "new authority"), "{:?}", own(&lab));
    lab.etcdops(&["certs", "renew", "--client", "--ca-key", &key, "--yes"]).expect_success();
    run_with_answers(lab.bastion(), "certs retire-ca", &[("p: full plan", "")], 4);
    carry_out(&lab, &["certs", "retire-ca", "--yes"]);
    // On the other version, the test cuts the power of hosts.
    if version == "3.6.16" {
        writer.assert_failures_in_a_row(2);
    }
    let (accepted, gap) = writer.end(&lab);
    println!("another authority under a writer: {accepted} writes, longest gap {gap:?}");
    // The host without a member can join later.
    for host in HOSTS.into_iter().chain(["etcd-4"]) {
        let issuer = lab.exec(host, "openssl x509 -noout -issuer -in /etc/etcd/pki/server.crt");
        assert!(issuer.contains("new authority"), "{host}: {issuer}");
        let trusted = lab.exec(host, "grep -c BEGIN /etc/etcd/pki/ca.crt");
        assert_eq!(trusted.trim(), "1", "{host}");
    }
    wait_until("all are healthy", || lab.etcdops(&["health"]).code == Some(0));
}

fn output(mut command: Command) -> (bool, String) {
    let ended = command.output().unwrap();
    (ended.status.success(), String::from_utf8_lossy(&ended.stderr).into_owned())
}

/// The outage that follows when certificates were forgotten: members refuse each other, and clients refuse them.
#[test]
fn expired_certificates_of_all_members_are_renewed_as_hinted() {
    let lab = Lab::up(&["--members", "2", "--etcd", "3.7", "--tls"]);
    let pki = lab.dir().join("pki");
    for host in ["etcd-1", "etcd-2"] {
        let expired = format!(
            "cd {} && printf 'subjectAltName=DNS:{host}' >old.ext && openssl req -new -key {host}.key -subj /CN={host} \
             | openssl x509 -req -days -1 -CA ca.crt -CAkey ca.key -set_serial 9 -extfile old.ext -out old.crt",
            pki.display()
        );
        let made = output(lab.bastion().command("sh", &["-c", &expired]));
        assert!(made.0, "{}", made.1);
        lab.put(&pki.join("old.crt"), host, "/etc/etcd/pki/server.crt", "644");
        lab.exec(host, "systemctl restart --no-block etcd");
    }
    // Until both have been restarted, their ports say nothing about certificates.
    wait_until("health names the cure", || {
        let health = lab.etcdops(&["health"]);
        matches!(health.code, Some(11 | 12)) && health.stdout.contains("etcdops certs renew etcd-1 etcd-2")
    });
    let key = pki.join("ca.key").display().to_string();
    let renewed = lab.etcdops(&["certs", "renew", "etcd-1", "etcd-2", "--ca-key", &key, "--yes"]);
    assert_eq!(renewed.code, Some(0), "{renewed:#?}");
    wait_until("both are healthy", || lab.etcdops(&["health"]).code == Some(0));
}

/// As after a change of the host's address. etcd works, but etcdops cannot verify that.
#[test]
fn start_stops_waiting_if_no_server_certificate_is_valid() {
    let lab = Lab::up(&["--members", "1", "--tls"]);
    lab.etcdctl(&["put", "kept", "yes"]);
    let pki = lab.dir().join("pki");
    let for_another_name = format!(
        "cd {} && printf 'subjectAltName=DNS:other' >old.ext && openssl req -new -key etcd-1.key -subj /CN=etcd-1 \
         | openssl x509 -req -days 10 -CA ca.crt -CAkey ca.key -set_serial 9 -extfile old.ext -out old.crt",
        pki.display()
    );
    let made = output(lab.bastion().command("sh", &["-c", &for_another_name]));
    assert!(made.0, "{}", made.1);
    lab.exec("etcd-1", "systemctl stop etcd");
    lab.put(&pki.join("old.crt"), "etcd-1", "/etc/etcd/pki/server.crt", "644");

    let started = lab.etcdops(&["recover", "--start", "--yes"]);
    let message = started.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(started.code, Some(1), "{started:#?}");
    assert!(message.contains("stopped waiting") && message.contains("not valid for etcd-1"), "{message}");

    let health = lab.etcdops(&["health"]);
    assert!(health.stdout.contains("etcdops certs renew etcd-1"), "{health:#?}");
    let key = pki.join("ca.key").display().to_string();
    lab.etcdops(&["certs", "renew", "etcd-1", "--ca-key", &key, "--yes"]).expect_success();
    lab.etcdops(&["resume", "--yes"]).expect_success();
    assert_eq!(lab.etcdctl(&["get", "kept", "--print-value-only"]).trim(), "yes");
}

/// The certificates of the member and the client outlive their CA.
#[test]
fn an_expired_ca_is_critical_and_can_be_renewed() {
    const ON_HOST: &str = "/etc/etcd/pki/ca.crt";
    let lab = Lab::up(&["--members", "1", "--tls", "--client-cert-auth"]);
    lab.etcdctl(&["put", "kept", "yes"]);
    let pki = lab.dir().join("pki");
    let in_pki = |script: &str| {
        let ran = output(lab.bastion().command("sh", &["-ec", &format!("cd {}; {script}", pki.display())]));
        assert!(ran.0, "{}", ran.1);
    };
    let expire = || {
        in_pki("cat expired.crt >ca.crt");
        lab.put(&pki.join("ca.crt"), "etcd-1", ON_HOST, "644");
    };
    let assert_critical = |exit_code| {
        assert_ne!(lab.try_etcdctl(&["--command-timeout=1s", "get", "kept"]).code, Some(0));
        assert_eq!(lab.problem_codes()[0], "certificate-chain-invalid");
        assert_eq!(lab.etcdops(&["health", "--no-ssh"]).code, Some(exit_code));
        assert_eq!(lab.etcdops(&["health", "--no-ssh", "-o", "nagios"]).code, Some(2));
    };
    let assert_repaired = || {
        assert_eq!(lab.problem_codes(), [""; 0]);
        assert_eq!(lab.etcdctl(&["get", "kept", "--print-value-only"]), "yes\n");
    };
    in_pki(
        "openssl x509 -in ca.crt -signkey ca.key -days -1 -out expired.crt
         openssl x509 -in expired.crt -signkey ca.key -days 3650 -out renewed.crt",
    );
    let [ca, key] = ["renewed.crt", "ca.key"].map(|name| pki.join(name).display().to_string());

    // etcd still accepts the client.
    expire();
    assert_critical(10);
    lab.etcdops(&["backup", "--yes"]).expect_success();
    in_pki("cat renewed.crt >>ca.crt");
    lab.etcdops(&["certs", "replace-ca", "--ca", &ca, "--ca-key", &key, "--accept", "certificates", "--yes"])
        .expect_success();
    assert_repaired();

    // etcd has loaded the expired CA, and rejects every client.
    expire();
    lab.exec("etcd-1", "systemctl restart etcd");
    assert_critical(12);
    in_pki("cat renewed.crt >ca.crt");
    lab.put(&pki.join("ca.crt"), "etcd-1", ON_HOST, "644");
    lab.exec("etcd-1", "systemctl restart etcd");
    lab.etcdops(&["certs", "renew", "--ca-key", &key, "--yes"]).expect_success();
    assert_repaired();
}
