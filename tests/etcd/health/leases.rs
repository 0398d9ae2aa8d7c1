//! Keys that end with their lease are not lost data, and accepting a real loss clears the marks of backups.

use etcd_client::{Client, DeleteOptions, PutOptions};
use serde_json::Value;

use super::{all_healthy, cluster_of, until};
use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds};

async fn cluster(permanent: usize, settings: &str) -> (Etcds, Cli, Client) {
    let (etcds, cli) = (Etcds::start(DEFAULT_VERSION, 1, false, &[]), Cli::new());
    until(&cluster_of(&etcds), "healthy", all_healthy).await;
    let entry = format!("endpoints: ['{}'], {settings}", etcds.url(0));
    cli.write("etcdops.yaml", &format!("clusters:\n  c: {{{entry}}}\n"));
    let mut client = Client::connect([etcds.url(0)], None).await.unwrap();
    for number in 0..permanent {
        client.put(format!("config/{number}"), "v", None).await.unwrap();
    }
    (etcds, cli, client)
}

async fn register(client: &mut Client, leases: usize, keys_of_each: usize) -> Vec<i64> {
    let mut ids = Vec::new();
    for _ in 0..leases {
        let id = client.lease_grant(600, None).await.unwrap().id();
        for number in 0..keys_of_each {
            client.put(format!("service/{id}/{number}"), "v", Some(PutOptions::new().with_lease(id))).await.unwrap();
        }
        ids.push(id);
    }
    ids
}

fn has_lost_keys(cli: &Cli) -> bool {
    let document: Value = serde_json::from_str(&cli.run(["health", "--no-ssh", "-o", "json"]).stdout).unwrap();
    [&document["problems"], &document["ignored"]].iter().any(|problems| problems[0]["code"] == "keys-lost")
}

#[tokio::test]
async fn expired_leases_are_not_reported_as_data_loss() {
    let (_etcds, cli, mut client) = cluster(5, "").await;
    // Of more than 128 leases, only a sample is read.
    for (leases, keys_of_each) in [(1, 200), (128, 1), (129, 1), (300, 1)] {
        let ids = register(&mut client, leases, keys_of_each).await;
        assert!(!has_lost_keys(&cli));
        for id in ids {
            client.lease_revoke(id).await.unwrap();
        }
        assert!(!has_lost_keys(&cli), "{leases} leases");
    }
}

#[tokio::test]
async fn leased_keys_hide_no_loss_and_accept_state_clears_disputed_backups() {
    let (_etcds, cli, mut client) = cluster(60, "health: {ignore: [keys-lost]}").await;
    register(&mut client, 2, 100).await;
    assert!(!has_lost_keys(&cli));
    let backup = || cli.run(["backup", "--yes", "-q"]).code(0).stdout.trim().to_owned();
    let is_suspect = |name: &str| cli.run(["backups", "show", name]).code(0).stdout.contains("is disputed");
    let before = backup();
    client.delete("config/", Some(DeleteOptions::new().with_prefix())).await.unwrap();
    assert!(has_lost_keys(&cli));
    // The inventory ignores the code, which changes no guard.
    let _ = cli.run(["defrag", "--compact", "--plan"]).code(3).stderr_contains(&["Most keys were deleted"]);
    let after = backup();
    assert_eq!((is_suspect(&before), is_suspect(&after)), (false, true));
    let _ = cli.run(["health", "--no-ssh", "--accept-state"]).code(0).stderr_contains(&["No longer suspect", &after]);
    assert!(!is_suspect(&after) && !has_lost_keys(&cli));
}

/// A sample of the leases gives a range for the other keys, and a loss is reported only if the whole range shows it.
#[tokio::test]
async fn a_loss_among_many_leased_keys_is_found_up_to_128_leases() {
    for (leases, permanent, is_found) in [(128, 60, true), (129, 60, false), (129, 700, true)] {
        let (_etcds, cli, mut client) = cluster(permanent, "").await;
        register(&mut client, leases, 1).await;
        assert!(!has_lost_keys(&cli));

        client.delete("config/", Some(DeleteOptions::new().with_prefix())).await.unwrap();

        assert_eq!(has_lost_keys(&cli), is_found, "{leases} leases and {permanent} other keys");
    }
}
