//! Spreads sessions over several connections if sshd's `MaxSessions` is too low for one.

use std::sync::Arc;

/// The connections to one host, and the number of sessions that its sshd allows on each.
pub(super) struct Sessions<S> {
    connections: Vec<Slot<S>>,
    /// Unknown until sshd has refused a session.
    limit: Option<usize>,
    has_opened_one: bool,
}

/// The place of one session on a connection. Dropping it frees the place.
pub(super) struct Slot<S> {
    pub(super) connection: Arc<S>,
    /// Shared by the slots of one connection, in order to count them.
    users: Arc<()>,
}

impl<S> Slot<S> {
    /// The number of sessions on the connection. The entry in `Sessions` is not one.
    fn sessions(&self) -> usize {
        Arc::strong_count(&self.users) - 1
    }
}

impl<S> Default for Sessions<S> {
    fn default() -> Self {
        Self { connections: Vec::new(), limit: None, has_opened_one: false }
    }
}

impl<S> Sessions<S> {
    /// Adds a connection, unless it is known.
    pub(super) fn add(&mut self, connection: &Arc<S>) {
        if !self.connections.iter().any(|known| Arc::ptr_eq(&known.connection, connection)) {
            self.connections.push(Slot { connection: connection.clone(), users: Arc::default() });
        }
    }

    /// A place for one more session. `None`: all connections are full.
    pub(super) fn take(&self) -> Option<Slot<S>> {
        let has_capacity = |known: &&Slot<S>| self.limit.is_none_or(|limit| known.sessions() < limit);
        let free = self.connections.iter().find(has_capacity)?;
        Some(Slot { connection: free.connection.clone(), users: free.users.clone() })
    }

    pub(super) fn opened(&mut self) {
        self.has_opened_one = true;
    }

    /// Lowers the limit after sshd has refused the session of this slot. Returns whether sshd may allow any session at all.
    pub(super) fn refused(&mut self, slot: &Slot<S>) -> bool {
        let others = slot.sessions().saturating_sub(1);
        self.limit = Some(others.clamp(1, self.limit.unwrap_or(usize::MAX)));
        self.has_opened_one || others > 0
    }

    pub(super) fn connections(&self) -> usize {
        self.connections.len()
    }

    /// Forgets the connection, but not the limit.
    pub(super) fn remove(&mut self, connection: &Arc<S>) {
        self.connections.retain(|known| !Arc::ptr_eq(&known.connection, connection));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sessions_beyond_the_limit_need_another_connection() {
        let mut sessions = Sessions::default();
        sessions.add(&Arc::new("first"));
        let mut open: Vec<_> = (0..5).map(|_| sessions.take().unwrap()).collect();
        while open.len() > 2 {
            assert!(sessions.refused(&open.pop().unwrap()));
        }
        assert!(sessions.take().is_none());

        sessions.add(&Arc::new("second"));
        let more = [sessions.take().unwrap(), sessions.take().unwrap()];
        assert!(more.iter().all(|slot| *slot.connection == "second") && sessions.take().is_none());
        open.pop();
        assert_eq!(*sessions.take().unwrap().connection, "first");
    }

    #[test]
    fn a_refused_first_session_means_that_none_is_allowed() {
        let mut sessions = Sessions::default();
        sessions.add(&Arc::new(()));
        let slot = sessions.take().unwrap();
        assert!(!sessions.refused(&slot));
        sessions.opened();
        assert!(sessions.refused(&slot), "the last session may still be closing");
    }
}
