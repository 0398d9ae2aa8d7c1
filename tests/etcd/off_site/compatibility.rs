//! Requests and settings that S3 servers and the AWS tools expect.

use std::fs;

use super::{World, noise};
use crate::support::s3::{BUCKET, Relay};

fn with_method(relay: &Relay, method: &str) -> Vec<String> {
    relay.requests().into_iter().filter(|request| request.starts_with(method)).collect()
}

/// A bucket with an Object Lock retention period rejects uploads without one.
#[test]
fn every_upload_has_a_checksum_unless_that_is_disabled() {
    let mut world = World::new("");
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let mut client = etcd_client::Client::connect([world.etcds.url(0)], None).await.unwrap();
        let mut state = 1;
        for number in 0..8 {
            client.put(format!("large{number}"), noise(&mut state), None).await.unwrap();
        }
    });
    let relay = world.use_relay("");
    world.backup();
    let uploads = with_method(&relay, "put ");
    assert!(uploads.iter().any(|request| request.contains("partnumber=2")), "{uploads:#?}");
    assert!(uploads.iter().all(|request| request.contains("\nx-amz-checksum-sha256: ")), "{uploads:#?}");

    let relay = world.use_relay("");
    world.cli.set("AWS_REQUEST_CHECKSUM_CALCULATION", "when_required");
    let _ = world.cli.run(["config", "check"]).stdout_contains(&["is readable and writable"]);
    let [upload] = with_method(&relay, "put ").try_into().unwrap();
    assert!(!upload.contains("x-amz-checksum"), "{upload}");
}

#[test]
fn objects_are_deleted_without_the_bulk_api() {
    let world = World::new("");
    let relay = world.use_relay(", keep: {last: 1}");
    world.backup();
    world.backup();
    assert_eq!(with_method(&relay, "post "), [""; 0]);
    assert_eq!((with_method(&relay, "delete ").len(), world.copies().len()), (4, 1));
}

#[test]
fn the_endpoint_can_come_from_a_services_section() {
    let world = World::new("");
    let (general, service) = (Relay::start(&world.storage), world.storage.address());
    let config = format!(
        "[default]\nservices = own\nendpoint_url = http://{}\n[services own]\ns3 =\n  endpoint_url = http://{service}\n",
        general.address
    );
    fs::write(world.cli.dir("home").join(".aws/config"), config).unwrap();
    world.inventory(&format!("s3://{BUCKET}/etcd"));
    world.backup();
    assert_eq!((world.copies().len(), general.requests().len()), (1, 0));
}

#[test]
fn a_timer_gets_the_proxy_variables_that_contain_no_credentials() {
    let mut world = World::new("");
    world.cli.set("HTTPS_PROXY", "http://127.0.0.1:3128");
    world.cli.set("NO_PROXY", "127.0.0.1");
    world.cli.set("http_proxy", "http://ops:hunter2@127.0.0.1:3128");
    let plan = world.cli.run(["backup", "--install-timer", "6h", "--plan"]).code(0);
    let plan = plan.stdout_contains(&["HTTPS_PROXY=http://127.0.0.1:3128", "NO_PROXY=127.0.0.1"]);
    let plan = plan.stderr_contains(&["the timer will not use $http_proxy", "EnvironmentFile"]);
    assert!(!format!("{plan:?}").contains("hunter2"), "{plan:?}");
}
