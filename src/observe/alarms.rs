//! etcd's alarms, as members report them.

use crate::cluster::member::Id;

/// An alarm as a member's status reports it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Alarm {
    /// `NOSPACE`, `CORRUPT`.
    pub kind: String,
    /// The member that raised it, which may have been removed since. `None`: etcd names no member, so the alarm is the cluster's.
    pub raised_by: Option<Id>,
}

impl Alarm {
    /// Parses `memberID:N alarm:NOSPACE` or `alarm:NOSPACE`. etcd separates the fields with one or two spaces.
    pub fn parse(error: &str) -> Option<Self> {
        let field = |name: &str| error.split_whitespace().find_map(|word| word.strip_prefix(name));
        let by = field("memberID:").and_then(|number| number.parse().ok());
        Some(Self { kind: field("alarm:")?.to_owned(), raised_by: by.filter(|id| *id != 0).map(Id) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alarm_is_read_with_and_without_its_member() {
        let read = |error: &str| Alarm::parse(error).map(|alarm| (alarm.kind, alarm.raised_by));
        let nospace = |by| Some(("NOSPACE".to_owned(), by));
        assert_eq!(read("memberID:7 alarm:NOSPACE "), nospace(Some(Id(7))));
        assert_eq!(read("memberID:7  alarm:NOSPACE"), nospace(Some(Id(7))));
        assert_eq!(read("alarm:NOSPACE "), nospace(None));
        assert_eq!(read("memberID:0 alarm:NOSPACE"), nospace(None));
        assert_eq!(read("etcdserver: no leader"), None);
    }
}
