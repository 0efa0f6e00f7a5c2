//! Files that other users may read or write, and what the children of `gms` inherit.

use std::os::unix::fs::MetadataExt as _;

use crate::support::*;

/// The start of each script. `run` is a member that ends by itself once it has started.
const PRELUDE: &str = r#"
umask 022; mkdir bin; cp -s "$PROGRAM" bin/gms; PATH=$PWD/bin:$PATH
export GMS_NAME=a GMS_BIND=127.0.0.1:0 GMS_HTTP=off GMS_MEMBER_TIMEOUT=1s
says() { text=$1; shift; said=$("$@" 2>&1) && echo "$said" | grep -q -- "$text" || { echo "$*: $said"; exit 1; }; }
refuses() { text=$1; shift; ! said=$("$@" 2>&1) && echo "$said" | grep -q -- "$text" || { echo "$*: $said"; exit 1; }; }
run() { $AS gms lead job --alone --exit "$@" -- echo has started; }
works() { says 'has started' run "$@"; }
soon() { for _ in $(seq 300); do [ -s "$1" ] && return; sleep 0.1; done; echo "no $1"; exit 1; }
"#;

/// A host with the users `gms` and `eve`. It begins in a folder that all may write.
const HOST: &str = r#"
ip link set lo up
mount -t tmpfs -o mode=755 none /run; mkdir -p /run/etc/gms /run/etc/default; mkdir -m 1777 /run/shared
touch /run/gms; mount --bind "$PROGRAM" /run/gms; PROGRAM=/run/gms
cd /run/etc; cp -a /etc/ld.so.cache /etc/alternatives . 2>/dev/null || true
printf '%s:x:%s:%s::/:/bin/sh\n' root 0 0 gms 901 901 eve 902 902 > passwd
printf '%s:x:%s:\n' gms 901 eve 902 > group
mount --bind /run/etc /etc; cd /run/shared
GMS='setpriv --reuid 901 --regid 901 --clear-groups' EVE='setpriv --reuid 902 --regid 902 --clear-groups'
"#;

/// Runs a script in a folder that every user may enter.
fn in_open_folder(script: &str) {
    // TMPDIR may be in a private folder.
    let dir = TempDir::new_in("/tmp").unwrap();
    dir.chmod(".", 0o755);
    succeeds(build("sh", &["-ec", &format!("{PRELUDE}{script}")]).current_dir(&dir));
}

/// Runs a script as root, in namespaces that end with it.
fn among_users(script: &str) {
    let unshare = ["--mount", "--net", "--pid", "--kill-child", "--mount-proc", "sh", "-ec"];
    let probe = "ip link set lo up; mount -t tmpfs none /run; setpriv --reuid 901 --clear-groups true";
    gms_lab::require(&[&["unshare"][..], &unshare, &[probe]].concat());
    let mut command = build("unshare", &unshare);
    command.arg(format!("umask 022{HOST}{PRELUDE}{script}"));
    succeeds(command.env_remove("GMS_TEST_NO_PACKAGE").env_remove("TMPDIR"));
}

fn succeeds(command: &mut Command) {
    let (code, stdout, stderr) = streams(command.env("PROGRAM", gms(&[]).get_program()));
    assert_eq!(code, 0, "{stderr}\n{stdout}");
}

#[test]
fn nothing_runs_that_all_may_write() {
    in_open_folder(
        r#"
        echo 'cluster = "x"' > gms.toml; chmod 666 gms.toml
        refuses 'gms.toml .* every user may write it.* chmod o-w gms.toml' run
        refuses 'chmod o-w gms.toml' gms config check
        says 'is correct' gms config check --skip-files
        mv gms.toml named.toml
        refuses 'chmod o-w named.toml' run --config named.toml
        chmod o-w named.toml; works --config named.toml
        works --config /dev/null
        echo 'cluster = "x"' | works --config /dev/stdin
        echo COMMAND=true > job.conf; chmod 666 job.conf
        refuses 'chmod o-w job.conf' gms config check job.conf
        cp /bin/true program; chmod 777 program
        refuses 'on-event .* chmod o-w ./program' run --on-event ./program
        for command in 'lead x --alone' 'lock x --at unix:none' 'members --watch --at unix:none'; do
            refuses 'chmod o-w ./program' gms $command -- ./program
        done
        mkdir -m 777 folder; echo '@daily true' > folder/jobs
        refuses 'sendmail .* chmod o-w ./program' gms cron folder --alone --sendmail ./program
        says 'folder is refused without --check.* chmod o-w folder' gms cron folder --check
        "#,
    );
}

