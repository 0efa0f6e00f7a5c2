# The functions that the scripts of ordinary.toml can call. This runs on a row's host, before each script.

cd /srv
export PYTHONPATH=/srv/bin/python PYTHONDONTWRITEBYTECODE=1
[ ! -e variables ] || { set -a && . ./variables && set +a; }

# The two jobs show by these files that they run.
SCHEDULED='touch /srv/ran/schedule'
SERVICE='while touch /srv/ran/service; do sleep 3; done'

# on HOST COMMAND…: runs the command only on the host with that number.
on() { [ "$N" != "$1" ] || "${@:2}"; }

# eventually COMMAND…: repeats the command until it succeeds, for about 30 s.
eventually() {
    for _ in {1..30}; do "$@" >/dev/null 2>&1 && return || sleep 1; done
    "$@"
}

# program FILE LINE: writes a shell script.
program() { printf '#!/bin/sh\n%s\n' "$2" >"$1" && chmod +x "$1"; }

# etc_hosts LINE…: replaces this host's /etc/hosts.
etc_hosts() { printf '%s\n' '127.0.0.1 localhost' "$@" >hosts && mount --bind hosts /etc/hosts; }

# firewall HOOK RULE…: adds rules of nftables to this host.
firewall() {
    nft "add table ip row; add chain ip row $1 { type filter hook $1 priority 0; }"
    printf "add rule ip row $1 %s\n" "${@:2}" | nft -f -
}

# bootstrap_once: starts a cluster of replicas. Later starts must need no operator.
bootstrap_once() { [ -e bootstrapped ] || { on 1 eventually gms bootstrap && touch bootstrapped; }; }

copy_secrets() { install -o "$1" -m 600 /mnt/{gms.key,ca.pem,m.pem,m.key} .; }

if $PACKAGE; then
    AT=unix:/run/gms/gms.sock

    set_up() {
        mkdir -p /etc/gms
        mv gms.toml /etc/gms
        upgrade "$1"
        copy_secrets gms
        mkdir -m 777 ran
        echo "@every 5s root $SCHEDULED" >/etc/gms/crontab
        echo "COMMAND='$SERVICE'" >/etc/gms/jobs/service.conf
    }
    # drop_in LINE…: changes the member's unit.
    drop_in() {
        mkdir /etc/systemd/system/gms.service.d
        printf '%s\n' '[Service]' "$@" >/etc/systemd/system/gms.service.d/row.conf
        systemctl daemon-reload
    }
    # The package restarts what runs.
    upgrade() { dpkg --install "/mnt/$1/gms.deb"; }
    start_member() { systemctl enable --now --no-block gms; }
    start_jobs() { systemctl enable --now --no-block gms-cron gms-job@service; }
    stop_all() { systemctl stop gms-cron gms-job@service gms; }
    logs() { journalctl --lines=15 --no-hostname --unit='gms*'; }
else
    AT=unix:/run/gms.sock

    set_up() {
        ln -s "/mnt/$1" bin
        copy_secrets root
        mkdir ran
        echo "@every 5s $SCHEDULED" >crontab
    }
    upgrade() { stop_all; ln -sfn "/mnt/$1" bin; }
    # spawn NAME COMMAND…: runs the command in the background.
    spawn() {
        "${@:2}" >>"$1.log" 2>&1 &
        echo $! >"/run/$1.pid"
    }
    # stop NAME [SIGNAL]: ends what `spawn` has started.
    stop() {
        local pid
        pid=$(<"/run/$1.pid")
        rm "/run/$1.pid"
        kill -s "${2:-TERM}" "$pid"
        while [ -e "/proc/$pid" ]; do sleep 0.2; done
    }
    # follow FLAG…: keeps the selected members in a file.
    follow() { spawn follower gms members --watch "$@" -- sh -c 'cat >followed'; }
    # follows COUNT: checks the number of members in that file.
    follows() { [ "$(jq length followed)" = "$1" ]; }
    # lists HOST ANSWER: checks whether that file has the host with that number.
    lists() { [ "$(jq "any(.name == \"h$1\")" followed)" = "$2" ]; }
    # drops HOST MILLISECONDS: breaks the link to that host, which must leave the file in time. Then mends it.
    drops() {
        local cut took
        eventually lists "$1" true
        firewall input "ip saddr 10.214.77.$1 drop"
        cut=$(date +%s%3N)
        firewall output "ip daddr 10.214.77.$1 drop"
        eventually lists "$1" false
        took=$(($(date -r followed +%s%3N) - cut))
        nft delete table ip row
        echo "dropped h$1 after $took ms"
        ((took <= $2))
        eventually lists "$1" true
    }
    start_member() { spawn member gms run $FLAGS; }
    start_jobs() {
        spawn cron gms cron crontab --at $AT
        spawn service gms lead service --at $AT -- sh -c "$SERVICE"
    }
    stop_all() { for name in cron service member; do [ ! -e /run/$name.pid ] || stop $name; done; }
    logs() { tail --lines=4 ./*.log; }
fi
