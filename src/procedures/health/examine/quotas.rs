//! Reports databases that exceed the quota of etcd's next start, whether or not the member runs.

use crate::base::hint::Hint;
use crate::cluster::observed::Observed;
use crate::findings::problem::{Code, warning};
use crate::findings::{Check, CheckResult, Outcome, Report};
use crate::host::settings::quota::LowQuota;
use crate::procedures::health::next_start::{UnitOnHost, results};
use crate::step::checks::next_start::known_cluster;

pub(super) fn apply(report: &mut Report, observed: &Observed, units: &[&UnitOnHost]) {
    let mut running = results(Check::DatabaseSize, observed, units);
    running.retain(|result| matches!(result.outcome, Outcome::Failed(_)));
    report.add(running);

    for (host, service) in units.iter().filter(|(host, service)| service.is_down() && observed.on_host(host).is_some())
    {
        let size = service.start_environment.database_size;
        let Some(low) = size.and_then(|size| LowQuota::find(&service.config, size)) else { continue };

        let text = format!("On {host}, {low}. The cluster refuses all writes once etcd starts there.");
        let problem = warning(Code::NextStartUnsafe, text, Hint::repair(format!("On {host}: {}", low.remedy)));
        let result = CheckResult { check: Check::DatabaseSize, ..CheckResult::failed(vec![host.clone()], problem) };
        // The start that the member's own problem suggests would be refused.
        if known_cluster(Some(observed), host).accepts_writes {
            report.add_first(result);
        } else {
            report.add([result]);
        }
    }
}
