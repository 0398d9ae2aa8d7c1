//! A DNS query over TCP for SRV records, for a name server that is reached through a host.

use hickory_resolver::proto::op::{Message, Query, ResponseCode};
use hickory_resolver::proto::rr::{Name, RData, RecordType};

/// Encodes the query, preceded by its length.
pub fn encode_srv_query(records: &str) -> Result<Vec<u8>, String> {
    let name = Name::from_ascii(format!("{}.", records.trim_end_matches('.'))).map_err(|error| error.to_string())?;
    let mut message = Message::query();
    message.metadata.recursion_desired = true;
    message.add_query(Query::query(name, RecordType::SRV));
    let packet = message.to_vec().map_err(|error| error.to_string())?;
    let length = u16::try_from(packet.len()).map_err(|error| error.to_string())?;
    Ok([&length.to_be_bytes()[..], &packet].concat())
}

/// The `host:port` of each record. Missing records are not an error.
pub fn parse_response(packet: &[u8]) -> Result<Vec<String>, String> {
    let message = Message::from_vec(packet).map_err(|error| error.to_string())?;
    if !matches!(message.metadata.response_code, ResponseCode::NoError | ResponseCode::NXDomain) {
        return Err(message.metadata.response_code.to_string());
    }
    let found = message.answers.iter().filter_map(|record| match &record.data {
        RData::SRV(srv) => Some(format!("{}:{}", srv.target.to_ascii().trim_end_matches('.'), srv.port)),
        _ => None,
    });
    Ok(found.collect())
}

#[cfg(test)]
mod tests {
    use hickory_resolver::proto::rr::Record;
    use hickory_resolver::proto::rr::rdata::SRV;

    use super::*;

    #[test]
    fn response_records_are_parsed() {
        let sent = encode_srv_query("_etcd-server._tcp.example.org").unwrap();
        assert_eq!(usize::from(u16::from_be_bytes([sent[0], sent[1]])), sent.len() - 2);
        let mut message = Message::from_vec(&sent[2..]).unwrap();
        let name = message.queries[0].name().clone();
        assert_eq!(name.to_ascii(), "_etcd-server._tcp.example.org.");
        let target = Name::from_ascii("etcd-1.example.org.").unwrap();
        let record = Record::from_rdata(name, 60, RData::SRV(SRV::new(0, 0, 2380, target)));
        message.answers.push(record);
        assert_eq!(parse_response(&message.to_vec().unwrap()), Ok(vec!["etcd-1.example.org:2380".to_owned()]));
        message.metadata.response_code = ResponseCode::ServFail;
        assert!(parse_response(&message.to_vec().unwrap()).is_err());
        assert!(parse_response(&[1, 2, 3]).is_err());
    }
}
