//! Correct health checks, most of them from manuals and `HEALTHCHECK` lines. Each must give the result that it gives
//! by hand, both while its service is up and while it is down.

use std::collections::BTreeMap;

use super::*;

/// Stands in for each client. It fails while the service is down, and otherwise prints what checks look for.
const CLIENT: &str = r#"#!/bin/sh
test -e up || { echo refused >&2; exit 7; }
case ${0##*/} in
redis-cli) echo PONG ;;
ps) echo "www 7 0.0 python shop.py" ;;
pgrep | pidof) echo 7 ;;
curl | wget) case "$*" in *http_code*) echo 200 ;; *) printf '%s\n' '{"status":"UP"}' ;; esac ;;
nc) echo imok ;;
*) echo 1 ;;
esac
"#;
const CLIENTS: &str = "curl wget nc pg_isready psql mysqladmin mongosh redis-cli rabbitmq-diagnostics systemctl \
                       ps pgrep pidof";

const SCRIPTS: [(&str, &str); 5] = [
    ("bin/logger", "#!/bin/sh\n"),
    ("posix.sh", "#!/bin/sh\nset -e\ncurl -fsS http://localhost/ >/dev/null\n"),
    ("bash.sh", "#!/bin/bash\nset -euo pipefail\ncurl -fsS http://localhost/ &>/dev/null\n"),
    // The commands of `<(…)` fail, and outlive the script.
    (
        "lists.sh",
        "#!/bin/bash\n: < <(sleep 0.1; false) < <(awk 'BEGIN { exit system(\"sleep 0.1\") + 1 }')\ntest -e up\n",
    ),
    ("parallel.sh", "#!/bin/sh\ncurl -f a & a=$!\ncurl -f b & b=$!\nwait $a && wait $b\n"),
];

