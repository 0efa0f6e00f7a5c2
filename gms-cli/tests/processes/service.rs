//! Tests a member as a systemd service. The tests stand in for systemd by listening on `NOTIFY_SOCKET`.

use std::os::unix::net::UnixDatagram;

use crate::support::*;

#[test]
fn a_service_manager_learns_that_the_member_is_ready_and_works() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("notify");
    let socket = UnixDatagram::bind(&path).unwrap();
    socket.set_read_timeout(Some(DEADLINE)).unwrap();
    let mut member = gms(&["run", "--bind", "127.0.0.1:0", "--http", "off", "--member-timeout", "100ms"]);
    member.env("NOTIFY_SOCKET", &path).env("WATCHDOG_USEC", "300000").stdout(Stdio::null());
    let _member = Guard(member.spawn().unwrap());
    let mut missing = vec!["READY=1", "STATUS=joined in view 1", "WATCHDOG=1"];
    while !missing.is_empty() {
        let mut text = [0; 4096];
        let length =
            socket.recv(&mut text).unwrap_or_else(|error| panic!("{error}: {missing:?} did not come"));
        let text = String::from_utf8_lossy(&text[..length]).into_owned();
        missing.retain(|wanted| !text.lines().any(|line| line.starts_with(wanted)));
    }
}

#[test]
fn a_manager_that_does_not_read_blocks_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("notify");
    let _manager = UnixDatagram::bind(&path).unwrap();
    // Each sender has a limit of its own, so it takes several to fill a long queue.
    let fills = || {
        let filler = UnixDatagram::unbound().unwrap();
        filler.set_nonblocking(true).unwrap();
        (0..).take_while(|_| filler.send_to(b"x", &path).is_ok()).count() > 0
    };
    while fills() {}
    let mut run = gms(&words("run --bind 127.0.0.1:0 --http 127.0.0.1:0 --json --member-timeout 500ms"));
    let mut member = Member::spawn("a", run.env("NOTIFY_SOCKET", &path).env("WATCHDOG_USEC", "300000"));
    member.wait_event("lease_started");
    assert_eq!(member.end_by(Signal::TERM), Some(0));
}

#[test]
#[cfg(target_os = "linux")]
fn a_manager_may_have_an_abstract_address() {
    use std::os::linux::net::SocketAddrExt as _;

    let name = format!("gms-test-{}", free_addr());
    let address = std::os::unix::net::SocketAddr::from_abstract_name(&name).unwrap();
    let manager = UnixDatagram::bind_addr(&address).unwrap();
    manager.set_read_timeout(Some(DEADLINE)).unwrap();
    let mut run = gms(&words("run --bind 127.0.0.1:0 --http off --notify-early"));
    let _member = Guard(run.env("NOTIFY_SOCKET", format!("@{name}")).stdout(Stdio::null()).spawn().unwrap());
    let mut text = [0; 4096];
    manager.recv(&mut text).unwrap();
    assert!(text.starts_with(b"READY=1\n"));
}

#[test]
fn a_member_raises_its_open_file_limit() {
    let script = r#"ulimit -Sn 100 && ulimit -Hn 900 && exec "$0" run --bind 127.0.0.1:0 --http off --json"#;
    let mut shell = build("sh", &["-c", script, env!("CARGO_BIN_EXE_gms")]);
    let (member, mut events) = Guard::with_lines(&mut shell);
    events.next().expect("the member reports its start");
    let limits = fs::read_to_string(format!("/proc/{}/limits", member.0.id())).unwrap();
    let line = limits.lines().find_map(|line| line.strip_prefix("Max open files")).unwrap();
    assert_eq!(line.split_whitespace().collect::<Vec<_>>(), ["900", "900", "files"]);
}

#[test]
fn an_early_notice_needs_no_majority() {
    let dir = tempfile::tempdir().unwrap();
    let manager = UnixDatagram::bind(dir.path().join("notify")).unwrap();
    manager.set_read_timeout(Some(DEADLINE)).unwrap();
    let path = dir.file("gms.sock");
    let at = format!("unix:{path}");
    let mut member = gms(&["run", "--bind", "127.0.0.1:0", "--http", "off", "--join", &free_addr()]);
    member.args(["--notify-early", "--socket", &at]).env("NOTIFY_SOCKET", dir.path().join("notify"));
    let _member = Guard(member.current_dir(&dir).stdout(Stdio::null()).spawn().unwrap());
    let mut text = [0; 4096];
    let length = manager.recv(&mut text).unwrap();
    let text = String::from_utf8_lossy(&text[..length]);
    assert!(text.starts_with("READY=1\n") && text.contains(&format!(", socket {path},")), "{text}");
    assert_eq!(outcome(&["leave", "--at", &at]), (0, String::new()));
}

#[test]
fn a_socket_needs_a_path() {
    ends_with(2, &words("run --bind 127.0.0.1:0 --http off --socket unix:"), &["the path is missing"]);
}

#[test]
fn files_survive_rotation() {
    let dir = tempfile::tempdir().unwrap();
    let seed = free_addr();
    let run = |flags: &str| {
        let mut run = gms(&words(&format!("run --http 127.0.0.1:0 --json --join {seed} {flags}")));
        run.current_dir(&dir);
        run
    };
    let files = ["history", "trace"];
    let _seed =
        Member::spawn("a", run(&format!("--name a --bind {seed} --history-file history --trace trace")));
    let join = |name: &str| {
        let joiner = Member::spawn(name, run(&format!("--name {name} --bind {}", free_addr())));
        for file in files {
            let text = until(name, || dir.read(file), |text| text.contains(name));
            assert!(!text.contains('\0'), "{file} has a hole");
        }
        joiner
    };
    let _first = join("before");
    files.iter().for_each(|file| fs::write(dir.file(file), "").unwrap());
    let _second = join("emptied");
    files.iter().for_each(|file| fs::rename(dir.file(file), dir.file(&format!("{file}.1"))).unwrap());
    let _third = join("renamed");
}
