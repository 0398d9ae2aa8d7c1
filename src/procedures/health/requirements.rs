//! Reports the hosts on which a procedure would be refused for lack of a system tool.

use super::next_start::UnitOnHost;
use crate::base::hint::Hint;
use crate::base::humanize::and_list;
use crate::findings::CheckResult;
use crate::findings::problem::{Code, notice, warning};
use crate::host::service::requirements::group_by_tool;

pub(super) fn check(hosts: &[UnitOnHost]) -> Vec<CheckResult> {
    let found = hosts
        .iter()
        .flat_map(|(host, service)| service.software.unmet_requirements.iter().map(|one| (host.as_str(), one)));
    let results = group_by_tool(found).into_iter().map(|(unmet, hosts)| {
        let names = and_list(&hosts);
        let text = unmet.describe(&names);
        let hint = Hint::repair(format!("On {names}: install {}", unmet.requirement.name));
        let problem = if unmet.requirement.is_essential() {
            warning(Code::HostToolsMissing, format!("{text}. Repairs and recoveries are refused."), hint)
        } else {
            notice(Code::HostToolsMissing, format!("{text}. Some procedures are refused."), hint)
        };
        CheckResult::failed(hosts, problem)
    });
    results.collect()
}
