//! The audit trail: records each operator's command with its sender, for `gms history` and `gms why`.

use axum::http::StatusCode;
use gms_api::routes::{BOOTSTRAP, LEAVE, STEP_BOOTSTRAP, Spec};
use gms_api::{BootstrapStepRequest, PastCommand, StoryLine, convert};
use gms_core::clock;
use serde_json::Value;

use super::call::Call;
use crate::archive::Archive;
use crate::caller::describe;

/// A command under way. Dropping this records it, because a client that hangs up does not take it back.
pub(super) struct Pending(Option<(Archive, PastCommand)>);

impl Pending {
    /// Describes the request. The result holds `None` if its drop has nothing to record.
    pub(super) async fn of(mut spec: Spec, call: &Call) -> Self {
        // All steps of a bootstrap are one command, which only the first can begin.
        let is_step = spec.path == STEP_BOOTSTRAP.spec.path;
        if is_step {
            if serde_json::from_slice(&call.body).is_ok_and(|it: BootstrapStepRequest| it.continues) {
                return Self(None);
            }
            spec = BOOTSTRAP.spec;
        }
        let (app, caller) = (&call.app, call.caller);
        let mut it = PastCommand::default();
        if let Some(uid) = caller.uid {
            it.user = app.extras.accounts.name(uid).await;
        }
        (it.at, it.me) = (convert::stamp(clock::wall()), app.runs.name.clone());
        (it.uid, it.address) = (caller.uid, caller.address.map(|address| address.to_string()));
        let from = it.address.as_ref().map(|address| format!(" at {address}")).unwrap_or_default();
        it.by = match it.uid {
            Some(uid) if caller.has_secret => {
                format!("{} with the secret", describe(uid, it.user.as_deref()))
            }
            Some(uid) => describe(uid, it.user.as_deref()),
            None if caller.has_secret => format!("a holder of the secret{from}"),
            None => format!("a local user{from}"),
        };
        // `/v1/roles/{name}/move` has the kind `roles` and the command `move`. `/v1/drain` has no kind.
        let path = spec.path.trim_start_matches("/v1/");
        let (kind, command) = path.split_once("/{name}/").unwrap_or(("", path));
        it.command = command.into();
        match kind {
            "roles" => it.role = Some(call.name.clone()),
            "members" => it.member = Some(call.name.clone()),
            _ => it.member = Some(it.me.clone()),
        }
        let words = [command.into(), call.name.clone(), arguments(&call.body)];
        let words: Vec<_> = words.into_iter().filter(|word| !word.is_empty()).collect();
        it.text = format!("{} gave the command: {}", it.by, gms_text::excerpt(&words.join(" ")));
        it.text = gms_text::escape(&it.text).into_owned();
        if is_step {
            app.archive.begin_bootstrap(it);
            return Self(None);
        }
        let pending = Self(Some((app.archive.clone(), it)));
        // Dropping `pending` records `leave` now, because the history file closes before the answer.
        if spec.path == LEAVE.spec.path { Self(None) } else { pending }
    }

    /// Forgets a command that was refused. One whose answer timed out may have taken effect.
    pub(super) fn answered(mut self, status: StatusCode) {
        self.0.take_if(|_| !status.is_success() && status != StatusCode::GATEWAY_TIMEOUT);
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        if let Some((archive, command)) = self.0.take() {
            archive.remember_command(command);
        }
    }
}

/// The fields of a body that say something, as in `to="b"`.
fn arguments(body: &[u8]) -> String {
    let Ok(Value::Object(fields)) = serde_json::from_slice(body) else { return String::new() };
    let all = fields.iter().map(|(key, value)| (key, value.to_string()));
    // In a bootstrap, an empty `lost` declares no replica dead, and a missing one all that are silent.
    let said =
        all.filter(|(key, value)| *key == "lost" || !["null", "[]", "{}", "\"\""].contains(&value.as_str()));
    said.map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(" ")
}

/// Inserts the commands that match `about` into a timeline of `gms why`.
pub(super) fn tell(archive: &Archive, story: &mut Vec<StoryLine>, about: impl Fn(&PastCommand) -> bool) {
    for command in archive.commands(about) {
        let Ok(at) = command.at.parse::<jiff::Timestamp>() else { continue };
        let mut line = StoryLine::default();
        (line.at, line.text) = (format!("{at:.3}"), format!("At {}, {}.", command.me, command.text));
        // A command stands before what it caused in the same millisecond, and before later commands.
        let place = story.iter().position(|it| it.at >= line.at);
        story.insert(place.unwrap_or(story.len()), line);
    }
}
