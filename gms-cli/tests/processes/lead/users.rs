//! Programs that run as a user whom `gms` may not signal. Only root can set that up.

use std::os::unix::fs::chown;

use super::*;

const USER: u32 = 65533;
/// Runs a command as [`USER`], who may read everything and become another user.
const AS_USER: [&str; 4] = [
    "setpriv",
    "--reuid=65533",
    "--inh-caps=+setuid,+dac_read_search",
    "--ambient-caps=+setuid,+dac_read_search",
];
const PROGRAM: [&str; 6] = ["--", "setpriv", "--reuid=65534", "sh", "-c", WORK];

fn require_users() {
    gms_lab::require(&[&AS_USER[..], &["true"]].concat());
}

#[test]
#[ignore = "needs root"]
fn a_program_out_of_reach_is_reported() {
    require_users();
    let scene = Scene::start("2s", &AS_USER, &PROGRAM);
    let (program, _) = scene.program(0);
    scene.wait_for("m0", &format!("gms may not kill process {program}"));
    let line = scene.line();
    scene.cut();
    scene.wait_for("m0", "the program can't be killed");
    assert!(line.into_iter().all(is_running), "nobody takes the program for gone");
}

#[test]
#[ignore = "needs root and cgroup v2"]
fn a_delegated_cgroup_kills_another_users_program() {
    require_users();
    let cgroup = delegated_cgroup().expect("a cgroup can be made here");
    let enter =
        ["sh", "-c", r#"echo $$ > "$0/cgroup.procs" && exec "$@""#, cgroup.0.path().to_str().unwrap()];
    let scene = Scene::start("2s", &[enter, AS_USER].concat(), &PROGRAM);
    let (program, _) = scene.program(0);
    scene.wait_for("m0", "will be killed through a cgroup");
    scene.cut();
    expect_end(program);
    scene.heal();
    scene.program(1);
    assert!(!cgroup.0.path().join("gms-kill").exists(), "gms removes what it has made");
}

/// A cgroup that does not outlive its test.
pub(super) struct Cgroup(pub(super) TempDir);

impl Drop for Cgroup {
    fn drop(&mut self) {
        self.0.write("cgroup.kill", "1");
        wait_until("the cgroup is empty", || {
            // A guardian may have been killed before it removed its own.
            fs::read_dir(&self.0).unwrap().flatten().for_each(|below| drop(fs::remove_dir(below.path())));
            fs::remove_dir(&self.0).is_ok()
        });
    }
}

/// A new cgroup below that of this test, given to [`USER`] as systemd does it.
pub(super) fn delegated_cgroup() -> Option<Cgroup> {
    let own = fs::read_to_string("/proc/self/cgroup").ok()?;
    let own = own.lines().find_map(|line| line.strip_prefix("0::/"))?;
    let mut parents =
        ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"].into_iter().map(|root| Path::new(root).join(own));
    let parent = parents.find(|parent| parent.join("cgroup.controllers").exists())?;
    let cgroup = TempDir::with_prefix_in("gms-test-", parent).ok()?;
    if !cgroup.path().join("cgroup.kill").exists() {
        fs::remove_dir(&cgroup).unwrap();
        return None;
    }
    for path in [cgroup.path(), &cgroup.path().join("cgroup.procs")] {
        chown(path, Some(USER), None).unwrap();
    }
    Some(Cgroup(cgroup))
}