#[test]
#[ignore = "needs root"]
fn no_found_file_of_another_user_counts() {
    among_users(
        r#"
        $EVE sh -c 'umask 002; echo "cluster = \"x\"" > gms.toml; echo "@daily true" > tab; echo COMMAND=true > job.conf'
        refuses 'gms.toml .* belongs to eve.* chown root gms.toml' run
        refuses 'belongs to eve' gms doctor
        AS=$EVE works
        AS='env SUDO_UID=902' works
        mv gms.toml eves.toml; touch roots.toml
        $EVE ln -s roots.toml gms.toml
        refuses 'link belongs to eve' run
        rm gms.toml; $EVE mkfifo gms.toml; $EVE sh -c ': > gms.toml' &
        refuses 'belongs to eve' run
        rm gms.toml
        refuses 'tab .* belongs to eve' gms cron tab --alone
        refuses 'job.conf .* belongs to eve' gms config check job.conf
        # In a user namespace, eve and root look alike.
        mv eves.toml gms.toml
        for map in --map-root-user '--map-user 65534'; do
            AS="$GMS unshare $map"
            refuses 'gms.toml .* outside this user namespace' run --insecure
            refuses 'tab .* outside this user namespace' $AS gms cron tab --alone --insecure --config /dev/null
            works --insecure --config gms.toml
        done
        AS="$EVE unshare --map-root-user" works
        "#,
    );
}

#[test]
#[ignore = "needs root"]
fn what_the_operator_names_is_trusted() {
    among_users(
        r#"
        # eve deploys, and gms runs the application.
        $EVE sh -ec 'mkdir app; cd app; printf "\043!/bin/sh\necho has started\n" > job; echo "cluster = \"x\"" > a.toml
            ln -s job link; ln -s a.toml link.toml'
        for AS in env "$GMS"; do for mode in 755 775 555; do
            chmod $mode app/job app/a.toml
            for program in app/job app/link; do says 'has started' $AS gms lead w --alone --exit -- $program; done
            says 'has started' env PATH="$PWD/app:$PATH" $AS gms lead w --alone --exit -- job
            works --config app/a.toml --on-event app/job
            works --config app/link.toml
            says 'is correct' $AS gms config check app/a.toml
        done; done
        AS='env GMS_CONFIG=app/a.toml' works
        chmod 777 app/job app/a.toml; AS=
        refuses 'chmod o-w app/job' run --on-event app/job
        refuses 'chmod o-w app/a.toml' run --config app/a.toml
        # Nobody else reaches a file in a private folder.
        chmod 750 app; works --config app/a.toml --on-event app/job; chmod 755 app app/job app/a.toml

        mv app/a.toml gms.toml; echo 'socket = "s"' > gms.toml
        gms run --config gms.toml 2> log &
        export GMS_CONFIG=gms.toml; gms wait --ready
        says 'has started' gms lock x app/job
        printf '[service.web]\n' >> gms.toml; kill -HUP $!
        gms wait --serving web --timeout 30s || { cat log; exit 1; }
        unset GMS_CONFIG; rm gms.toml

        install -o eve -m 644 /dev/null /etc/gms/gms.toml; install -o eve -m 644 /dev/null /etc/default/gms
        says 'is correct' gms config check
        chmod 666 /etc/default/gms
        refuses '/etc/default/gms .* every user may write' $GMS gms config check
        "#,
    );
}

