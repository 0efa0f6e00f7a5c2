//! The example `sharded_cache` does what it says, over both transports.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};

use crate::support::LONG;

struct Cache {
    process: Child,
    lines: Receiver<String>,
    addr: String,
    port: u16,
}

impl Cache {
    fn start(transport: &str, seeds: &[&str]) -> Self {
        // Cargo puts examples beside the folder of the tests.
        let program = std::env::current_exe().unwrap().parent().unwrap().join("../examples/sharded_cache");
        let mut command = Command::new(program);
        command.args([transport, "127.0.0.1:0"]).args(seeds).stdout(Stdio::piped());
        let (process, (sender, lines)) = (command.spawn().expect("cargo build --examples"), channel());
        let mut cache = Self { process, lines, addr: String::new(), port: 0 };
        let stdout = BufReader::new(cache.process.stdout.take().unwrap());
        std::thread::spawn(move || {
            stdout.lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        let first = cache.lines.recv_timeout(LONG).unwrap();
        let (addr, port) = first.split_once(" serves on port ").unwrap();
        (cache.addr, cache.port) = (addr.into(), port.parse().unwrap());
        cache
    }

    fn wait(&self, line: &str) {
        while self.lines.recv_timeout(LONG).unwrap() != line {}
    }

    /// Who answers for each of 40 keys.
    fn owners(&self) -> Vec<String> {
        let owner = |n| {
            let mut stream = TcpStream::connect(("127.0.0.1", self.port)).unwrap();
            writeln!(stream, "get key{n}").unwrap();
            let answer = std::io::read_to_string(stream).unwrap();
            answer.trim().strip_prefix(&format!("KEY{n} from ")).unwrap().to_owned()
        };
        (0..40).map(owner).collect()
    }
}

impl Drop for Cache {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

#[gms_lab::test]
fn the_cache_spreads_its_keys_and_outlives_a_member() {
    for transport in ["udp", "quic"] {
        let one = Cache::start(transport, &[]);
        let two = Cache::start(transport, &[&one.addr]);
        one.wait("caches: 2");
        two.wait("caches: 2");
        let owners = one.owners();
        assert_eq!(owners, two.owners());
        assert_eq!(BTreeSet::from_iter(&owners), [&one.addr, &two.addr].into());
        drop(two);
        assert!(one.owners().iter().all(|owner| *owner == one.addr));
        one.wait("caches: 1");
    }
}
