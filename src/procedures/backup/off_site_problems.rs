//! Notes for the operator about the off-site copies of backups, from what this machine last knew of them.

use jiff::Timestamp;

use super::problems::too_old;
use crate::backup_list::off_site::OffSiteRecord;
use crate::base::hint::etcdops;
use crate::base::humanize::format_seconds;
use crate::cluster::host::OffSite;
use crate::findings::problem::{Code, Problem, warning};

/// Reports places whose last copy failed, is missing or is old.
pub fn problems(places: &[OffSite], sent: &OffSiteRecord, now: Timestamp) -> Vec<Problem> {
    let lack = |place: &OffSite| {
        let to = &place.to;
        let known = sent.places.get(to).cloned().unwrap_or_default();
        if let Some(failed) = known.failed {
            let ago = format_seconds(now.duration_since(failed.at).as_secs().max(0));
            return Some((
                Code::OffSiteSyncFailed,
                format!("Backups could not be copied to {to} {ago} ago: {}", failed.why),
            ));
        }
        match known.newest {
            None => Some((Code::OffSiteCopyMissing, format!("No backup has been copied to {to} yet."))),
            Some(newest) => {
                let age = too_old(now.duration_since(newest).as_hours())?;
                Some((Code::OffSiteCopyOld, format!("The newest off-site copy in {to} is {age} old.")))
            }
        }
    };
    let lacks = places.iter().filter_map(lack);
    lacks.map(|(code, text)| warning(code, text, etcdops("backups sync"))).collect()
}

#[cfg(test)]
mod tests {
    use jiff::SignedDuration;

    use super::*;
    use crate::backup_list::off_site::{DestinationRecord, Failed};

    #[test]
    fn a_failed_a_missing_and_an_old_copy_are_reported() {
        let now: Timestamp = "2026-11-20T12:00:00Z".parse().unwrap();
        let places = [OffSite { to: "s3://b/p".to_owned(), ..OffSite::default() }];
        let reported = |known: Option<DestinationRecord>| {
            let mut sent = OffSiteRecord::default();
            sent.places.extend(known.map(|known| ("s3://b/p".to_owned(), known)));
            problems(&places, &sent, now).into_iter().next().map(|problem| problem.text)
        };
        let taken = |hours| DestinationRecord {
            newest: Some(now - SignedDuration::from_hours(hours)),
            ..DestinationRecord::default()
        };
        assert_eq!(reported(Some(taken(24))), None);
        assert_eq!(reported(None).unwrap(), "No backup has been copied to s3://b/p yet.");
        assert_eq!(reported(Some(taken(30))).unwrap(), "The newest off-site copy in s3://b/p is 30 hours old.");
        let failed = DestinationRecord {
            failed: Some(Failed { at: now - SignedDuration::from_mins(5), why: "there is no such bucket".to_owned() }),
            ..taken(1)
        };
        let reported = reported(Some(failed)).unwrap();
        assert!(reported.starts_with("Backups could not be copied to s3://b/p 5 min"), "{reported}");
        assert!(reported.ends_with("ago: there is no such bucket"), "{reported}");
    }
}
