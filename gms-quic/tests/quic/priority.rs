//! Which threads of a seed get a higher priority.

use gms_core::Gms;
use gms_core::transport::Transport;

use crate::support::*;

/// The names of this process's threads that have the nice value -20.
fn raised() -> Vec<String> {
    let threads = std::fs::read_dir("/proc/self/task").unwrap().flatten();
    let names = threads.filter_map(|thread| {
        let stat = std::fs::read_to_string(thread.path().join("stat")).ok()?;
        let (name, rest) = stat.split_once('(')?.1.rsplit_once(") ")?;
        (rest.split(' ').nth(16)? == "-20").then(|| name.to_owned())
    });
    let mut names: Vec<_> = names.collect();
    names.sort();
    names
}

#[gms_lab::test]
#[ignore = "needs root"]
async fn a_seed_raises_only_its_own_threads() {
    let allowed = std::process::Command::new("sh").args(["-c", "nice; nice -n -20 nice"]).output().unwrap();
    assert_eq!(allowed.stdout, b"0\n-20\n", "needs CAP_SYS_NICE and the nice value 0");
    let (mut seed, mut members) = (None, Vec::new());
    for _ in 0..17 {
        let builder = Gms::builder(CLUSTER).join_addrs(seed).raise_seed_priority(true);
        let transport: Box<dyn Transport> = Box::new(open().await);
        seed.get_or_insert_with(|| addr(&transport));
        members.push(builder.start(transport).await.unwrap().0);
    }
    eventually(|| raised().len() >= 3).await;
    assert_eq!(raised(), ["gms-alarm", "gms-driver", "gms-quic"]);
    members.iter().for_each(Gms::abort);
}
