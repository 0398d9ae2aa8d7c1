use super::*;
use std::collections::BTreeMap;
use tokio::net::UdpSocket;

/// The response of the DNS server on loopback to a question for SRV records.
#[derive(Clone)]
enum Response {
    /// Priority, weight, port, target.
    Records(Vec<(u16, u16, u16, &'static str)>),
    NoSuchName,
    NoRecords,
    Failure,
    Silence,
}

/// Serves DNS until the runtime is dropped.
async fn serve(names: &[(&str, Response)]) -> SocketAddr {
    let names: BTreeMap<String, Response> =
        names.iter().map(|(name, response)| ((*name).to_owned(), response.clone())).collect();
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut packet = [0; 1500];
        while let Ok((length, from)) = socket.recv_from(&mut packet).await {
            let response = names.get(&parse_question(&packet[..length]).name).cloned().unwrap_or(Response::NoSuchName);
            if let Some(reply) = encode_reply(&packet[..length], &response) {
                let _ = socket.send_to(&reply, from).await;
            }
        }
    });
    address
}

struct Question {
    name: String,
    /// The offset in the packet at which the question ends.
    end: usize,
}

fn parse_question(packet: &[u8]) -> Question {
    let (mut at, mut labels) = (12, Vec::new());
    while packet[at] != 0 {
        let length = usize::from(packet[at]);
        labels.push(String::from_utf8_lossy(&packet[at + 1..=at + length]).to_lowercase());
        at += length + 1;
    }
    Question { name: labels.join("."), end: at + 5 }
}

fn encode_reply(query: &[u8], response: &Response) -> Option<Vec<u8>> {
    let (records, code) = match response {
        Response::Records(records) => (records.clone(), 0),
        Response::NoSuchName => (Vec::new(), 3),
        Response::NoRecords => (Vec::new(), 0),
        Response::Failure => (Vec::new(), 2),
        Response::Silence => return None,
    };
    let mut packet = query[..2].to_vec();
    packet.extend([0x81, 0x80 | code, 0, 1, 0, u8::try_from(records.len()).unwrap(), 0, 0, 0, 0]);
    packet.extend(&query[12..parse_question(query).end]);
    for (priority, weight, port, target) in records {
        let mut data = Vec::new();
        for number in [priority, weight, port] {
            data.extend(number.to_be_bytes());
        }
        for label in target.split('.').filter(|label| !label.is_empty()) {
            data.push(u8::try_from(label.len()).unwrap());
            data.extend(label.as_bytes());
        }
        data.push(0);
        packet.extend([0xc0, 12, 0, 33, 0, 1, 0, 0, 0, 60, 0, u8::try_from(data.len()).unwrap()]);
        packet.extend(data);
    }
    Some(packet)
}

async fn find(names: &[(&str, Response)], name: Option<&str>) -> Result<Discovered, String> {
    let discovery = Discovery { domain: "example.test.".into(), name: name.map(str::to_owned) };
    let server = serve(names).await;
    lookup_endpoints(&discovery, Some(server), Duration::from_millis(1500)).await.map_err(|error| error.to_string())
}

const SSL: &str = "_etcd-client-ssl._tcp.example.test";
const PLAIN: &str = "_etcd-client._tcp.example.test";

#[tokio::test]
async fn ssl_records_come_first_in_order_without_trailing_dots() {
    let records = vec![
        (20, 0, 2379, "last.example.test."),
        (10, 5, 2379, "b.example.test."),
        (10, 50, 2379, "a.example.test."),
        (10, 5, 2379, "b.example.test."),
    ];
    let plain = Response::Records(vec![(0, 0, 2379, "plain.example.test.")]);
    let found = find(&[(SSL, Response::Records(records)), (PLAIN, plain)], None).await.unwrap();
    assert_eq!(
        found.endpoints,
        ["https://a.example.test:2379", "https://b.example.test:2379", "https://last.example.test:2379"]
    );
    assert_eq!((found.records.as_str(), found.note), (SSL, None));
}

#[tokio::test]
async fn plain_records_are_used_with_a_note_if_there_are_no_ssl_records() {
    for absent in [Response::NoSuchName, Response::NoRecords, Response::Records(vec![(0, 0, 1, ".")])] {
        let plain = Response::Records(vec![(0, 0, 2379, "e1.example.test.")]);
        let found = find(&[(SSL, absent), (PLAIN, plain)], None).await.unwrap();
        assert_eq!(found.endpoints, ["http://e1.example.test:2379"]);
        let note = found.note.unwrap();
        assert!(note.contains("_etcd-client-ssl._tcp.example.test does not exist"), "{note}");
    }
}

#[tokio::test]
async fn the_cluster_name_is_part_of_the_record_name() {
    let records = Response::Records(vec![(0, 0, 2379, "c1.example.test.")]);
    let found = find(&[("_etcd-client-ssl-c1._tcp.example.test", records)], Some("c1")).await;
    assert_eq!(found.unwrap().endpoints, ["https://c1.example.test:2379"]);
}

#[tokio::test]
async fn missing_records_are_reported_by_name() {
    let error = find(&[], Some("c1")).await.unwrap_err();
    assert!(error.contains("_etcd-client-ssl-c1._tcp.example.test"), "{error}");
    assert!(error.contains("_etcd-client-c1._tcp.example.test"), "{error}");
}

#[tokio::test]
async fn a_failing_resolver_never_turns_tls_off() {
    let plain = Response::Records(vec![(0, 0, 2379, "e1.example.test.")]);
    let error = find(&[(SSL, Response::Failure), (PLAIN, plain)], None).await.unwrap_err();
    assert!(error.starts_with("cannot query DNS for"), "{error}");
}

#[tokio::test]
async fn a_silent_resolver_causes_a_timeout() {
    let started = std::time::Instant::now();
    let error = find(&[(SSL, Response::Silence)], None).await.unwrap_err();
    assert!(error.starts_with("cannot query DNS for"), "{error}");
    assert!(started.elapsed() < Duration::from_secs(8));
}

#[tokio::test]
async fn dangerous_records_are_refused() {
    for (target, port) in [("-x.example.test.", 2379), ("a b.example.test.", 2379), ("e1.example.test.", 0)] {
        let error = find(&[(SSL, Response::Records(vec![(0, 0, port, target)]))], None).await.unwrap_err();
        assert!(error.contains("is unusable"), "{target}: {error}");
    }
}
