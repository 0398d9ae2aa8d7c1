//! The records of scheduled jobs. They are in the cluster's directory, where every account of a team finds them.

use std::path::Path;

use super::{BackupStore, backup_list, disk_error, file_error};
use crate::base::directory;
use crate::base::files::{read_limited, write_with_mode};
use crate::base::ownership::{self, Kind};
use crate::op::CallError;
use crate::procedures::jobs::record::{FILE_PREFIX, Job, JobRecord};

#[derive(Debug, Default)]
pub struct StoredJobs {
    pub records: Vec<JobRecord>,
    /// The file names of the other records.
    pub unreadable: Vec<String>,
}

/// Reads the records in a cluster's directory, in the order of their file names.
pub fn list_jobs(dir: &Path) -> StoredJobs {
    let mut names = directory::list_names(dir);
    // Editors leave copies with other extensions.
    names.retain(|name| name.starts_with(FILE_PREFIX) && Path::new(name).extension().is_some_and(|end| end == "json"));
    names.sort_unstable();

    let mut jobs = StoredJobs::default();
    for name in names {
        match read_record(dir, &name) {
            Some(record) => jobs.records.push(record),
            None => jobs.unreadable.push(name),
        }
    }
    jobs
}

fn read_record(dir: &Path, file_name: &str) -> Option<JobRecord> {
    JobRecord::parse(file_name, &read_limited(&dir.join(file_name), backup_list::LONGEST).ok()?)
}

impl BackupStore {
    /// `None` also for an unreadable record, which the job then replaces.
    pub fn read_job(&self, job: &Job) -> Option<JobRecord> {
        read_record(&self.dir, &job.file_name())
    }

    pub fn write_job(&self, record: &JobRecord) -> Result<(), CallError> {
        const WHAT: &str = "record the job";
        self.create(WHAT)?;

        // The directory restricts access.
        let written = write_with_mode(&self.dir.join(record.job.file_name()), &record.to_json(), 0o644);
        written.map_err(|error| file_error(WHAT, &error))
    }

    pub fn remove_job(&self, job: &Job) -> Result<(), CallError> {
        let path = self.dir.join(job.file_name());
        ownership::delete(&path, Kind::JobRecord).map_err(|error| disk_error("remove the job's record", &path, &error))
    }
}
