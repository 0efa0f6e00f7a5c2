//! GMS: `gms lead` on each host, with a key.

use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::Command;

use serde_json::Value;

use super::{HOSTS, Leader, Recipe, Settings, Site, printed, version_of};
use crate::failure::Failure;
use crate::job::{ROLE, name};
use crate::tethered::Running;

pub(crate) struct Gms {
    name: &'static str,
    build: PathBuf,
    flags: &'static str,
}

impl Gms {
    pub(crate) fn new(name: &'static str, build: PathBuf, settings: Settings) -> Self {
        // A baseline may be older than the profile.
        let has_profile =
            printed(Command::new(&build).arg0(crate::GMS).args(["lead", "--profile=fast", "--help"]));
        let tight = if has_profile.is_some() { "--profile fast" } else { "--member-timeout 100ms" };
        Self { name, build, flags: settings.pick("", tight) }
    }
}

impl Recipe for Gms {
    fn name(&self) -> &'static str {
        self.name
    }

    fn version(&self) -> Result<String, &'static str> {
        version_of(Command::new(&self.build).arg0(crate::GMS).arg("--version")).ok_or("a build of gms")
    }

    fn timeouts(&self) -> String {
        if self.flags.is_empty() { "member timeout 5 s".into() } else { format!("`{}`", self.flags) }
    }

    fn start_servers(&self, site: &Site) -> Result<Vec<Running>, Failure> {
        site.run(0, "./gms keygen --out gms.key").map(|_| Vec::new())
    }

    fn start_client(&self, site: &Site, place: usize, program: &str) -> Result<Running, Failure> {
        let seeds: Vec<String> = (0..HOSTS).map(|seed| site.net.address(seed).to_string()).collect();
        let (name, bind, join, flags) = (name(place), &seeds[place], seeds.join(","), self.flags);
        let line = format!(
            "./gms lead {ROLE} --key gms.key --name {name} --bind {bind} --join {join} {flags} -- {program}"
        );
        site.spawn(place, "client", &line)
    }

    fn ready(&self, site: &Site) -> Option<Leader> {
        let ask = |place, what| site.run(place, &format!("./gms {what} --json")).ok()?.parse::<Value>().ok();
        let role = &ask(0, "roles")?["roles"][0];
        role["candidates"].as_array().filter(|all| all.len() == HOSTS && role["moves_to"].is_null())?;
        // `gms status` fails unless the cluster is healthy.
        (1..HOSTS).try_for_each(|place| ask(place, "status").map(drop))?;
        let status = ask(0, "status")?;
        (0..HOSTS).find(|place| status["coordinator"] == name(*place)).map(Leader::At)
    }

    fn client_stops_program(&self) -> bool {
        true
    }

    fn move_job(&self, site: &Site, to: usize) -> bool {
        let mut is_moved = true;
        for command in ["./gms drain", "./gms undrain"] {
            for place in (0..HOSTS).filter(|place| *place != to) {
                is_moved &= site.run(place, command).is_ok();
            }
        }
        is_moved
    }
}
