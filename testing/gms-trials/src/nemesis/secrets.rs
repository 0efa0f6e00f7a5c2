//! Creates and rotates the test cluster's credentials: a shared key for UDP, or certificates for
//! QUIC.
//!
//! A rotation moves from one *generation* of credentials to the next, in the manual's three steps:
//! accept the new one, use it, and drop the old one. Each host has its own files, so that a test
//! can make one host miss a step.

use std::io::Write as _;

use tempfile::NamedTempFile;

use super::{HOSTS, wall_clock};
use crate::harness::{Carrier, Cluster, Failure, GMS, name};

/// The state of the rotation. The build under test creates each generation once, in its own folder.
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
        secrets.install(cluster, &[0], None)?;
        Ok(secrets)
    }

    pub(super) fn flags(&self, place: usize) -> Vec<String> {
        let name = name(place);
        match self.transport {
            Carrier::Udp => vec![format!("--key={name}-gms.key")],
            Carrier::Quic | Carrier::QuicTcp => vec![
                format!("--tls-ca={name}-ca.pem"),
                format!("--tls-cert={name}.pem"),
                format!("--tls-key={name}.key"),
            ],
        }
    }

    /// Takes the next step on all hosts but `missed`: accept the new generation, use it, drop the
    /// old one. The members then need SIGHUP.
    pub(super) fn rotate(&mut self, cluster: &Cluster, missed: Option<usize>) -> Result<(), Failure> {
        let (old, new, step) = (self.steps / 3, self.steps / 3 + 1, self.steps % 3);
        if step == 0 {
            self.generate(cluster, new)?;
        }
        self.steps += 1;
        self.install(cluster, [&[old, new][..], &[new, old], &[new]][step], missed)
    }

    fn generate(&self, cluster: &Cluster, generation: usize) -> Result<(), Failure> {
        let dir = format!("secrets/{generation}");
        std::fs::create_dir_all(cluster.folder.path().join(&dir)).map_err(failed)?;
        // Backdate the certificates, or a host whose clock is hours behind would refuse to start.
        let yesterday = wall_clock::shifted_by(-86_400.0).join("' '");
        let gms = |words: &str| cluster.run(0, &format!("env '{yesterday}' ./{GMS} {words}")).map(drop);
        match self.transport {
            Carrier::Udp => gms(&format!("keygen --out {dir}/gms.key")),
            Carrier::Quic | Carrier::QuicTcp => {
                gms(&format!("certs ca --out {dir}"))?;
                (0..HOSTS)
                    .map(name)
                    .try_for_each(|it| gms(&format!("certs member {it} --ca {dir} --out {dir}")))
            }
        }
    }

    /// Writes the hosts' files, so that members accept all these generations and use the first.
    fn install(&self, cluster: &Cluster, accepted: &[usize], missed: Option<usize>) -> Result<(), Failure> {
        let dir = cluster.folder.path();
        let join = |file: &str, generations: &[usize], prefix: &str| {
            let mut joined = NamedTempFile::new_in(dir)?;
            for generation in generations {
                joined.write_all(&std::fs::read(dir.join(format!("secrets/{generation}/{file}")))?)?;
            }
            joined.persist(dir.join(format!("{prefix}{file}")))?;
            Ok(())
        };
        let install = |host: String| {
            if self.transport == Carrier::Udp {
                return join("gms.key", accepted, &format!("{host}-"));
            }
            ["pem", "key"].iter().try_for_each(|end| join(&format!("{host}.{end}"), &accepted[..1], ""))?;
            join("ca.pem", accepted, &format!("{host}-"))
        };
        (0..HOSTS).filter(|place| Some(*place) != missed).map(name).try_for_each(install).map_err(failed)
    }
}

fn failed(error: std::io::Error) -> Failure {
    Failure::fault(format!("keys or certificates can't be written: {error}"))
}
