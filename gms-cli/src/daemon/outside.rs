//! Finds commands that hand their work to another process tree, which `gms` can neither see nor kill.
//!
//! It reads only the command's own text, so it misses what a script does.

/// Programs that start work elsewhere.
struct Launcher {
    programs: &'static [&'static str],
    /// One of these must follow. Empty if the program always does it.
    verbs: &'static [&'static str],
    warning: &'static str,
}

const LAUNCHERS: &[Launcher] = &[
    Launcher {
        programs: &[
            "docker",
            "docker-compose",
            "podman",
            "podman-compose",
            "nerdctl",
            "kubectl",
            "lxc",
            "incus",
        ],
        verbs: &["run", "exec", "start", "restart", "up"],
        warning: "gms can't kill a container, so it may run on two hosts: run gms inside the container \
                  (docs/guide/exactly-one.md, \"Programs in containers\")",
    },
    Launcher {
        programs: &["systemctl", "service", "invoke-rc.d", "supervisorctl", "machinectl"],
        verbs: &["start", "restart", "reload-or-restart", "--now"],
        warning: SERVICE,
    },
    Launcher { programs: &["systemd-run"], verbs: &[], warning: SERVICE },
    Launcher {
        programs: &["at", "batch"],
        verbs: &[],
        warning: "gms can't kill what atd runs later, so it may run on two hosts: run the command itself",
    },
    Launcher {
        programs: &["ssh"],
        verbs: &[],
        warning: "gms can't kill what runs on another host, so it may run twice: run gms on that host",
    },
];

const SERVICE: &str = "gms can't stop a service that this command starts, so it may run on two hosts: run gms inside the \
                       service's unit (docs/guide/services.md, \"Run a systemd service on one host\")";

/// Programs that run the rest of their arguments, and the shell's words that stand before a command.
const WRAPPERS: &[&str] = &[
    "!", "bash", "chronic", "chrt", "command", "dash", "do", "doas", "elif", "else", "env", "exec", "flock",
    "if", "ionice", "nice", "nohup", "runuser", "setsid", "sh", "stdbuf", "su", "sudo", "then", "time",
    "timeout", "until", "while", "xargs", "zsh", "{",
];

/// A warning about the first such command in this shell script.
pub(crate) fn warning(script: &str) -> Option<&'static str> {
    script.split(['\n', ';', '&', '|', '(', ')', '`']).find_map(|command| {
        let words = command.split(|c: char| c.is_whitespace() || c == '"' || c == '\'');
        let names = words.filter(|word| !word.is_empty() && !word.contains('='));
        of_command(&names.map(program_name).collect::<Vec<_>>())
    })
}

/// A script in `/etc/init.d` does what `service` does.
fn program_name(path: &str) -> &str {
    if path.starts_with("/etc/init.d/") { "service" } else { path.rsplit('/').next().unwrap_or(path) }
}

fn of_command(words: &[&str]) -> Option<&'static str> {
    // Only the wrapper knows where its own arguments end.
    let places = if WRAPPERS.contains(words.first()?) { words.len() } else { 1 };
    (0..places).find_map(|place| {
        let (program, rest) = (words[place], &words[place + 1..]);
        let launcher = LAUNCHERS.iter().find(|it| it.programs.contains(&program))?;
        let starts = launcher.verbs.is_empty() || rest.iter().any(|word| launcher.verbs.contains(word));
        // Behind a wrapper, these are more often plain words.
        let is_word = ["at", "batch"].contains(&program)
            && words[..place].iter().any(|word| !WRAPPERS.contains(word) && !word.starts_with('-'));
        (starts && !is_word && !stays_here(program, rest)).then_some(launcher.warning)
    })
}

/// A tunnel runs nothing on the other host, and a scope remains a child.
fn stays_here(program: &str, arguments: &[&str]) -> bool {
    match program {
        "ssh" => arguments.is_empty() || is_tunnel(arguments),
        "systemd-run" => arguments.contains(&"--scope"),
        _ => false,
    }
}

/// Whether ssh itself has `-N`. Its options end at the first word after the host.
fn is_tunnel(arguments: &[&str]) -> bool {
    let (mut has_host, mut wants_value) = (false, false);
    for word in arguments {
        if let Some(flags) = word.strip_prefix('-') {
            // These options of ssh take a value: the rest of this word, or else the next word.
            let with_value = flags.split_once(|c| "BbcDEeFIiJLlmOoPpQRSWw".contains(c));
            if with_value.map_or(flags, |(plain, _)| plain).contains('N') {
                return true;
            }
            // The value of -o has a `=`, and is not among the words.
            wants_value = with_value.is_some_and(|(_, value)| value.is_empty()) && !flags.ends_with('o');
        } else if wants_value {
            wants_value = false;
        } else if has_host {
            // The remote command begins here.
            break;
        } else {
            has_host = true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_that_is_handed_away_is_found() {
        for (script, advice) in [
            ("systemctl start --wait nginx", "services.md"),
            ("/bin/sh -c /usr/bin/systemctl --user restart web", "services.md"),
            ("test -e /x && service nginx start", "services.md"),
            ("/etc/init.d/nginx start", "services.md"),
            ("cat names | xargs -n 1 docker start", "inside the container"),
            ("systemd-run --wait backup", "services.md"),
            ("A=b sudo -u app docker exec db pg_dump > dump", "inside the container"),
            ("cd /srv; flock -n x.lock bash -c 'docker compose up'", "inside the container"),
            ("echo $(podman run image)", "inside the container"),
            ("if kubectl exec pod -- true; then :; fi", "inside the container"),
            ("ssh -o A=b -p 22 db mysql -N", "on that host"),
            ("echo ./work | at now + 1 hour", "atd"),
            ("ssh db ./backup", "on that host"),
        ] {
            assert!(warning(script).is_some_and(|it| it.contains(advice)), "{script}");
        }
    }

    #[test]
    fn commands_that_stay_here_pass() {
        for script in [
            "",
            "certbot renew && systemctl reload nginx",
            "docker image prune -f; ./run start",
            "echo docker run",
            "rsync -e ssh a host:b",
            "ssh -NL 80:localhost:80 host",
            "ssh -i key host -L 80:localhost:80 -N",
            "sh -c echo done at noon",
            "systemd-run --scope ./work",
            "./my-service start",
            "/etc/init.d/nginx reload",
        ] {
            assert_eq!(warning(script), None, "{script}");
        }
    }
}
