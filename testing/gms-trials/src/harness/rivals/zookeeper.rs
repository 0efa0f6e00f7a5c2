//! Runs a job on one host at a time with ZooKeeper, for comparison with GMS.
//!
//! Each host has a server and a Python client, which runs the program under the lock recipe of the
//! library kazoo. A *place* is a host's index. `pick` chooses between the default and the shortest
//! timeout.

use std::process::Command;

use super::{HOSTS, Leader, Recipe, Settings, version_of};
use crate::harness::{Cluster, Failure, Running};

const CLASS_PATH: &str = "/usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar";
/// The interpreter that finds Debian's packages.
const PYTHON: &str = "/usr/bin/python3";
const ASK: &str = "timeout 1 bash -c 'exec 3<>/dev/tcp/127.0.0.1/2181 && printf mntr >&3 && cat <&3'";

pub(super) struct ZooKeeper(pub(super) Settings);

impl ZooKeeper {
    /// The session timeout. ZooKeeper has no minimum, so the short one matches GMS's shortest
    /// timeout.
    fn session_ms(&self) -> u32 {
        self.0.pick(10_000, 100)
    }

    /// A session has at least two ticks.
    fn tick_ms(&self) -> u32 {
        self.0.pick(2000, self.session_ms() / 2)
    }
}

impl Recipe for ZooKeeper {
    fn name(&self) -> &'static str {
        "ZooKeeper"
    }

    fn version(&self) -> Result<String, &'static str> {
        let server = ["-cp", CLASS_PATH, "org.apache.zookeeper.version.VersionInfoMain"];
        let client = ["-c", "import kazoo.version as v; print(v.__version__)"];
        let both =
            version_of(Command::new("java").args(server)).zip(version_of(Command::new(PYTHON).args(client)));
        both.map(|(server, client)| format!("{server}, kazoo {client}")).ok_or("zookeeper and python3-kazoo")
    }

    fn timeouts(&self) -> String {
        format!("session {} ms, tick {} ms", self.session_ms(), self.tick_ms())
    }

    fn start_servers(&self, cluster: &Cluster) -> Result<Vec<Running>, Failure> {
        cluster.write("lock.py", include_str!("zookeeper_lock.py"))?;
        let all: String = (0..HOSTS)
            .map(|place| format!("server.{}={}:2888:3888\n", place + 1, cluster.ip(place)))
            .collect();
        // Always allow 20 s for startup, because a shorter tick does not make a server start
        // faster.
        let (tick, start_ticks) = (self.tick_ms(), 20_000 / self.tick_ms());
        let start = |place: usize| {
            let config = format!(
                "tickTime={tick}\ninitLimit={start_ticks}\nsyncLimit=5\ndataDir=./s{place}\nclientPort=2181\n\
                 admin.enableServer=false\n4lw.commands.whitelist=mntr\n{all}"
            );
            cluster.write(&format!("s{place}/zoo.cfg"), &config)?;
            cluster.write(&format!("s{place}/myid"), &(place + 1).to_string())?;
            // A killed JVM would leave its performance data behind. The namespaces have no name
            // server to ask.
            let line = format!(
                "java -XX:-UsePerfData -Djdk.net.hosts.file=/etc/hosts -cp {CLASS_PATH} \
                 -Dorg.slf4j.simpleLogger.defaultLogLevel=warn \
                 org.apache.zookeeper.server.quorum.QuorumPeerMain ./s{place}/zoo.cfg"
            );
            cluster.start(place, "server", &line)
        };
        (0..HOSTS).map(start).collect()
    }

    fn start_client(&self, cluster: &Cluster, place: usize, program: &str) -> Result<Running, Failure> {
        cluster.start(place, "client", &format!("{PYTHON} lock.py {} {program}", self.session_ms()))
    }

    fn ready(&self, cluster: &Cluster) -> Option<Leader> {
        let queue = format!("zk_ephemerals_count\t{HOSTS}\n");
        let ask = |place| cluster.run(place, ASK).ok().filter(|answer| answer.contains(&queue));
        let answers: Vec<String> = (0..HOSTS).map(ask).collect::<Option<_>>()?;
        answers.iter().position(|answer| answer.contains("zk_server_state\tleader")).map(Leader::At)
    }
}
