//! Seeded requests, of which etcd refuses many.

use etcd_client::{
    AlarmAction, AlarmOptions, AlarmType, Client, CompactionOptions, Compare, CompareOp, ConnectOptions, DeleteOptions,
    GetOptions, LeaseGrantOptions, Permission, PutOptions, Txn, TxnOp,
};

use crate::support::rng::SeededRng;

const KEYS: [&str; 12] = ["a/1", "a/2", "a/3", "b/1", "b/2", "b/3", "c/1", "c/2", "d", "e", "f", "g"];
const LEASES: [i64; 3] = [11, 12, 13];

/// The requests that a workload has in addition to those without a login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mix {
    Plain,
    /// Root, and a client without a login.
    Anonymous,
    /// Also a user who may write only `a/`, and changes of users.
    Users,
    Alarms,
    /// Comparisons of ranges.
    Ranges,
}

impl Mix {
    pub fn has_auth(self) -> bool {
        matches!(self, Self::Anonymous | Self::Users)
    }
}

pub struct Workload {
    rng: SeededRng,
    mix: Mix,
    url: String,
    /// The first may do anything.
    clients: Vec<Client>,
    sent: u64,
    pub refused: u64,
}

pub async fn connect(url: &str, user: Option<&str>) -> Client {
    Client::connect([url], user.map(|user| ConnectOptions::new().with_user(user, "secret"))).await.unwrap()
}

impl Workload {
    /// Writes every key once, and enables authentication if the mix has it.
    pub async fn prepare(url: &str, mix: Mix) {
        let mut client = connect(url, None).await;
        for key in KEYS {
            client.put(key, "first", None).await.unwrap();
        }
        if !mix.has_auth() {
            return;
        }

        for name in ["root", "app"] {
            client.user_add(name, "secret", None).await.unwrap();
            client.role_add(name).await.unwrap();
            client.user_grant_role(name, name).await.unwrap();
        }
        client.role_grant_permission("app", Permission::read_write("a/").with_prefix()).await.unwrap();
        client.auth_enable().await.unwrap();
    }

    pub async fn connect(url: &str, mix: Mix, seed: u64) -> Self {
        let users: &[Option<&str>] = match mix {
            Mix::Anonymous => &[Some("root"), Some("root"), None],
            Mix::Users => &[Some("root"), Some("root"), None, Some("app")],
            _ => &[None],
        };
        let mut clients = Vec::new();
        for user in users {
            clients.push(connect(url, *user).await);
        }
        Self { rng: SeededRng(seed), mix, url: url.to_owned(), clients, sent: 0, refused: 0 }
    }

    /// No alarm is active afterwards.
    pub async fn send(&mut self, count: usize) {
        for _ in 0..count {
            self.sent += 1;
            self.refused += u64::from(Box::pin(self.send_one()).await.is_err());
        }
        for (member, kind) in [(1, AlarmType::Corrupt), (1, AlarmType::Nospace), (2, AlarmType::Nospace)] {
            if self.mix == Mix::Alarms {
                self.set_alarm(AlarmAction::Deactivate, member, kind).await.unwrap();
            }
        }
    }

    fn below(&mut self, limit: usize) -> usize {
        self.rng.pick(&(0..limit).collect::<Vec<_>>())
    }

    async fn send_one(&mut self) -> Result<(), etcd_client::Error> {
        let number = self.below(self.clients.len());
        let mut client = self.clients[number].clone();
        let key = self.rng.pick(&KEYS);
        let lease = self.rng.pick(&LEASES);

        match self.below(20) {
            0..=4 => {
                let (value, options) = self.draw_put();
                client.put(key, value, Some(options)).await.map(drop)
            }
            5 => client.delete(key, None).await.map(drop),
            6 => client.delete(&key[..1], Some(DeleteOptions::new().with_prefix())).await.map(drop),
            7 | 8 => client.lease_grant(3600, Some(LeaseGrantOptions::new().with_id(lease))).await.map(drop),
            9 => client.lease_revoke(lease).await.map(drop),
            10 => {
                let revision = client.get(key, None).await?.header().unwrap().revision();
                client.compact(revision - 2, Some(CompactionOptions::new().with_physical())).await.map(drop)
            }
            11 if self.mix == Mix::Users => client.user_add(format!("user-{}", self.sent), "x", None).await.map(drop),
            11..=14 if self.mix == Mix::Alarms => {
                let action = self.rng.pick(&[AlarmAction::Activate, AlarmAction::Deactivate, AlarmAction::Deactivate]);
                let (member, kind) =
                    self.rng.pick(&[(1, AlarmType::Corrupt), (1, AlarmType::Nospace), (2, AlarmType::Nospace)]);
                self.set_alarm(action, member, kind).await
            }
            _ => {
                let nested = self.draw_txn(Vec::new()).await;
                let extra = if self.below(3) == 0 { vec![TxnOp::txn(nested)] } else { Vec::new() };
                client.txn(self.draw_txn(extra).await).await.map(drop)
            }
        }
    }

    async fn set_alarm(&mut self, action: AlarmAction, member: u64, kind: AlarmType) -> Result<(), etcd_client::Error> {
        let mut options = AlarmOptions::new();
        options.with_member(member);
        self.clients[0].alarm(action, kind, Some(options)).await.map(drop)
    }

    fn draw_put(&mut self) -> (String, PutOptions) {
        let options = match self.below(8) {
            0 | 1 => PutOptions::new().with_lease(self.rng.pick(&LEASES)),
            2 => PutOptions::new().with_ignore_lease(),
            3 => return (String::new(), PutOptions::new().with_ignore_value()),
            _ => PutOptions::new(),
        };
        (self.sent.to_string(), options)
    }

    fn draw_step(&mut self) -> TxnOp {
        let key = self.rng.pick(&KEYS);
        if self.below(4) == 0 {
            return TxnOp::delete(key, None);
        }
        let (value, options) = self.draw_put();
        TxnOp::put(key, value, Some(options))
    }

    async fn draw_txn(&mut self, extra: Vec<TxnOp>) -> Txn {
        let key = self.rng.pick(&KEYS);
        let current = self.clients[0].get(key, None).await.ok().and_then(|response| response.kvs().first().cloned());
        let error = self.rng.pick(&[0, 0, 0, 1]);
        let compare = match self.below(5) {
            0 => Compare::version(key, CompareOp::Equal, current.map_or(0, |pair| pair.version()) + error),
            1 => Compare::value(key, CompareOp::NotEqual, "first"),
            2 if self.mix == Mix::Ranges => Compare::version(&key[..1], CompareOp::Less, 2).with_prefix(),
            _ => Compare::mod_revision(key, CompareOp::Equal, current.map_or(0, |pair| pair.mod_revision()) + error),
        };

        let success = [vec![self.draw_step(), self.draw_step()], extra].concat();
        Txn::new().when([compare]).and_then(success).or_else([self.draw_step()])
    }

    /// A write that the member refuses only because of the read in the same transaction.
    pub async fn send_refused_read(&mut self) {
        let (mut client, read) = if self.mix == Mix::Users {
            (connect(&self.url, Some("app")).await, TxnOp::get("b/1", None))
        } else {
            let revision = self.clients[0].put("d", "last", None).await.unwrap().header().unwrap().revision();
            self.clients[0].compact(revision - 1, None).await.unwrap();
            (self.clients[0].clone(), TxnOp::get("d", Some(GetOptions::new().with_revision(2))))
        };
        client.txn(Txn::new().and_then([read, TxnOp::put("a/refused", "x", None)])).await.unwrap_err();
    }
}
