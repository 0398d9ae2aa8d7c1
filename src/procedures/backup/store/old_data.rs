//! Moves old data from a host into the backup store. The host needs no free disk space for this.

use std::io;
use std::path::Path;

use jiff::Timestamp;

use super::{ARCHIVE, BackupStore, disk_error, intake};
use crate::backup_list::StoredBackup;
use crate::base::directory;
use crate::base::hash::Blake3Writer;
use crate::etcd_files::file::infer_form_from_size;
use crate::etcd_files::source::{FileSource, ReadAt};
use crate::etcd_files::{Agreement, BackupSource, Form, Manifest, archive};
use crate::op::backup_store::Fetch;
use crate::op::host::old_data_dirs::LeavingData;
use crate::op::{CallError, ProgressSink};
use crate::transport::host::Hosts;

impl BackupStore {
    /// Returns `None` if the data was only empty directories.
    pub(super) async fn move_old_data(
        &self,
        data: &LeavingData,
        name: &str,
        hosts: &Hosts,
        watch: &dyn ProgressSink,
    ) -> Result<Option<StoredBackup>, CallError> {
        let backup = self.save_old_data(data, name, hosts, watch).await?;
        let sha256 = backup.as_ref().map(|backup| backup.manifest.sha256.as_str());
        hosts.delete_downloaded_data(data, sha256).await?;
        Ok(backup)
    }

    async fn save_old_data(
        &self,
        data: &LeavingData,
        name: &str,
        hosts: &Hosts,
        watch: &dyn ProgressSink,
    ) -> Result<Option<StoredBackup>, CallError> {
        let what = format!("save {} of {}", data.path, data.host);
        // After an interrupted deletion, the backup of this name has more than what is left on the host.
        let name = intake::free(&self.dir, name);
        let draft = self.begin_draft(&name, &what)?;
        let (path, hidden) = self.new_file(draft.dir(), ARCHIVE, &what)?;

        let failed = |error: io::Error| disk_error(&what, &path, &error);
        let mut writer = Blake3Writer::new(directory::create(&path).map_err(failed)?);
        let Some(sha256) = hosts.download_old_data(data, &mut writer, watch).await? else {
            return Ok(None);
        };
        let (file, blake3) = writer.finish();
        file.sync_all().map_err(failed)?;

        let (form, taken) = detect_form_and_age(&path).map_err(failed)?;
        let fetch = Fetch {
            name,
            host: data.host.clone(),
            path: data.path.clone(),
            sha256,
            form,
            keep_damaged: true,
            taken,
            // A suspect backup is never pruned, and is not preferred to any other.
            source: BackupSource {
                host: Some(data.host.clone()),
                agreement: Some(Agreement::Unknown),
                ..BackupSource::default()
            },
            hosts: None,
            run: data.run.clone(),
            step: None,
        };
        let manifest = self.inspect_download(&fetch, &path, &blake3, &what).await?;
        let manifest = Manifest { moved_from: Some(format!("{}:{}", data.host, data.path)), ..manifest };
        self.publish_download(draft, hidden.as_ref(), manifest, &what, watch).map(Some)
    }
}

/// The form of a file, and the time of the last change in it if it is a readable archive.
fn detect_form_and_age(path: &Path) -> io::Result<(Form, Option<Timestamp>)> {
    let source = FileSource::new(directory::open(path)?)?;
    if !archive::is_archive(&source) {
        return Ok((infer_form_from_size(source.size()).unwrap_or(Form::Database), None));
    }

    // The inspection reports a damaged archive.
    let files = archive::list_all_files(&source).unwrap_or_default();
    let newest = files.iter().filter_map(|file| i64::try_from(file.modified).ok()).max();
    Ok((Form::DataDir, newest.and_then(|second| Timestamp::from_second(second).ok())))
}
