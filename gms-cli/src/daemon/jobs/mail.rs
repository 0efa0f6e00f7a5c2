//! Mails the output of a crontab's jobs through the host's `sendmail`, as cron does.

use std::io;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use gms_api::PastRun;
use gms_core::roles::Trouble;
use gms_text::escape;
use gms_worker::{Input, JobId, JobInput};
use tokio::sync::mpsc;

use super::Inputs;
use super::task::Task;
use crate::crontab::JOBS_MAX;
use crate::daemon::guard::in_memory;
use crate::daemon::hook::Hook;
use crate::schedule::timestamp;

const SENDERS_MAX: usize = 4;
const SEND_TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Clone)]
pub(super) struct Mailer(mpsc::Sender<Mail>);

struct Mail {
    task: Arc<Task>,
    from: Option<String>,
    /// The output keeps its bytes, because `CONTENT_TYPE` may name any encoding.
    text: Vec<u8>,
    /// The job that learns whether `sendmail` worked.
    job: (JobId, Inputs),
}

impl Mailer {
    /// The future sends the mails, and ends after the last mailer is dropped.
    pub(super) fn new() -> (Self, impl Future<Output = ()>) {
        let (sender, mut queue) = mpsc::channel(JOBS_MAX);
        let mails = stream::poll_fn(move |context| queue.poll_recv(context));
        (Self(sender), mails.for_each_concurrent(SENDERS_MAX, Mail::deliver))
    }

    pub(super) fn post(&self, task: Arc<Task>, run: &PastRun, output: &[u8], job: (JobId, Inputs)) {
        if let Some(Err(refused)) = Mail::compose(task, run, output, job).map(|mail| self.0.try_send(mail)) {
            let task = refused.into_inner().task;
            tracing::error!(
                role = task.entry.name,
                "too many mails wait for sendmail, so this run gets none"
            );
        }
    }
}

impl Mail {
    /// Composes the mail about `run`. Returns `None` if it needs none, or there is no recipient.
    fn compose(task: Arc<Task>, run: &PastRun, output: &[u8], job: (JobId, Inputs)) -> Option<Self> {
        let (entry, user) = (&task.entry, &task.account.name);
        let setting = |name: &str| {
            // cronie expands variables in addresses.
            let expand = |text: String, name: &str| text.replace(name, user);
            let value = entry.variables.get(name)?.clone();
            Some(
                escape(&["$USER", "${USER}", "$LOGNAME", "${LOGNAME}"].into_iter().fold(value, expand))
                    .into_owned(),
            )
        };
        let to = setting("MAILTO")
            .or_else(|| (task.asks_for_mail() || task.sendmail.exists()).then(|| user.clone()))?;
        let is_quiet_success = entry.mails_only_failures && run.has_succeeded();
        // As in cron, an empty `MAILTO` turns mail off.
        if to.is_empty() || output.is_empty() || is_quiet_success {
            return None;
        }
        let from = setting("MAILFROM").filter(|from| !from.is_empty());
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let result = match run.exit_code {
            Some(code) if run.outcome == "exited" => format!("exit {code}"),
            _ => run.outcome.replace('_', " "),
        };
        let command = escape(&entry.command);
        let headers = [
            format!("From: {} (Cron Daemon)", from.as_ref().unwrap_or(user)),
            format!("To: {to}"),
            // People filter their mail by cron's subject.
            format!("Subject: Cron <{user}@{host}> {}", &command[..command.floor_char_boundary(800)]),
            "MIME-Version: 1.0".into(),
            format!(
                "Content-Type: {}",
                setting("CONTENT_TYPE").as_deref().unwrap_or("text/plain; charset=UTF-8")
            ),
            format!(
                "Content-Transfer-Encoding: {}",
                setting("CONTENT_TRANSFER_ENCODING").as_deref().unwrap_or("8bit")
            ),
            "Auto-Submitted: auto-generated".into(),
            format!(
                "X-GMS-Run: {}; {:.0}; attempt {}; {result}",
                entry.name,
                timestamp(run.slot_ms),
                run.attempt
            ),
        ];
        let cut = (run.output_bytes > output.len() as u64)
            .then(|| format!("[This is the end of {} bytes of output.]\n", run.output_bytes));
        let head = format!("{}\n\n{}", headers.join("\n"), cut.unwrap_or_default());
        Some(Self { task, from, text: [head.as_bytes(), output].concat(), job })
    }

    async fn deliver(self) {
        let (failure, (id, inputs)) = (self.send().await.err(), &self.job);
        if let Some(error) = &failure {
            let (role, sendmail) = (&self.task.entry.name, self.task.sendmail.display());
            tracing::error!(role, %error, "{sendmail} did not take the run's output: gms jobs logs has it");
        }
        if self.task.asks_for_mail() {
            let why = failure.map(|error| error.to_string());
            let _ = inputs.send(Input::Job(*id, JobInput::Trouble(Trouble::Mail, why)));
        }
    }

    async fn send(&self) -> io::Result<()> {
        let path = &self.task.sendmail;
        // `sendmail` starts in `/`, which would break a relative path. A bare name is looked up in `PATH`.
        let is_bare = path.components().count() == 1;
        let mut sendmail = self.task.hook(&if is_bare { path.clone() } else { std::path::absolute(path)? });
        // `-t` takes the recipients from the headers. With `-i`, a line with one dot does not end the mail.
        sendmail.args(["-i", "-t"]).args(self.from.iter().flat_map(|from| ["-f", from]));
        sendmail.env("GMS_EVENT", "mail");
        sendmail.stdin(in_memory(&self.text)?).stdout(Stdio::null());
        let hook = Hook { timeout: SEND_TIMEOUT, input: None };
        hook.run(&mut sendmail)
            .await
            .map_err(|failed| io::Error::other(failed.logged("sendmail", &self.task.entry.name)))
    }
}
