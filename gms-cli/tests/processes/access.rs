//! Who may command or join a member, and how commands find the package's member.

use crate::support::*;

/// The default: root and the members' own user are the operators.
const GROUP: &str = "";
const SCHEDULE: &str = "0 3 1 1 *";

/// A member, and the address of its socket.
fn start(dir: &TempDir, name: &str, join: &[&str], operators: &str) -> (Member, String) {
    let [socket, history] = ["sock", "history"].map(|it| format!("{}/{name}.{it}", dir.path().display()));
    let flags = ["--socket", &socket, "--history-file", &history, "--operators", operators];
    let mut member = Member::start_at(name, "127.0.0.1:0", join, &flags);
    member.wait_lease();
    (member, format!("unix:{socket}"))
}

fn outcome_of_show(at: &str) -> String {
    let (_, stdout, stderr) = streams(&mut gms(&["jobs", "show", "job", "--at", at]));
    stdout + &stderr
}

/// The tests' own user is an operator, but not for a request that it only relays.
pub(crate) fn post_as_stranger(member: &Member, path: &str, body: &Value) -> (u16, Value) {
    let body = body.to_string();
    let headers = "via: 1.1 proxy\r\ncontent-type: application/json\r\nconnection: close";
    let mut stream = std::net::TcpStream::connect(&member.http).unwrap();
    let request =
        format!("POST {path} HTTP/1.1\r\n{headers}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    std::io::Write::write_all(&mut stream, request.as_bytes()).unwrap();
    let answer = std::io::read_to_string(stream).unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), serde_json::from_str(body).unwrap())
}

/// Posts until the answer has this status. A busy machine may cost a member its lease for a moment.
fn post_until(member: &Member, path: &str, body: &Value, status: u16) -> Value {
    let ask = || post_as_stranger(member, path, body);
    let answer = until(path, ask, |answer| answer.0 == status || answer.0 != 503);
    assert_eq!(answer.0, status, "{path} {body}: {answer:?}");
    answer.1
}

#[test]
fn a_stranger_has_no_way_to_an_operators_job() {
    let dir = TempDir::new().unwrap();
    let (a, at_a) = start(&dir, "a", &[], GROUP);
    let (b, at_b) = start(&dir, "b", &[&a.addr], GROUP);
    // A stranger comes first, at a member where the job has no candidate.
    let rival = json!({ "role": "job", "priority": 9, "schedule": "other", "preempt_after_ms": 0 });
    let opened = post_until(&b, "/v1/claims", &rival, 200);
    let renew = format!("POST /v1/claims/{}/renew", opened["id"].as_str().unwrap());
    let lead = ["lead", "job", "--at", &at_a, "--schedule", SCHEDULE, "--", "echo", "private"];
    let mut job = Guard(gms(&lead).stdout(Stdio::null()).spawn().unwrap());
    let mut claim = (200, json!({ "turns": [] }));
    wait_until("the stranger loses its claim", || {
        std::thread::sleep(Duration::from_millis(20));
        claim = b.http(&renew, &json!({ "turns": claim.1["turns"] }).to_string());
        claim.0 != 200
    });
    b.wait_answer("GET /v1/roles/job", |role| role["owner"] == "a" && role["job"]["progress"].is_object());
    printed(&["roles", "run", "job", "--wait", "--at", &at_b]);
    b.wait_answer("GET /v1/roles/job/runs", |runs| runs["runs"][0]["claimant"] == "operator");
    assert!(printed(&["roles", "logs", "job", "--at", &at_b]).contains("private"));
    until("the command", || outcome_of_show(&at_b), |said| said.contains("echo private"));

    let kept = b.get("/v1/roles/job/runs")["runs"][0].clone();
    let all_is_refused = || {
        let shards = json!({ "shards": "job", "count": 2 });
        for member in [&a, &b] {
            for claim in [&rival, &json!({ "lock": "job" }), &json!({ "role": "job/0" }), &shards] {
                assert_eq!(post_until(member, "/v1/claims", claim, 403)["code"], "foreign_job");
            }
            post_until(member, "/v1/roles/job/runs", &json!({ "run": kept, "output": "forged" }), 403);
            post_until(member, "/v1/roles/job/show", &json!({}), 403);
            post_until(member, "/v1/roles/job/output", &json!({ "member": "a", "id": kept["id"] }), 403);
        }
    };
    all_is_refused();
    let (_open, at_open) = start(&dir, "open", &[&a.addr], "everyone");
    let shown = outcome_of_show(&at_open);
    assert!(!shown.contains("private") && shown.contains("only to members that keep"), "{shown}");
    // While no host asks for the job, its last run says whose it is.
    job.end_by(Signal::TERM);
    b.wait_answer("GET /v1/roles/job", |role| role["job"]["candidates"] == json!([]));
    all_is_refused();
    printed(&["lock", "other", "--at", &b.http, "true"]);

    let logs = printed(&["roles", "logs", "job", "--at", &at_open]);
    assert!(!logs.contains("private") && logs.contains("only to members that keep"), "{logs}");
    let doctor = printed(&["doctor", "--join", &a.addr, "--bind", "127.0.0.1:0", "--http", "off"]);
    assert_has(&doctor, &["warning  operators: every local user can command all jobs on open\n"]);

    printed(&["roles", "forget", "job", "--at", &at_b]);
    post_until(&b, "/v1/claims", &rival, 200);
}

