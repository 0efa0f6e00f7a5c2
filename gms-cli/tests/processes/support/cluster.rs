//! The fixture for tests with several members, and the wait until they form one cluster.

use std::borrow::BorrowMut;
use std::collections::BTreeMap;
use std::ops::{Index, IndexMut};

use super::*;

/// Hosts `m0`, `m1`, … that keep their addresses and a common folder when their members restart.
///
/// [`Self::run`] hands a member to the test. [`Self::start`] keeps it here, as `cluster[n]`.
pub(crate) struct Cluster {
    /// Dropped before their folder.
    members: BTreeMap<usize, Member>,
    pub(crate) addrs: Vec<String>,
    pub(crate) dir: TempDir,
    /// What every member gets. `{n}` stands for the number of its host.
    pub(crate) flags: String,
}

impl Cluster {
    /// No member runs yet.
    pub(crate) fn new(hosts: usize) -> Self {
        Self::with_flags(hosts, "")
    }

    pub(crate) fn with_flags(hosts: usize, flags: &str) -> Self {
        let addrs = (0..hosts).map(|_| free_addr()).collect();
        Self { members: BTreeMap::new(), addrs, dir: TempDir::new().unwrap(), flags: flags.into() }
    }

    /// The addresses of these hosts, as `--join` takes them.
    pub(crate) fn list(&self, hosts: &[usize]) -> String {
        hosts.iter().map(|n| self.addrs[*n].as_str()).collect::<Vec<_>>().join(",")
    }

    /// Adds `flags`, and those that make `command` the member of host `n`.
    /// Without `--join` or `--alone`, all hosts are seeds.
    pub(crate) fn member(&self, mut command: Command, n: usize, flags: &str) -> Command {
        let (addr, common) = (&self.addrs[n], self.flags.replace("{n}", &n.to_string()));
        let mut line = format!("--name m{n} --bind {addr} --http 127.0.0.1:0 --json {common} {flags}");
        if !line.contains("--join ") && !line.contains("--alone") {
            line += &format!(" --join {}", self.addrs.join(","));
        }
        command.args(line.split_whitespace()).current_dir(&self.dir);
        command
    }

    /// Starts `gms run` on host `n`, with [`MEMBER_TIMEOUT`] unless a flag sets another.
    pub(crate) fn run(&self, n: usize, flags: &str) -> Member {
        let mut command = self.member(gms(&["run"]), n, flags);
        Member::spawn(&format!("m{n}"), command.env("GMS_MEMBER_TIMEOUT", MEMBER_TIMEOUT))
    }

    /// The same for a replica whose `--join` has the `listed` hosts.
    pub(crate) fn replica(&self, n: usize, listed: &[usize], flags: &str) -> Member {
        self.run(n, &format!("--join any:{} {flags}", self.list(listed)))
    }

    /// Starts a command from [`Self::member`] on host `n`.
    pub(crate) fn start(&mut self, n: usize, command: impl BorrowMut<Command>) {
        // A predecessor holds the port until it has ended.
        self.members.remove(&n);
        self.members.insert(n, Member::spawn(&format!("m{n}"), command));
    }

    /// Kills these members. All freeze first, so that none reacts to the death of another.
    pub(crate) fn kill(&mut self, hosts: &[usize]) {
        let doomed: Vec<_> = hosts.iter().filter_map(|n| self.members.remove(n)).collect();
        doomed.iter().for_each(|member| member.signal(Signal::STOP));
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = &Member> + Clone {
        self.members.values()
    }

    pub(crate) fn path(&self, file: &str) -> PathBuf {
        self.dir.path().join(file)
    }

    /// The complete lines of a file, which may be missing.
    pub(crate) fn lines(&self, file: &str) -> Vec<String> {
        let text = self.dir.read(file);
        text.split_inclusive('\n').filter_map(|line| Some(line.strip_suffix('\n')?.into())).collect()
    }

    /// The token and the host of each stretch of work. Programs append both to the file `out`.
    pub(crate) fn turns(&self) -> Vec<(u64, usize)> {
        let turn = |line: &String| {
            line.split_once(' ').map(|(token, n)| (token.parse().unwrap(), n.parse().unwrap()))
        };
        let mut turns: Vec<_> = self.lines("out").iter().filter_map(turn).collect();
        turns.dedup();
        turns
    }
}

impl Index<usize> for Cluster {
    type Output = Member;

    fn index(&self, n: usize) -> &Member {
        &self.members[&n]
    }
}

impl IndexMut<usize> for Cluster {
    fn index_mut(&mut self, n: usize) -> &mut Member {
        self.members.get_mut(&n).unwrap()
    }
}

/// Waits until exactly these members may act in one view, and each reaches all its voters. Returns that view.
///
/// A first lease proves less: it needs only a majority, and seeds that start together may found twice.
#[track_caller]
pub(crate) fn wait_one_view<'a>(members: impl Iterator<Item = &'a Member> + Clone) -> Value {
    let ask = || members.clone().map(|member| member.get("/v1/view")).collect::<Vec<_>>();
    let mut views = until("one view of all members", ask, |views| {
        views.iter().all(|view| {
            let voters = view["seeds"].as_array().into_iter().flatten().filter(|it| it["member"].is_string());
            view["state"] == "member"
                && view["members"].as_array().unwrap().len() == views.len()
                && view["quorum"]["reachable"].as_u64() >= Some(voters.count() as u64)
                && ["cluster_id", "token"].iter().all(|key| view[key] == views[0][key])
        })
    });
    views.remove(0)
}

/// The same, and consumes the events so far. A later wait could mistake one of them for the effect of a fault.
#[track_caller]
pub(crate) fn settle(members: &mut [Member]) {
    let view = wait_one_view(members.iter());
    members.iter_mut().for_each(|member| member.catch_up(&view));
}

/// Settled seeds `m1`, `m2`, … for a test that needs no files.
pub(crate) fn cluster(size: usize) -> Vec<Member> {
    cluster_with(size, &[])
}

/// The same with further flags.
pub(crate) fn cluster_with(size: usize, more: &[&str]) -> Vec<Member> {
    let addrs: Vec<String> = (0..size).map(|_| free_addr()).collect();
    let start = |n: usize| Member::start_at(&format!("m{}", n + 1), &addrs[n], &[&addrs.join(",")], more);
    let mut members: Vec<Member> = (0..size).map(start).collect();
    settle(&mut members);
    members
}

/// The `--join` of a cluster whose seeds are these members.
pub(crate) fn seeds(members: &[Member]) -> String {
    members.iter().map(|member| member.addr.as_str()).collect::<Vec<_>>().join(",")
}

/// The place of the coordinator, as the first member sees it.
pub(crate) fn coordinator(members: &[Member]) -> usize {
    let view = members[0].get("/v1/view");
    members.iter().position(|member| view["coordinator"] == member.name.as_str()).unwrap()
}