#[test]
#[ignore = "needs root"]
fn a_found_file_is_judged_only_if_used() {
    among_users(
        r#"
        unset GMS_HTTP; gms run --config /dev/null &
        gms wait --ready; at='--at 127.0.0.1:7780'
        eves() { printf '%s\n' "$@" | $EVE tee gms.toml > /dev/null; }
        eves 'name = "x"' 'join = "127.0.0.2"' 'on_event = "/bin/true"'
        says alive gms members
        says held gms lock x echo held
        says leads gms lead x $at --exit -- echo leads
        refuses 'belongs to eve' run
        # It must not choose what a command sends, either.
        eves 'http_secret = "/etc/passwd"'
        says 'no longer drains' gms undrain
        refuses 'belongs to eve' gms lock x true
        eves 'health_cmd = "touch planted"'
        refuses 'belongs to eve' gms lead x $at --exit -- true
        for line in 'http = "127.0.0.1:1"' 'socket = "s"' 'at = "127.0.0.1:1"' 'http = '; do
            eves "$line"
            refuses 'belongs to eve' gms members
            refuses 'belongs to eve' gms lock x true
        done
        eves 'http = "127.0.0.1:1"'
        says held gms lock x $at echo held
        says alive env GMS_HTTP=127.0.0.1:7780 gms members
        "#,
    );
}