#[test]
fn the_history_names_who_gave_a_command() {
    let dir = TempDir::new().unwrap();
    let (mut member, socket) = start(&dir, "a", &[], "");
    printed(&["tag", "set", "zone=b", "--at", &member.http]);
    assert_eq!(outcome(&["roles", "pause", "unknown", "--at", &socket]).0, 1);
    printed(&["leave", "--at", &socket]);
    member.ended();
    let (_member, socket) = start(&dir, "a", &[], "");
    let uid = rustix::process::geteuid().as_raw();
    for said in [printed(&["history", "--at", &socket]), printed(&["why", "a", "--at", &socket])] {
        assert!(said.contains(r#"gave the command: tags set={"zone":"b"}"#), "{said}");
        assert!(said.contains(&format!("uid {uid}")) && said.contains("command: leave"), "{said}");
        assert!(!said.contains("pause"), "{said}");
    }
    let views: Vec<Value> = serde_json::from_str(&printed(&["history", "--json", "--at", &socket])).unwrap();
    let commands: Vec<_> = views.iter().filter_map(|view| view["commands"].as_array()).flatten().collect();
    assert_eq!(commands.iter().map(|it| it["uid"].clone()).collect::<Vec<_>>(), [json!(uid), json!(uid)]);
}

/// A host as the package leaves it, in namespaces that end with the script.
const HOST: &str = r#"
ip link set lo up
mount -t tmpfs none /run; mkdir -p /run/bin /run/gms /run/state /run/etc/gms /run/etc/default /run/etc/systemd/system
touch /run/bin/gms; mount --bind "$PROGRAM" /run/bin/gms; PATH=/run/bin:$PATH
cd /run/etc; cp "$UNIT" systemd/system; cp -a /etc/ld.so.cache /etc/alternatives . 2>/dev/null || true
printf '%s:x:%s:%s::/:/bin/sh\n' root 0 0 gms 901 901 gms-job 902 902 admin 903 903 other 904 904 > passwd
printf '%s:x:%s:\n' gms 901 gms-admin 950 > group; echo ops:x:960:admin >> group
mount --bind /run/etc /etc; cd /; chown 901:901 /run/gms /run/state
as() { user=$1 groups=$2; shift 2; setpriv --reuid $user --regid $user --groups $groups "$@"; }
member() { as 901 901 gms run "$@"; }
job() { as 902 901 "$@"; }
admin() { as 903 $(seq -s, 1000 1100),950 "$@"; }
other() { as 904 904 "$@"; }
says() { text=$1; shift; said=$("$@" 2>&1) && echo "$said" | grep -q -- "$text" || { echo "$*: $said"; exit 1; }; }
refuses() { text=$1; shift; ! said=$("$@" 2>&1) && echo "$said" | grep -q -- "$text" || { echo "$*: $said"; exit 1; }; }
soon() { text=$1; shift; until "$@" 2>&1 | grep -q -- "$text"; do sleep 0.2; done; }
"#;

fn on_packaged_host(script: &str) {
    let unshare = ["--mount", "--net", "--pid", "--kill-child", "--mount-proc", "sh", "-ec"];
    let probe = "ip link set lo up; mount -t tmpfs none /run; setpriv --reuid 901 --groups 950 true";
    gms_lab::require(&[&["unshare"][..], &unshare, &[probe]].concat());
    let mut command = build("unshare", &unshare);
    command.arg(format!("{HOST}{script}")).env("PROGRAM", gms(&[]).get_program());
    command.env_remove("GMS_TEST_NO_PACKAGE");
    command.env("UNIT", concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/systemd/gms.service"));
    let (code, stdout, stderr) = streams(&mut command);
    assert_eq!(code, 0, "{stderr}\n{stdout}");
}

#[test]
#[ignore = "needs root"]
fn only_operators_command_jobs_and_read_their_output() {
    on_packaged_host(
        r#"
        refuses 'is no group' member --operators unknown
        member --name a --operators gms-admin --socket /run/gms/gms.sock --member-timeout 1s &
        gms wait
        printf '%s\n' '# gms: name=roots' '0 3 1 1 * echo private' > /run/crontab
        gms cron /run/crontab --at 127.0.0.1:7780 2> /run/log &
        soon scheduled gms roles
        says succeeded admin gms roles run roots --wait
        soon private admin gms roles logs roots
        for user in other job; do
            for command in 'roles run roots' 'roles pause roots' 'roles stop roots' 'roles logs roots -f' 'roles logs roots' drain leave 'tag set a=b'; do
                refuses 'join the group gms-admin' $user gms $command
            done
            refuses 'is the job of an operator' $user gms lead roots --at 127.0.0.1:7780 --priority 9 -- true
            says roots $user gms roles
            says mine $user gms lock free echo mine
        done
        refuses 'may not use' other gms status --at unix:/run/gms/gms.sock
        says 'admin (uid 903) gave the command: run roots' other gms why roots

        # The user of gms-job@ on two hosts, of which only the second has a hook.
        mkdir -m 777 /run/out
        member --name b --join 127.0.0.1:7790 --bind 127.0.0.1:0 --http off --operators 950 --socket /run/gms/b.sock &
        lead() { job gms lead its --schedule '0 3 1 1 *' "$@" -- sh -c 'echo trouble; exit 3'; }
        lead --at unix:/run/gms/gms.sock &
        soon 'its.*scheduled' gms roles
        lead --at unix:/run/gms/b.sock --on-failure 'cat > /run/out/notice' &
        soon '"member":"b"' gms roles --json
        refuses 'is the job of the user gms-job' other gms lead its --at 127.0.0.1:7780 -- true
        refuses 'only operators' job gms roles pause its
        refuses 'exited with 3' admin gms roles run its --wait
        says 'gets no requests' admin gms drain
        soon trouble cat /run/out/notice
        says 'on a as gms-job' admin gms roles logs its
        refuses 'only operators' job gms roles logs its
        "#,
    );
}

#[test]
#[ignore = "needs root"]
fn by_default_other_users_give_no_commands() {
    on_packaged_host(
        r#"
        printf '%s\n' '# gms: name=roots' '0 3 1 1 * echo private' > /run/crontab; chmod 600 /run/crontab
        gms cron /run/crontab --alone --name a --member-timeout 1s &
        soon scheduled gms jobs
        says succeeded gms jobs run roots --wait
        soon private gms jobs logs roots
        for command in 'jobs run roots' 'jobs pause roots' 'jobs show roots' 'jobs logs roots' drain leave 'remove a --reason x'; do
            refuses 'other (uid 904) is none: use sudo, or restart the member with --operators' other gms $command
        done
        refuses 'is the job of an operator' other gms lead roots --at 127.0.0.1:7780 --priority 9 -- true
        says alive other gms members
        says 'belongs to another user, and has no key' other gms doctor
        says mine other gms lock free echo mine
        other gms lead its --at 127.0.0.1:7780 -- sleep 1000 &
        soon 'its.*running' gms jobs
        refuses 'is the job of the user other' job gms lead its --at 127.0.0.1:7780 -- true

        # At the port, the account database says who is in the group.
        member --name b --bind 127.0.0.1:0 --http 127.0.0.1:7781 --operators ops &
        gms wait --at 127.0.0.1:7781
        says 'no longer drains' as 903 903 gms undrain --at 127.0.0.1:7781
        refuses 'join the group ops' other gms undrain --at 127.0.0.1:7781

        # In a user namespace, all users without a mapping look like its user 65534.
        unshare --map-user 65534 --map-group 65534 gms run --insecure --bind 127.0.0.1:0 --http 127.0.0.1:7782 &
        gms wait --at 127.0.0.1:7782
        refuses "can't tell which user asks" other gms undrain --at 127.0.0.1:7782
        "#,
    );
}

#[test]
#[ignore = "needs root"]
fn a_member_that_cannot_name_callers_says_so() {
    on_packaged_host(
        r#"
        nobody() { unshare --map-user 65534 --map-group 65534 gms "$@"; }
        flags='--insecure --voters 1 --socket /run/s'
        says "warning.*can't tell which users call" nobody doctor $flags
        unshare --map-user 65534 --map-group 65534 gms run $flags 2> /run/log & member=$!
        gms wait
        says "can't tell which users call at its port.*--http-secret" cat /run/log
        for at in 127.0.0.1:7780 unix:/run/s; do
            refuses 'asks: start it with --http-secret, and send that to its port' nobody undrain --at $at
        done
        kill $member; wait
        echo word > /run/secret; chmod 600 /run/secret
        nobody run $flags --http-secret /run/secret 2> /run/log &
        gms wait
        says 'no longer drains' nobody undrain --http-secret /run/secret
        refuses '' grep "can't tell" /run/log
        "#,
    );
}

/// gVisor has no `sock_diag` and no `/proc/self/mem`. That of 2022 also reports a wrong peer at a Unix socket.
#[test]
#[ignore = "needs root and gVisor"]
fn under_gvisor_no_stranger_commands() {
    let dir = TempDir::new().unwrap();
    let state = format!("--root={}", dir.path().display());
    let sandbox = [&state, "--network=none", "--ignore-cgroups", "do"];
    gms_lab::require(&[&["runsc"][..], &sandbox, &["true"]].concat());
    let script = r#"
        mkdir /run/test; cd /run/test; cp "$0" gms
        ./gms run --insecure --voters 1 --name planted --socket s --socket-mode 666 2> log &
        ./gms wait --timeout 50s
        ! grep planted /proc/$!/cmdline || exit 1
        grep "can't tell which users call at its port" log
        ./gms doctor --insecure | grep "warning.*can't tell which users call at its port"
        setpriv --reuid 902 --regid 902 --clear-groups ./gms leave --at unix:s 2>&1 | grep 'only operators'
        "#;
    let mut command = build("runsc", &sandbox);
    let (code, stdout, stderr) = streams(command.args(["sh", "-exc", script]).arg(gms(&[]).get_program()));
    assert_eq!(code, 0, "{stderr}\n{stdout}");
}

#[test]
#[ignore = "needs root"]
fn root_trusts_no_login_account_by_default() {
    on_packaged_host(
        r#"
        for uid in 1000 100000; do
            as $uid $uid gms run --member-timeout 1s &
            other gms wait --ready
            for command in 'lock x true' members drain; do
                refuses "uid $uid listens there, and root trusts no login account" gms $command
            done
            says mine gms lock x --at 127.0.0.1:7780 echo mine
            says mine other gms lock x echo mine
            GMS_AT=127.0.0.1:7780 gms leave; wait
        done
        # These are the package's user and the image's.
        for uid in 901 65532; do
            as $uid $uid gms run --member-timeout 1s &
            gms wait --ready
            says mine gms lock x echo mine
            gms leave; wait
        done
        "#,
    );
}

//= docs/protocol.md#wr-36
#[test]
#[ignore = "needs root"]
fn without_a_key_only_operators_join() {
    let script = r#"
        guest='gms run --join 127.0.0.1:7790 --bind 127.0.0.1:0 --http off'
        member --name a --operators ops 2> /run/log &
        gms wait
        refuses 'runs as another user' other $guest --join-timeout 5s --insecure --name stranger
        soon 'refused a process of the user with uid 904' cat /run/log
        # Root joins no member of another user, even one that would admit root.
        refuses 'runs as another user' $guest --join-timeout 5s --name roots
        as 903 903 $guest --name admins --operators gms &
        soon admins gms members
        says 'only operators can' gms doctor --join 127.0.0.1:7790 --bind 127.0.0.1:0 --http off
        "#;
    for transport in ["udp", "quic"] {
        on_packaged_host(&format!("export GMS_TRANSPORT={transport}{script}"));
    }
}

#[test]
#[ignore = "needs root"]
fn a_follower_keeps_to_the_first_account() {
    on_packaged_host(
        r#"
        gms run --name roots & first=$!
        gms wait
        gms members --watch --json > /run/lists 2>&1 &
        soon roots cat /run/lists
        gms leave; wait $first
        other gms run --name impostor --member-timeout 1s & second=$!
        soon 'uid 904 listens there now, and not the one with uid 0' cat /run/lists
        gms wait --ready
        gms leave; wait $second
        gms run --name again --member-timeout 1s &
        soon again cat /run/lists
        refuses '' grep impostor /run/lists
        "#,
    );
}

#[test]
fn a_reload_replaces_the_http_secret() {
    let dir = TempDir::new().unwrap();
    let [secret, old] = ["secret", "old"].map(|name| dir.path().join(name).display().to_string());
    let write = |file: &str, text: &str| {
        fs::write(file, text).unwrap();
        fs::set_permissions(file, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
    };
    write(&secret, "first");
    write(&old, "first");
    let mut member = Member::start_at("a", "127.0.0.1:0", &[], &["--http-secret", &secret]);
    member.wait_lease();
    let lead = ["lead", "job", "--at", &member.http, "--http-secret", &secret, "--", "sleep", "1000"];
    let _job = Guard(gms(&lead).spawn().unwrap());
    member.wait_answer("GET /v1/roles/job", |role| role["owner"] == "a");
    let undrain = |file: &str| streams(&mut gms(&["undrain", "--at", &member.http, "--http-secret", file]));
    write(&secret, "second");
    member.signal(Signal::HUP);
    until("the new secret", || undrain(&secret), |answer| answer.0 == 0);
    assert!(undrain(&old).2.contains("the secret is wrong"));
    // The client can give its turn up only with the new secret.
    printed(&["drain", "--at", &member.http, "--http-secret", &secret]);

    write(&secret, "");
    member.signal(Signal::HUP);
    member.wait_answer("GET /v1/status", |status| status.to_string().contains("the secret in use stays"));
    write(&old, "second");
    assert_eq!(undrain(&old).0, 0);
}

#[test]
#[ignore = "needs root"]
fn the_secret_counts_at_the_socket_too() {
    on_packaged_host(
        r#"
        echo word > /run/secret; chown 901:901 /run/secret; chmod 640 /run/secret
        gms keygen --out /run/key; chown 901 /run/key
        member --key /run/key --name a --voters 1 --operators gms-admin --socket /run/gms/gms.sock --http-secret /run/secret --member-timeout 1s &
        gms wait
        # This doctor lacks the key, and must not judge the member by its own flags.
        gms doctor > /run/doctor
        grep -q 'only operators can command jobs on a' /run/doctor
        says 'no longer drains' admin gms undrain
        refuses "need the member's secret" other gms undrain
        job gms lead web --at 127.0.0.1:7780 --http-secret /run/secret -- sleep 1000 &
        soon 'web.*running' gms roles
        refuses 'is the job of an operator' job gms lock -n web --at unix:/run/gms/gms.sock true
        job gms lead web --at unix:/run/gms/gms.sock,127.0.0.1:1 --http-secret /run/secret --priority 7 -- true &
        soon '"priority":7' gms roles --json
        "#,
    );
}

#[test]
#[ignore = "needs root"]
fn commands_find_the_packages_settings_and_socket() {
    on_packaged_host(
        r#"
        gms keygen --out /etc/gms/gms.key; chown 901 /etc/gms/gms.key
        printf '%s\n' 'name = "a"' 'key = "/etc/gms/gms.key"' 'http = "off"' 'member_timeout = "1s"' 'voters = 1' > /etc/gms/gms.toml
        echo GMS_OPERATORS=unknown > /etc/default/gms
        refuses 'is no group' gms config check
        printf '%s\n' GMS_OPERATORS=gms-admin GMS_STATE_DIR=/run/state > /etc/default/gms
        gms wait & waiting=$!
        member --config /etc/gms/gms.toml --operators gms-admin --socket /run/gms/gms.sock --state-dir /run/state &
        wait $waiting
        for user in env admin; do
            says 'only operators can command jobs on a' $user gms doctor
            says '/etc/gms/gms.toml with /etc/default/gms and .*gms.service is correct' $user gms config check
            says '^socket  */run/gms/gms.sock  */etc/systemd/system/gms.service' $user gms config show
            says '^http  *off  */etc/gms/gms.toml' $user gms config show
            says healthy $user gms status
            says joined $user gms events --last 9
            says mine $user gms lock free echo mine
            says 'no longer drains' $user gms undrain
        done
        refuses 'no member answers' gms members --at 127.0.0.1:7780

        # A member reads no file of the package, so it has no group of operators.
        gms run --name own --bind 127.0.0.1:0 &
        soon own gms members
        refuses 'admin (uid 903) is none' admin gms drain
        "#,
    );
}

#[test]
#[ignore = "needs root"]
fn check_refuses_only_a_fully_known_service() {
    on_packaged_host(
        r#"
        gms keygen --out /etc/gms/gms.key
        echo 'join = "192.0.2.1"' > /etc/gms/gms.toml
        refuses 'without a key' gms config check /etc/gms/gms.toml
        echo GMS_TLS_CA=/etc/gms/ca.pem > /etc/default/gms
        refuses 'variables count as flags' gms config check
        echo GMS_KEY=/etc/gms/gms.key > /etc/default/gms; chmod 600 /etc/default/gms
        for user in env other; do says 'is correct' $user gms config check /etc/gms/gms.toml; done
        echo 'advertise = "eth1"' >> /etc/gms/gms.toml
        refuses 'no address on eth1' gms config check
        mkdir -p /run/systemd/system/gms.service.d
        says 'is correct' gms config check
        "#,
    );
}