const CHECKS: &str = r#"curl -f http://localhost/ || exit 1
curl -fsS -o /dev/null --max-time 2 http://127.0.0.1:8080/healthz
curl -f 'http://localhost:9200/_cluster/health?wait_for_status=yellow&timeout=1s'
curl -f "http://localhost:${PORT:-80}/ready?a=1&b=2" >/dev/null 2>&1
curl -f http://localhost/ping?a=1\&b=2
curl -f http://localhost/ &>/dev/null
curl -f http://localhost/ >& /dev/null || exit 1
curl -s http://localhost/actuator/health | grep -q '"status":"UP"'
curl -s http://localhost/ |& grep -q UP
test "$(curl -s -o /dev/null -w '%{http_code}' http://localhost/)" = 200
[ "$(curl -s -o /dev/null -w '%{http_code}' http://localhost/)" == 200 ]
[[ $(curl -s -o /dev/null -w %{http_code} http://localhost/) =~ ^(2|3)[0-9]{2}$ ]]
wget --no-verbose --tries=1 --spider http://localhost:3000/ || exit 1
wget -qO- http://localhost/ | grep UP > /dev/null; if [ 0 != $? ]; then exit 1; fi;
nc -z localhost 5672
echo ruok | nc -w 2 localhost 2181 | grep imok
[ "$(nc localhost 2181 <<< ruok)" = imok ]
pg_isready -U "${POSTGRES_USER:-postgres}" -d app
PGPASSWORD='a&b=c' psql -tAc 'select 1' | grep -qx 1
mysqladmin ping -h 127.0.0.1 --password="$MYSQL_ROOT_PASSWORD" --silent
echo 'db.runCommand("ping").ok' | mongosh localhost:27017/test --quiet
redis-cli ping | grep PONG
[ $(redis-cli ping) = 'PONG' ]
rabbitmq-diagnostics -q check_running && rabbitmq-diagnostics -q check_local_alarms
systemctl is-active --quiet nginx
pidof nginx >/dev/null
pgrep -f shop.py
pgrep -x nginx > /dev/null || exit 1
(( $(pgrep -c nginx) > 0 ))
ps aux | grep '[s]hop'
ps aux | grep shop | grep -v grep
ps -ef | grep -v grep | grep -q shop
ps -e | grep -q python
test "$(ps aux | grep -c '[s]hop')" -ge 1
ps aux | awk '/[s]hop/ { found = 1 } END { exit !found }'
test -e up
! test -e down
[ "$(cat state)" == up ]
[ "$(< state)" = up ]
case $(cat state) in up | ready) ;; *) exit 1 ;; esac
grep -qx up state
read -r state < state && [ "$state" != down ]
state=$(cat state); [ "${state^^}" = UP ]
state=$(cat state); [ "${state:0:2}" = up ]
test -e up; rc=$?; if ((rc)); then exit 1; fi
test -e up; let rc=$?; exit $rc
test $(($(date +%s) - $(date -r up +%s || echo 0))) -lt 600
test -n "$(find . -name up -mmin -10)"
ls {up,state}
[ "$(printf 'u\tp')" = $'u\tp' ] && test -e up
source ./env && test -e "$FLAG"
. ./env; test -e "$FLAG"
set -euo pipefail; curl -f http://localhost/ | cat
curl -f http://localhost/ | cat; exit "${PIPESTATUS[0]}"
ports=(80 443); for port in "${ports[@]}"; do nc -z localhost "$port" || exit; done
for ((try = 0; try < 2; try++)); do curl -f http://localhost/ && exit 0; done; exit 1
function up { curl -f "$1"; }; up http://localhost/
trap 'rm -f out.$$' EXIT; curl -f http://localhost/ > out.$$
exec curl -f http://localhost/
timeout 9 curl -f http://localhost/
timeout 9 bash -c 'curl -f http://localhost/ &>/dev/null'
grep -q UP <(curl -s http://localhost/)
grep -q up <(cat state; exec >&-; sleep 0.1; exit 1)
mapfile -t errors < <(grep down state); [ ${#errors[@]} -eq 0 ]
exec > >(cat); test -e up
curl -f http://localhost/ & wait $!
curl -f a & a=$!; curl -f b&b=$!; wait $a && wait $b
curl -f http://localhost/ && (logger up &)
curl -f http://localhost/ || exit 1; logger up &
sleep 99 & curl -f http://localhost/; rc=$?; kill -9 $!; exit $rc
setsid sh -c '(sleep 0.1; exit 1) &'; test -e up
test -e up # it's up &
./posix.sh
./bash.sh
./lists.sh
./parallel.sh"#;

/// The most that one member may have.
const SERVICES_MAX: usize = 24;

/// A folder with the clients, and the files of a service in this `state`.
fn site(state: &str) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.file("bin")).unwrap();
    let client = dir.write_script("client", CLIENT);
    for name in words(CLIENTS) {
        std::os::unix::fs::symlink(&client, dir.file(&format!("bin/{name}"))).unwrap();
    }
    for (name, text) in SCRIPTS {
        dir.write_script(name, text);
    }
    dir.write(state, "");
    dir.write("state", format!("{state}\n"));
    dir.write("env", "FLAG=up\n");
    dir
}

/// Runs a command in the folder, with its clients in place of the real ones.
fn in_site(dir: &TempDir, command: &[&str]) -> Command {
    let path = format!("PATH={}:{}", dir.file("bin"), std::env::var("PATH").unwrap());
    let mut command = build("env", &[&[path.as_str()], command].concat());
    command.current_dir(dir);
    command
}

/// Whether each of the `checks` passes at its first and only run in a member.
fn results<'a>(dir: &TempDir, checks: &[&'a str]) -> BTreeMap<&'a str, bool> {
    let table = |(n, check): (usize, &&str)| {
        let times = "health_interval = '1h'\nhealth_timeout = '30s'";
        format!(
            "[service.s{n}]\nport = {}\nwatch_port = false\nhealth_cmd = {}\n{times}\n",
            8000 + n,
            json!(check)
        )
    };
    dir.write("gms.toml", String::from_iter(checks.iter().enumerate().map(table)));
    let program = gms(&[]).get_program().to_str().unwrap().to_owned();
    let member = Member::spawn("a", in_site(dir, &words(&format!("{program} {RUN} --name a --log error"))));
    let ask = || {
        let (_, answer) = member.http("GET /v1/members/a", "");
        let services = answer["services"].as_array().cloned().unwrap_or_default();
        let result = |service: &Value| {
            let n: usize = service["name"].as_str()?[1..].parse().ok()?;
            let state = service["state"].as_str().filter(|it| ["serving", "failing"].contains(it))?;
            Some((checks[n], state == "serving"))
        };
        BTreeMap::from_iter(services.iter().filter_map(result))
    };
    until("each check has run", ask, |results| results.len() == checks.len())
}

#[test]
fn each_gives_its_result_by_hand() {
    let checks = Vec::from_iter(CHECKS.lines());
    side_by_side(["up", "down"], |state| {
        let dir = site(state);
        let is_up = state == "up";
        for some in checks.chunks(SERVICES_MAX) {
            for (check, passes) in results(&dir, some) {
                let by_hand = finish(&mut in_site(&dir, &["bash", "-c", check])).status.success();
                assert_eq!((passes, by_hand), (is_up, is_up), "{check}");
            }
        }
    });
}
