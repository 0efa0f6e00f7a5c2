//! Lines for systemd's journal begin with their priority. A file stands in for the journal.

use std::os::unix::fs::MetadataExt as _;

use crate::support::*;

fn start(dir: &TempDir, line: &str) -> Guard {
    let journal = fs::File::options().create(true).append(true).open(dir.file("journal")).unwrap();
    let about = journal.metadata().unwrap();
    let mut command = gms(&words(line));
    command.env("JOURNAL_STREAM", format!("{}:{}", about.dev(), about.ino()));
    Guard::start(command.stdout(journal.try_clone().unwrap()).stderr(journal))
}

fn wait_line(dir: &TempDir, text: &str) -> String {
    let journal = until(text, || dir.read("journal"), |journal| journal.contains(text));
    journal.lines().find(|line| line.contains(text)).unwrap().to_owned()
}

#[test]
fn a_death_is_a_warning() {
    for (format, joined, died) in
        [("--log=info", "joined: b", "crashed: b"), ("--json", r#""joined":["b"]"#, r#""crashed":["b"]"#)]
    {
        let (dir, seed) = (TempDir::new().unwrap(), free_addr());
        // With a short timeout, a busy machine could remove the victim for its silence first.
        let _seed = start(&dir, &format!("run --name a --bind {seed} --http off --profile wan {format}"));
        let mut victim = Member::spawn(
            "b",
            gms(&words(&format!(
                "run --name b --bind {} --http 127.0.0.1:0 --json --join {seed}",
                free_addr()
            ))),
        );
        victim.wait_event("joined");
        assert!(!wait_line(&dir, joined).starts_with('<'));
        victim.end_by(Signal::KILL);
        assert!(wait_line(&dir, died).starts_with("<4>"));
    }
}

#[test]
fn a_failed_start_is_an_error() {
    let dir = TempDir::new().unwrap();
    for line in ["run --leave-timeout 150d --join 127.0.0.1:1,127.0.0.1:1", "run --nonsense"] {
        assert_eq!(start(&dir, line).ended().code(), Some(2));
    }
    let journal = dir.read("journal");
    assert_has(&journal, &["<4>gms: warning: --join", "<3>gms: --leave-timeout", "<3>error: unexpected"]);
    assert!(journal.lines().all(|line| line.starts_with('<')), "{journal}");
}
