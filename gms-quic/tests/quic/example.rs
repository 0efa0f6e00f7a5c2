//! The example `sharded_cache` does what it says, over both transports.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::net::TcpStream;

use crate::processes::Example;

struct Cache {
    process: Example,
    addr: String,
    port: u16,
}

impl Cache {
    fn start(transport: &str, seeds: &[&str]) -> Self {
        let mut process = Example::of("sharded_cache");
        process.start(&[&[transport, "127.0.0.1:0"], seeds].concat());
        let (_, first) = process.wait("");
        let (addr, port) = first.split_once(" serves on port ").unwrap();
        Self { process, addr: addr.into(), port: port.parse().unwrap() }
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

#[gms_lab::test]
fn the_cache_spreads_its_keys_and_outlives_a_member() {
    for transport in ["udp", "quic"] {
        let one = Cache::start(transport, &[]);
        let two = Cache::start(transport, &[&one.addr]);
        one.process.wait("caches: 2");
        two.process.wait("caches: 2");
        let owners = one.owners();
        assert_eq!(owners, two.owners());
        assert_eq!(BTreeSet::from_iter(&owners), [&one.addr, &two.addr].into());
        drop(two);
        assert!(one.owners().iter().all(|owner| *owner == one.addr));
        one.process.wait("caches: 1");
    }
}
