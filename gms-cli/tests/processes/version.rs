//! `gms --version`.

use crate::support::*;

fn is_commit(name: &str) -> bool {
    let mut git = Command::new("git");
    git.args(["--git-dir", "../.git", "cat-file", "-e", name]).current_dir(env!("CARGO_MANIFEST_DIR"));
    git.output().is_ok_and(|output| output.status.success())
}

#[test]
fn the_commit_follows_the_version() {
    let printed = stdout(&mut build(env!("CARGO_BIN_EXE_gms"), &["--version"]));
    // Scripts take the second word.
    let rest = printed.strip_prefix(concat!("gms ", env!("CARGO_PKG_VERSION"))).unwrap();
    match rest.strip_prefix(" (").and_then(|rest| rest.strip_suffix(")\n")) {
        Some(commit) => assert!(is_commit(commit) || !is_commit("HEAD"), "{printed}"),
        None => assert!(rest == "\n" && !is_commit("HEAD"), "{printed}"),
    }
}
