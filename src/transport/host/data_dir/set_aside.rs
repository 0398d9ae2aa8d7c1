//! Searches a host for data of its member that was moved aside, and reads each directory that it finds.

use super::HostCall;
use crate::host::service::ServiceState;
use crate::op::CallError;
use crate::op::data_dir::{DataDirState, SetAsideData, SetAsideSearch};
use crate::op::host::script::{EntryPoint, Script};

impl HostCall<'_> {
    pub(super) async fn find_set_aside_data(
        &self,
        in_use: &mut DataDirState,
        data_dir: &str,
        service: &ServiceState,
    ) -> Result<(), CallError> {
        let search = SetAsideSearch { service, data_dir };
        let query = Script::new(EntryPoint::FindSetAsideData)
            .with("data", data_dir)
            .with_optional("log", search.separate_wal())
            .with_optional("user", service.unit.user.as_deref());
        let records = self.run_query(&query).await?;
        in_use.notes.extend(search.describe_ignored(&records));

        for found in SetAsideSearch::parse_newest_first(&records) {
            for paths in search.list_candidates(&found, &records) {
                let listing = self.list_files(&paths).await?;
                let mut contents = DataDirState { has_data: true, version: in_use.version, ..DataDirState::default() };
                let dir = self.read_member_dir(&mut contents, paths, listing).await?;

                if search.is_usable(&found, &contents, in_use) {
                    search.add_usable(&found, dir.paths.wal, contents, in_use);
                    break;
                }
            }
        }

        SetAsideData::sort_newest_first(&mut in_use.set_aside);
        Ok(())
    }
}
