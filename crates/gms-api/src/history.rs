//! The JSON behind `gms history` and `gms why`: past views, commands and timelines.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::event::Event;
use crate::event::kind::EventKind;
use crate::event::parts::Changes;
use crate::values::{Object, Unknown};

/// What a history says of its member's start without a stop before it.
pub const AFTER_OUTAGE: &str = "started after a crash or a power cut, and saw nothing while it was down";

/// How much of the past to send.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct HistoryQuery {
    /// Send only the last views, this many. The default is all.
    #[schema(nullable = false)]
    pub views: Option<usize>,
    /// Also send the last events, this many.
    #[serde(default)]
    pub events: usize,
}

/// Past views and events, oldest first.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct History {
    /// When the member's memory begins.
    pub since: String,
    /// The views.
    pub views: Vec<PastView>,
    /// The events.
    pub events: Vec<Event>,
    /// The last 64 absences that began with silence, a health check or a drain.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub absences: Vec<Absence>,
}

/// A time during which a member was out of service.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Absence {
    /// When the answering member saw it begin.
    pub at: String,
    /// The member that was out.
    pub member: String,
    /// How long it lasted. Absent if it goes on, or if the answering member missed its end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lasted_ms: Option<u64>,
    /// Its causes in order: `quiet`, `bad_link`, `failing`, `unchecked`, `draining`, `leaving`, `left`, `removed` or `gone`.
    pub causes: Vec<String>,
    /// The absence in words.
    pub text: String,
}

/// An event `view_installed` without its list of members.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(into = "Object")]
#[non_exhaustive]
pub struct PastView {
    /// When the view was installed.
    pub at: String,
    /// Always `view_installed`.
    event: String,
    /// The member that installed it.
    pub me: String,
    /// Its number.
    pub view: u64,
    /// Its fencing token.
    pub token: u64,
    /// Its coordinator.
    pub coordinator: String,
    /// Who came and went.
    #[serde(flatten)]
    pub changes: Changes,
    /// The number of members.
    pub size: usize,
    /// The commands that this member took while it had the view.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub commands: Vec<PastCommand>,
    /// The events `reunited` of that time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reunions: Vec<Event>,
    /// The events of that time with which this member lost or regained contact with a majority of the voters, and
    /// its `started` after a crash or a power cut.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub isolations: Vec<Event>,
    #[serde(flatten)]
    #[schema(ignore)]
    pub(crate) unknown: Unknown,
}

impl PastView {
    /// Shortens a `view_installed`. Returns `None` for other events.
    pub fn of(event: &Event) -> Option<Self> {
        let EventKind::ViewInstalled { view, changes } = &event.kind else { return None };
        Some(Self {
            at: event.at.clone(),
            event: event.name().to_owned(),
            me: event.me.clone(),
            view: view.view,
            token: view.token,
            coordinator: view.coordinator.clone(),
            changes: changes.clone(),
            size: view.size(),
            commands: Vec::new(),
            reunions: Vec::new(),
            isolations: Vec::new(),
            unknown: Unknown::default(),
        })
    }

    /// Returns the event, with empty `members` and `digest`.
    pub fn into_event(self) -> Event {
        let Self { at, me, view, token, coordinator, changes, unknown, .. } = self;
        let view = crate::ViewSummary {
            view,
            token,
            coordinator,
            members: Vec::new(),
            unlisted: 0,
            digest: String::new(),
        };
        Event { at, me, kind: EventKind::ViewInstalled { view, changes }, text: None, unknown }
    }
}

impl From<PastView> for Object {
    fn from(mut view: PastView) -> Self {
        let (size, commands) = (view.size, std::mem::take(&mut view.commands));
        let reunions = std::mem::take(&mut view.reunions);
        let isolations = std::mem::take(&mut view.isolations);
        let mut object = Self::from(view.into_event());
        // Swapping gives the order in which releases have written these fields.
        object.swap_remove("digest");
        object.swap_remove("members");
        object.insert("size".into(), size.into());
        object.extend((!commands.is_empty()).then(|| ("commands".into(), serde_json::json!(commands))));
        object.extend((!reunions.is_empty()).then(|| ("reunions".into(), serde_json::json!(reunions))));
        object.extend((!isolations.is_empty()).then(|| ("isolations".into(), serde_json::json!(isolations))));
        object
    }
}

/// A command, and who gave it. Only the member that took it knows.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct PastCommand {
    /// When it came.
    pub at: String,
    /// The member that took it.
    pub me: String,
    /// The end of its route's path, such as `pause` or `seeds/step`.
    pub command: String,
    /// The job that it is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// Or the member that it is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// Who gave it, in words.
    pub by: String,
    /// The number of that user, if it came to the socket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uid: Option<u32>,
    /// The name of that user, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The client's address, if it came to the port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// All that in a sentence, with the command's arguments.
    pub text: String,
}

/// What happened to a member or a service, as `gms why` shows it.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Story {
    /// Its name.
    pub member: String,
    /// Whether it is in the view now.
    pub is_member: bool,
    /// What happened, in short.
    pub summary: String,
    /// What to look at.
    pub advice: Vec<String>,
    /// What happened, oldest first.
    pub story: Vec<StoryLine>,
    /// When it was out of service, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub absences: Vec<Absence>,
    /// The member that answers.
    pub asked: String,
    /// When that member's memory begins.
    pub since: String,
    #[serde(flatten)]
    #[schema(ignore)]
    pub(crate) unknown: Unknown,
}

/// One step of a story.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct StoryLine {
    /// When it happened.
    pub at: String,
    /// What happened.
    pub text: String,
    /// True for a step that explains nothing. `gms why` prints those only with `--json`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub routine: Option<bool>,
}

/// What happened to a job, as `gms why` shows it.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct JobStory {
    /// Its name.
    pub role: String,
    /// How it is doing.
    pub summary: String,
    /// What to do.
    pub advice: Vec<String>,
    /// What happened, oldest first.
    pub story: Vec<StoryLine>,
    /// The member that answers.
    pub asked: String,
    /// When that member's memory begins.
    pub since: String,
    #[serde(flatten)]
    #[schema(ignore)]
    pub(crate) unknown: Unknown,
}
