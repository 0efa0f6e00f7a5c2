//! Hosts that run two members. A member is not a host.

use gms_lab::Lab;

use crate::followers::lists_until;
use crate::support::*;

/// `gms LINE` on a host of the lab.
fn on(lab: &Lab, host: usize, line: &str) -> Command {
    let plain = gms(&[]);
    let mut command = lab.command_on(host, Path::new(plain.get_program()));
    for (name, value) in plain.get_envs() {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
    command.args(words(line));
    command
}

/// The address of the first or second member of a host.
fn addr(host: usize, nth: u16) -> String {
    format!("{}:{}", Lab::ip_of(host), 7790 + nth)
}

/// Starts `h1` as the first member of host 1, or `h1b` as its second.
fn start(lab: &Lab, host: usize, nth: u16, flags: &str) -> Member {
    let name = format!("h{host}{}", if nth == 0 { "" } else { "b" });
    let ports = format!("--bind {} --http 127.0.0.1:{}", addr(host, nth), 7780 + nth);
    Member::spawn(
        &name,
        on(lab, host, &format!("run --name {name} {ports} --insecure --json --log error {flags}")),
    )
}

//= docs/protocol.md#fd-40
#[test]
#[ignore = "needs root, ip and nft"]
fn a_cut_off_host_with_two_members_keeps_its_list() {
    const T: Duration = Duration::from_secs(2);
    side_by_side([addr(3, 0), addr(4, 1)], |third_voter| {
        let (mut lab, dir) = (Lab::new(4).unwrap(), TempDir::new().unwrap());
        let flags = format!("--member-timeout 2s --join {},{},{third_voter}", addr(1, 0), addr(2, 0));
        let _webs = [1, 2, 3, 4].map(|host| start(&lab, host, 0, &format!("{flags} --tag service=web")));
        let mut second = Some(start(&lab, 4, 1, &flags));
        eventually(&mut on(&lab, 4, "wait --members 5 --ready"), 0, "");
        let file = |name: &str| fs::File::create(dir.file(name)).unwrap();
        let mut follow = on(&lab, 4, "members --watch --json --serving --tag service=web");
        let _follower = Guard::start(follow.stdout(file("lists")).stderr(file("log")));
        lists_until(&dir, "lists", "h1h2h3h4");

        lab.cut(&[4], &[1, 2, 3]).unwrap();
        dir.wait_for("log", "cut off from the majority");
        // The second member first answers probes, and then its port refuses them.
        for _ in 0..2 {
            // A distrust of the warnings ends by time, so only a wait shows that it lasts.
            std::thread::sleep(T * 2);
            lists_until(&dir, "lists", "h1h2h3h4");
            assert_has(
                &eventually(&mut on(&lab, 4, "status"), 2, "probably cut off"),
                &["heard no other host"],
            );
            second.take();
        }
    });
}

//= docs/protocol.md#rp-5
#[test]
#[ignore = "needs root, ip and nft"]
fn votes_spread_over_hosts() {
    let lab = Lab::new(3).unwrap();
    let flags = format!("--member-timeout {MEMBER_TIMEOUT} --join any:{},{}", addr(1, 0), addr(1, 1));
    let _first = [0, 1].map(|nth| start(&lab, 1, nth, &flags));
    eventually(&mut on(&lab, 1, "bootstrap --lost none"), 0, "");
    let voters = || {
        let view: Value =
            serde_json::from_str(&streams(&mut on(&lab, 1, "view --json")).1).unwrap_or_default();
        let names = view["voters"]["members"].as_array().cloned().unwrap_or_default();
        let mut hosts: Vec<_> = names.iter().map(|name| name.as_str().unwrap().replace('b', "")).collect();
        hosts.sort();
        hosts.concat()
    };
    let _second = start(&lab, 2, 0, &flags);
    until("the first host has two votes", voters, |hosts| hosts == "h1h1h2");
    let _third = start(&lab, 3, 0, &flags);
    until("each host has a vote", voters, |hosts| hosts == "h1h2h3");
}

#[test]
#[ignore = "needs jq"]
fn prometheus_gets_one_target_for_each_host() {
    let dir = TempDir::new().unwrap();
    let members = json!([
        { "name": "web1", "addr": "10.0.0.1:7790", "tags": { "service": "web", "zone": "a" } },
        { "name": "web2", "addr": "[fd00::2]:7790", "tags": {} },
        { "name": "db1", "addr": "10.0.0.1:7791", "tags": { "service": "db", "zone": "a" } },
    ]);
    let input = dir.write("members", members.to_string());
    let script = gms_lab::in_repository("deploy/recipes/prometheus-targets.sh");
    let run = r#"sh "$0" 9100 "$1" <"$2""#;
    stdout(Command::new("sh").args(["-c", run, &script, &dir.file("targets"), &input]));
    let shared =
        json!({ "member": "db1,web1", "__meta_gms_tag_service": "db,web", "__meta_gms_tag_zone": "a" });
    let expected = json!([
        { "targets": ["10.0.0.1:9100"], "labels": shared },
        { "targets": ["[fd00::2]:9100"], "labels": { "member": "web2" } },
    ]);
    assert_eq!(serde_json::from_str::<Value>(&dir.read("targets")).unwrap(), expected);
}
