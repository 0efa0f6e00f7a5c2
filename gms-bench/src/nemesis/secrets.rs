//! The cluster's key or certificates, and their rotation in the three steps of the manual.

use std::io::Write as _;

use rustix::process::Signal;
use tempfile::NamedTempFile;

use super::{HOSTS, wall_clock};
use crate::harness::{Carrier, Cluster, Failure, Process, name};

/// The files that the members read. Each generation is made once, by the build under test, in a folder of its own.
#[derive(Debug)]
pub(super) struct Secrets {
    transport: Carrier,
    /// Steps of rotation so far.
    steps: usize,
}

impl Secrets {
    pub(super) fn create(cluster: &Cluster, transport: Carrier) -> Result<Self, Failure> {
        let secrets = Self { transport, steps: 0 };
        secrets.generate(cluster, 0)?;
        secrets.install(cluster, &[0])?;
        Ok(secrets)
    }

    pub(super) fn flags(&self, place: usize) -> Vec<String> {
        let name = name(place);
        match self.transport {
            Carrier::Udp => vec!["--key=gms.key".into()],
            Carrier::Quic | Carrier::QuicTcp => vec![
                "--tls-ca=ca.pem".into(),
                format!("--tls-cert={name}.pem"),
                format!("--tls-key={name}.key"),
            ],
        }
    }

    /// Takes the next step on all hosts: accept the new generation, use it, drop the old one.
    pub(super) fn rotate(&mut self, cluster: &Cluster) -> Result<(), Failure> {
        let (old, new) = (self.steps / 3, self.steps / 3 + 1);
        match self.steps % 3 {
            0 => self.generate(cluster, new).and_then(|()| self.install(cluster, &[old, new]))?,
            1 => self.install(cluster, &[new, old])?,
            _ => self.install(cluster, &[new])?,
        }
        self.steps += 1;
        // SIGHUP would kill a member that has only just started. That one has yet to read the files anyway.
        for member in (0..HOSTS).filter_map(|place| cluster.member(place)).filter(Process::catches_hangup) {
            member.signal(Signal::HUP);
        }
        Ok(())
    }

    fn generate(&self, cluster: &Cluster, generation: usize) -> Result<(), Failure> {
        let dir = format!("secrets/{generation}");
        std::fs::create_dir_all(cluster.folder.path().join(&dir)).map_err(failed)?;
        // A host whose clock is hours behind would refuse to start with certificates that are new.
        let yesterday = wall_clock::shifted_by(-86_400.0).join("' '");
        let gms = |words: &[&str]| {
            cluster
                .run(0, &format!("env '{yesterday}' ./{} {}", crate::harness::GMS, words.join(" ")))
                .map(drop)
        };
        match self.transport {
            Carrier::Udp => gms(&["keygen", "--out", &format!("{dir}/gms.key")]),
            Carrier::Quic | Carrier::QuicTcp => {
                gms(&["certs", "ca", "--out", &dir])?;
                (0..HOSTS).try_for_each(|place| {
                    gms(&["certs", "member", &name(place), "--ca", &dir, "--out", &dir])
                })
            }
        }
    }

    /// Members are to use the first of these generations, and to accept all of them.
    fn install(&self, cluster: &Cluster, generations: &[usize]) -> Result<(), Failure> {
        let dir = cluster.folder.path();
        let join = |file: &str, generations: &[usize]| {
            let mut joined = NamedTempFile::new_in(dir)?;
            for generation in generations {
                joined.write_all(&std::fs::read(dir.join(format!("secrets/{generation}/{file}")))?)?;
            }
            joined.persist(dir.join(file))?;
            Ok(())
        };
        if self.transport == Carrier::Udp {
            return join("gms.key", generations).map_err(failed);
        }
        let mut own = (0..HOSTS).flat_map(|place| [".pem", ".key"].map(|end| name(place) + end));
        own.try_for_each(|file| join(&file, &generations[..1])).map_err(failed)?;
        join("ca.pem", generations).map_err(failed)
    }
}

fn failed(error: std::io::Error) -> Failure {
    Failure::fault(format!("keys or certificates can't be written: {error}"))
}
