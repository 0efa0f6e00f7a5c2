//! Runs the `docker run` command from `docs/guide/exactly-one.md`. When its member freezes, the program in the
//! container must stop before the next owner starts.

use super::*;

/// Makes `root`, with a server that ignores SIGTERM and holds a file lock for as long as it lives.
const FILES: &str = r#"set -e; mkdir root; cp "$(command -v gms)" gms
programs="/bin/sh $(command -v sleep) $(command -v flock)"
cp -L --parents $programs $(ldd gms $programs | grep -o '/[^ ]*\.so[^ ]*' | sort -u) root
printf '#!/bin/sh\ntrap "" TERM; exec 9> /run/gms/busy; flock 9; echo serving; sleep 1000' > root/server
chmod +x root/server"#;

/// An image and its container, which have the same name.
struct Image<'a>(&'a Host, String);

impl Drop for Image<'_> {
    fn drop(&mut self) {
        self.0.spawn(&format!("sh -c 'docker rm -f {0}; docker rmi -f {0}'", self.1)).ended();
    }
}

#[test]
#[ignore = "needs a Docker engine"]
fn a_container_stops_before_the_next_owner() {
    gms_lab::require(&["docker", "version"]);
    let host = Host::start();
    let image = Image(&host, format!("gms-test-{}", std::process::id()));
    host.expect(&format!("{FILES}; tar -cC root . | docker import - {}", image.1), 0, "");
    let mut blocks = include_str!("../../../../docs/guide/exactly-one.md").split("```");
    let recipe = blocks.find_map(|block| block.strip_prefix("sh\ndocker run")).unwrap().trim();
    let recipe = recipe
        .replace("/usr/local/bin/gms:", "$PWD/gms:")
        .replace("/run/gms:", "$PWD:")
        .replace("my-image", &image.1);
    let member = host.join("gms", &[]);
    let _container = host.spawn(&format!("docker run --network none --name {} {recipe}", image.1));
    host.wait_for("log", "serving");
    host.expect("flock -n busy true", 1, "");
    member.signal(Signal::STOP);
    host.expect("gms lead web --at $GMS_AT --exit -- flock -n busy true", 0, "");
    host.expect("gms lock x docker run --help", 0, "run gms inside the container");
}