#[test]
#[ignore = "needs root"]
fn a_containers_secrets_work_as_they_are_given() {
    among_users(
        r#"
        mkdir /run/secrets; gms keygen --out /run/secrets/key; echo word > /run/secrets/word; chmod 444 /run/secrets/*
        AS=$GMS; works --key /run/secrets/key --http-secret /run/secrets/word
        cp /run/secrets/key key; ln -s "$PWD/key" /run/secrets/link
        refuses 'every user may read' run --key /run/secrets/link
        chmod 666 /run/secrets/key
        refuses 'every user may' run --key /run/secrets/key
        "#,
    );
}

#[test]
#[ignore = "needs root"]
fn a_read_only_mount_excuses_but_no_sandbox() {
    among_users(
        r#"
        mkdir files mounted; gms keygen > files/key; chmod 644 files/key; touch files/gms.toml; chown -R eve files
        mount --bind -o ro files mounted
        (cd mounted; works --key key)
        # This is what ProtectSystem= does.
        echo 'mount --bind -o ro files files; exec "$@"' > sandbox; AS='unshare --mount sh -e sandbox'
        refuses 'chmod 600 files/key' run --key files/key
        AS="$AS env -C files" refuses 'belongs to eve' run
        # These are ProtectProc=invisible and PrivatePIDs= on top of it.
        echo "mount -t proc -o hidepid=2 proc /proc; exec $GMS \"\$@\"" > hidden
        AS="$AS sh -e hidden" refuses 'chmod 600 files/key' run --key files/key
        mkdir -p /run/systemd/incoming; echo 'mount -t tmpfs none /run/systemd/incoming; exec "$@"' > private
        AS="$AS sh -e private unshare --pid --fork --mount-proc" refuses 'chmod 600 files/key' run --key files/key
        "#,
    );
}

#[test]
fn a_redirected_key_is_private() {
    let dir = TempDir::new().unwrap();
    for (before, after) in [(0o644, 0o600), (0o640, 0o640)] {
        let file = fs::File::create(dir.write_with_mode("key", before, "")).unwrap();
        assert!(gms(&["keygen"]).stdout(file.try_clone().unwrap()).status().unwrap().success());
        assert_eq!(file.metadata().unwrap().mode() & 0o777, after);
    }
}

#[test]
fn secrets_that_all_may_read_are_refused() {
    in_open_folder(
        r#"
        gms keygen --out key; gms certs ca --out .; gms certs member a --cluster default --ca . --out .
        echo word > secret; chmod 644 key a.key ca.key
        quic='--transport quic --tls-ca ca.pem --tls-cert a.pem --tls-key a.key'
        https='--http-cert a.pem --http-key a.key'
        refuses 'every user may read .* chmod 600 key' run --key key
        refuses 'tls-key .* chmod 600 a.key' run $quic
        refuses 'http-key .* chmod 600 a.key' run $https
        refuses 'http-secret .* chmod 600 secret' run --http-secret secret
        refuses 'chmod 600 ./ca.key' gms certs member b --ca . --out .
        refuses 'problem.* chmod 600 secret' gms doctor --key key --http-secret secret
        mkdir -m 750 closed; cp key closed; ln -s closed/key link
        works --key link
        chmod 600 key secret; chmod 640 a.key
        works --key key --http-secret secret $https
        works $quic
        echo word | works --http-secret /dev/stdin
        "#,
    );
}

#[test]
fn hooks_inherit_no_service_and_no_file() {
    in_open_folder(
        r#"
        export NOTIFY_SOCKET=/none WATCHDOG_USEC=90000000 LISTEN_FDS=1 KEPT=yes
        echo 'env > $1.new; ! true 2>/dev/null <&7 || echo OPEN=7 >> $1.new; mv $1.new $1' > show
        printf '#!/bin/sh\nsh show event\n' > hook; chmod 755 hook
        printf '%s\n' "HOME=$PWD" '@every 1s sh show job' > tab
        gms cron tab --alone --keep-env --socket s --on-event ./hook --member-health-cmd 'sh show check' 7< tab >&- 2>&- &
        started=$!; trap 'kill $started; wait' EXIT
        soon job
        gms members --watch --at unix:s -- sh show follower 7< tab >&- 2>&- &
        started="$started $!"
        for child in job event check follower; do
            soon $child; grep -q KEPT $child
            ! grep -H -E '^(NOTIFY_|WATCHDOG_|LISTEN_|OPEN=)' $child || exit 1
        done
        # A program that the caller names keeps the caller's files.
        gms lead x --at unix:s --exit -- sh show program 7< tab
        grep -q OPEN=7 program; ! grep NOTIFY_ program || exit 1
        "#,
    );
}

#[test]
#[ignore = "needs root"]
fn another_users_children_get_no_file_or_terminal() {
    gms_lab::require(&["script", "--version"]);
    among_users(
        r#"
        echo '{ cat <&7; (: < /dev/tty) && echo terminal; id -un; } 2>/dev/null > $1.new; mv $1.new $1' > show
        printf '%s\n' "HOME=$PWD" '# gms: on-failure="sh show hook"' '@every 1s eve sh show job; false' > tab
        echo private > private; chmod 600 private
        sleep 1000 | script -qc 'exec gms cron tab --system --alone 7< private' /dev/null > log &
        for child in hook job; do soon $child; [ "$(cat $child)" = eve ] || { grep -H . $child; exit 1; }; done
        "#,
    );
}

#[test]
fn the_sockets_folder_ignores_the_umask() {
    in_open_folder(
        r#"
        umask 027; works --socket run/gms/s
        [ "$(stat -c %a run run/gms | xargs)" = '755 755' ]
        chmod 750 run
        refuses "problem.* can't enter $PWD/run,.* chmod go+x" gms doctor --socket run/gms/s --operators 64999
        "#,
    );
}

#[test]
#[ignore = "needs root"]
fn the_files_that_root_left_are_named() {
    among_users(
        r#"
        install -d -o gms state; works --state-dir state; gms keygen --out key; touch history
        AS=$GMS; left='state/in-use belongs to root.* chown -R gms'
        refuses "$left" run --state-dir state
        refuses "problem.*$left" $GMS gms doctor --state-dir state
        # Root's doctor judges for the service's user.
        echo 'state_dir = "/run/shared/state"' > /etc/gms/gms.toml
        refuses "problem.*$left" gms doctor
        rm state/in-use
        refuses 'state/memo.a belongs to root' run --state-dir state
        chown -R gms state; works --state-dir state; gms doctor
        echo 'key = "/run/shared/key"' >> /etc/gms/gms.toml
        refuses 'problem.*key belongs to root and has mode 600' gms doctor
        rm /etc/gms/gms.toml
        for flag in '--key key' '--history-file history' '--trace history' '--socket /etc/s' '--state-dir /etc/d'; do
            refuses 'denied to gms, because .* belongs to root' run $flag
            refuses 'problem.*denied to gms, because .* belongs to root' $GMS gms doctor $flag
        done
        chmod 644 key
        refuses 'chown gms key && chmod 600 key' run --key key
        chown gms key && chmod 600 key; works --key key
        "#,
    );
}
