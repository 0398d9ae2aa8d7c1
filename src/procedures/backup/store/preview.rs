//! A library that seems to have one more backup: for plans that are only shown.

use std::pin::Pin;
use std::time::Duration;

use crate::etcd_files::StoredBackup;
use crate::op::{Call, LibraryAnswer, LibraryOp, Reply, To, Watch};
use crate::transport::{FutureReply, Transport};

/// A transport, and a backup that its library does not have.
pub struct PreviewTransport<'a> {
    world: &'a dyn Transport,
    kept: StoredBackup,
}

impl<'a> PreviewTransport<'a> {
    pub fn new(world: &'a dyn Transport, kept: StoredBackup) -> Self {
        Self { world, kept }
    }
}

impl Transport for PreviewTransport<'_> {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn Watch) -> FutureReply<'a> {
        match &call.to {
            To::Library(LibraryOp::Find { name } | LibraryOp::Check { name }) if *name == self.kept.manifest.name => {
                let found = LibraryAnswer::Found(Some(Box::new(self.kept.clone())));
                Box::pin(async move { Ok(Reply::Library(found)) })
            }
            To::Library(LibraryOp::List) => Box::pin(async move {
                let mut reply = self.world.perform(call, watch).await?;
                if let Reply::Library(LibraryAnswer::Shelf(shelf)) = &mut reply {
                    let taken = self.kept.manifest.taken;
                    let older = |kept: &StoredBackup| kept.manifest.taken <= taken;
                    let place = shelf.backups.iter().position(older).unwrap_or(shelf.backups.len());
                    shelf.backups.insert(place, self.kept.clone());
                }
                Ok(reply)
            }),
            _ => self.world.perform(call, watch),
        }
    }

    fn expect(&self, hosts: &[&str]) {
        self.world.expect(hosts);
    }

    fn silent_for(&self, url: &str) -> Duration {
        self.world.silent_for(url)
    }

    fn now(&self) -> jiff::Timestamp {
        self.world.now()
    }

    fn pause<'a>(&'a self, how_long: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        self.world.pause(how_long)
    }
}
