//! Every output has the earliest expiry on a certificate's chain.

use serde_json::Value;

use crate::lab::harness::output::ends;
use crate::support::lab::Lab;

/// Issues etcd's certificate again, for 300 days, from an intermediate CA that expires tomorrow.
const ISSUE: &str = "set -e; cd /etc/etcd/pki
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=short-lived -days 1 \
    -CA ca.crt -CAkey /root/ca.key -keyout int.key -out int.crt
openssl req -x509 -key server.key -subj /CN=etcd-1 -days 300 -CA int.crt -CAkey int.key \
    -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:etcd-1,IP:127.0.0.1 | cat - int.crt >chain.crt";

#[test]
fn an_intermediate_ca_that_expires_tomorrow_is_reported() {
    let lab = Lab::up(&["--members", "1", "--tls", "--client-cert-auth"]);
    lab.put(&lab.dir().join("pki/ca.key"), "etcd-1", "/root/ca.key", "600");
    lab.exec("etcd-1", ISSUE);
    ends(&lab, &["health", "-o", "nagios"], 0);
    let limit = etcdops::base::clock::now().as_second() + 86_400;
    for (setting, health) in [("PEER_CERT_FILE", &["health"][..]), ("CERT_FILE", &["health", "--no-ssh"])] {
        lab.exec(
            "etcd-1",
            &format!("echo ETCD_{setting}=/etc/etcd/pki/chain.crt >>/etc/default/etcd; systemctl restart etcd"),
        );
        assert!(ends(&lab, &[health, &["-o", "nagios"]].concat(), 1).contains("short-lived"), "{setting}");
        assert!(ends(&lab, &["certs"], 10).contains("short-lived: expires"), "{setting}");
        let metrics = lab.etcdops(&[health, &["-o", "prometheus"]].concat()).stdout;
        let line = metrics.lines().find(|line| line.starts_with("etcdops_member_certificate_expiry")).unwrap();
        assert!(line.rsplit(' ').next().unwrap().parse::<i64>().unwrap() <= limit, "{line}");
    }
    let health: Value = serde_json::from_str(&lab.etcdops(&["health", "-o", "json"]).stdout).unwrap();
    assert_eq!(health["problems"][0]["code"], "certificate-expiring");
    assert_eq!(health["problems"].as_array().unwrap().len(), 1, "{health:#}");
}
