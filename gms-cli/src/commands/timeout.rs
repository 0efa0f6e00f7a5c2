//! Makes the default of `--timeout` follow the cluster's member timeout.
//!
//! Most answers come at once. But a check of a lost host, or a change that needs a new view, can take a
//! member timeout or more. With a fixed default, such a command would blame the healthy member that it asked.

use std::time::Duration;

use gms_api::View;
use gms_api::client::{Client, ErrorKind};

use crate::args::{At, Command, ProfileName, RolesCommand, SeedsCommand};
use crate::exit::Failure;
use crate::remote;

/// Lengthens a default that suits `--profile lan` for a slower cluster.
pub(super) fn scaled(default: Duration, view: &View) -> Duration {
    let ratio =
        view.timing.member_timeout_ms.to_duration().div_duration_f64(ProfileName::Lan.member_timeout());
    // The upper bound only keeps a wrong answer from overflowing.
    Duration::from_secs(default.mul_f64(ratio.clamp(1.0, 1e6)).as_secs())
}

/// Asks for the member timeout, if the command waits for the protocol.
pub(crate) fn scale_default(command: &mut Command) -> Result<(), Failure> {
    let Some(at) = slow_request(command) else { return Ok(()) };
    match remote::reader(at)?.ask(Client::view) {
        Ok(view) => at.timeout = scaled(at.timeout, &view),
        // A member that hangs must not cost the timeout twice.
        Err(error) if matches!(error.kind, ErrorKind::TimedOut(_)) => return Err(error.into()),
        // The command explains other failures itself.
        Err(_) => {}
    }
    Ok(())
}

fn slow_request(command: &mut Command) -> Option<&mut At> {
    Some(match command {
        Command::Check(args) => &mut args.at,
        Command::Drain(args) if args.wait => &mut args.member.at,
        Command::Seeds(args) => match args.command.as_mut()? {
            SeedsCommand::Set(args) => &mut args.at,
            SeedsCommand::Add(args) | SeedsCommand::Remove(args) => &mut args.at,
        },
        Command::Jobs(args) | Command::Roles(args) => match args.command.as_mut()? {
            RolesCommand::Run { job, .. } | RolesCommand::Stop { job, .. } | RolesCommand::Ack(job) => {
                &mut job.at
            }
            RolesCommand::Pause(args) | RolesCommand::Resume(args) => &mut args.at,
            RolesCommand::Forget { at, .. } | RolesCommand::ForgetStandbys { at, .. } => at,
            RolesCommand::Show { .. } | RolesCommand::Logs(_) | RolesCommand::Move { .. } => return None,
        },
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::net::TcpListener;

    use super::*;
    use crate::args::Cli;

    #[test]
    fn a_slow_cluster_lengthens_the_default() {
        for (line, member_timeout_ms, seconds) in
            [("check b", 15_000, 30), ("voters set auto", 60_000, 120), ("check b", 100, 10)]
        {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let line = format!("gms {line} --at {}", listener.local_addr().unwrap());
            let view: View = gms_api::testing::sample(
                serde_json::json!({ "timing": { "member_timeout_ms": member_timeout_ms } }),
            );
            let body = crate::render::json(&view);
            std::thread::spawn(move || {
                let (mut stream, _) = listener.accept().unwrap();
                BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
                write!(stream, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len()).unwrap();
            });
            let mut command = Cli::from_words(line.split(' ')).unwrap().command;
            scale_default(&mut command).unwrap();
            assert_eq!(slow_request(&mut command).unwrap().timeout.as_secs(), seconds, "{line}");
        }
    }
}
