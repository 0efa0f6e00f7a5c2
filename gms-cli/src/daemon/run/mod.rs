//! `gms run`: starts one cluster member, and runs it until it stops or a signal tells it to leave.
//!
//! `prepare` opens the ports and files. `run` starts the member, its HTTP interface and, for `gms lead` and
//! `gms cron`, the job. `follow` then prints events. At SIGTERM it stops the job, and leaves the cluster.

mod access;
mod binding;
mod doctor;
mod early_hangup;
mod health;
mod history;
mod http;
mod notify;
mod on_event;
mod open_files;
mod printer;
mod private_files;
mod pump;
mod reload;
mod replica_log;
mod service;
mod settings;
mod socket;
mod state_home;
mod transport;

use std::io::Read as _;
use std::net::SocketAddr;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use gms_core::event::StopReason;
use gms_core::{Builder, Gms, Timestamp, clock};
use gms_http::daemon::{LineSink, Recorder, RunKeeper, Serving};
use gms_net::accounts::{Accounts, Operators};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::Mutex;

use crate::args::{LeadArgs, RunArgs};
use crate::blocking::Background;
use crate::daemon::guard::Watches;
use crate::daemon::jobs::{Job, Lead};
use crate::daemon::{logging, operators};
use crate::exit::{Code, Failure, no_thread};
use crate::trace::JsonTrace;

pub(crate) use access::validate as check_access;
pub(crate) use binding::check_addresses;
pub(crate) use doctor::{doctor, short_join};
pub(crate) use early_hangup::note_early_hangups;
pub(crate) use health::check_services;
pub(crate) use private_files::take_private_files;
pub(crate) use settings::{check_bounds, check_hook_writers, hook_mistake, stored_seeds};
pub(crate) use socket::check as check_socket;

use super::realtime::{self, Denied};
use access::OwnKey;
use printer::Printer;
use pump::{Pump, Pumped};
use transport::Opened;

/// How long queued lines may take to be written at the end.
const FLUSH: Duration = Duration::from_millis(500);
/// How long scheduled runs may hold up a member that a signal has told to leave.
const RUNS_MAX: Duration = Duration::from_mins(15);

pub(crate) fn command(args: RunArgs) -> Result<Code, Failure> {
    // More than `gms lead` takes, whose program inherits the limit.
    open_files::raise_to(open_files::WITH_CLIENTS);
    start(args, None)
}

/// `gms lead`, as a member.
pub(crate) fn lead(args: LeadArgs) -> Result<Code, Failure> {
    if args.run.join.is_empty() && !args.alone {
        return Err(Failure::usage(
            "without --join every host would run the program: name the voters, or add --alone if there is only this host",
        ));
    }
    let job = Job::of_lead(&args)?;
    start(RunArgs { is_alone: args.alone, ..args.run }, Some(job))
}

/// Makes room for the descriptors of many runs.
pub(crate) fn raise_open_files() {
    open_files::raise();
}

pub(crate) fn start(args: RunArgs, job: Option<Job>) -> Result<Code, Failure> {
    if job.is_some() && args.member.members_only {
        return Err(Failure::usage(gms_core::ClaimError::MembersOnly.to_string()));
    }
    open_files::raise();
    // Ballast only makes the process large. Ones, unlike zeros, make the kernel allocate its pages.
    let ballast = vec![1_u8; args.sentinel.ballast];
    let locked = if args.wants_realtime() { realtime::lock_all_memory() } else { Ok(()) };
    let runtime = Background::start()?;
    // Before anything else: the parent process may send a signal at once.
    let entered = runtime.handle.enter();
    let hangup = catch(SignalKind::hangup())?;
    early_hangup::repeat();
    let signals = Signals::catch()?;
    drop(entered);
    if args.outside.exit_with_stdin {
        end_with_parent();
    }
    settings::validate(&args)?;
    let log = logging::start(&args.outside.log, args.outside.log_format)?;
    locked.unwrap_or_else(Denied::warn);
    service::start_sentinel(&args.sentinel);
    let result = runtime.handle.block_on(run(args, job, signals, hangup));
    drop(std::hint::black_box(ballast));
    // Nothing that still hangs, such as a program of --on-event, may hold the end.
    runtime.stop(FLUSH);
    notify::flush(FLUSH);
    log.flush(FLUSH);
    result
}

/// What is opened before the member starts.
struct Prepared {
    http: Option<http::Port>,
    socket: Option<(UnixListener, socket::SocketFile)>,
    bind: SocketAddr,
    transport: Opened,
    builder: Builder,
    trace: Option<LineSink>,
    options: gms_http::Options,
    files: reload::Files,
    accounts: Accounts,
}

/// Opens everything. That may take for ever: files that are named may be pipes, or on a file system that hangs.
/// Only a member with a job has `watches`, the connections whose close tells peers of its death.
async fn prepare(args: &RunArgs, watches: Option<Arc<Watches>>) -> Result<Prepared, Failure> {
    let mut options = http::options(&args.outside)?;
    let accounts = operators::accounts(&args.outside)?;
    let http = match http::listen(&args.outside) {
        Err(busy) if busy.code == Code::PortInUse => {
            return Err(http::blame_neighbour(&args.outside, watches.is_some()).await.unwrap_or(busy));
        }
        opened => opened?,
    };
    make_state_dir(args);
    options = history::open(args, options)?;
    // Records of runs and members go into the state directory, or else beside the history file.
    let beside_history = || Some(args.outside.history_file.as_ref()?.with_added_extension("runs"));
    if let Some(folder) = args.member.state_dir.as_ref().map(|dir| dir.join("runs")).or_else(beside_history)
        && !args.member.members_only
    {
        let roster = match &args.member.state_dir {
            Some(dir) => dir.join("members"),
            None => folder.with_extension("members"),
        };
        options = options.runs_folder(folder).roster_file(roster);
    }
    let bind = binding::choose(&settings::with_stored_seeds(args)?).await?;
    let has_job = watches.is_some();
    let transport =
        Opened::open_sharing(args, bind, accounts.clone(), watches).await.map_err(|mut failure| {
            if has_job && failure.code == Code::PortInUse {
                failure.sentence.push_str(
                    "\n  If a member has it, start one `gms run` on this host, and give each job --at.",
                );
            }
            failure
        })?;
    let group = if let Operators::Group(group) = accounts.operators() { Some(group) } else { None };
    let open_socket = |path: &Path| socket::open(path, args.outside.socket_mode, group);
    let socket = args.outside.socket.as_deref().map(open_socket).transpose()?;
    let mut builder = settings::builder(args)?;
    let mut trace = None;
    if let Some(file) = &args.outside.trace
        && let Some((sink, lines)) = open_trace(file)?
    {
        builder = builder.trace(Box::new(sink));
        trace = Some(lines);
    }
    let files = reload::Files::new(args, transport.secrets(args), options.shared_secret());
    Ok(Prepared { http, socket, bind, transport, builder, trace, options, files, accounts })
}

/// Creates the state directory before the member does, if other files are to be opened in it.
fn make_state_dir(args: &RunArgs) {
    let Some(dir) = args.member.state_dir.as_ref().and_then(|dir| std::path::absolute(dir).ok()) else {
        return;
    };
    let files = [&args.history_file(), &args.outside.trace, &args.member.token_file];
    if !files.into_iter().flatten().any(|file| crate::files::is_in(file, &dir)) {
        return;
    }
    let missing: Vec<&Path> = dir.ancestors().take_while(|folder| !folder.exists()).collect();
    // The first file to be opened there reports a failure.
    let _ = std::fs::create_dir_all(&dir);
    for folder in missing {
        let _ = std::fs::File::open(folder).and_then(|opened| gms_text::durable::sync(&opened, folder));
    }
}

/// Runs `prepare` on another thread, and gives up if `told` completes first.
async fn unless_stopped<T: Send + 'static>(
    prepare: impl Future<Output = Result<T, Failure>> + Send + 'static,
    told: impl Future<Output = ()>,
) -> Result<T, Failure> {
    let handle = tokio::runtime::Handle::current();
    let (go_on, given_up) = tokio::sync::oneshot::channel::<()>();
    let mut preparing = pin!(crate::blocking::off_the_runtime(move || {
        handle.block_on(async {
            tokio::select! {
                prepared = prepare => prepared,
                _ = given_up => Err(Failure::fault("given up")),
            }
        })
    }));
    tokio::select! {
        prepared = &mut preparing => {
            return prepared.unwrap_or_else(|| Err(no_thread(rustix::io::Errno::AGAIN.into())));
        }
        () = told => drop(go_on),
    }
    // What waits for a free address must end before the runtime does. A file that hangs may hang on.
    let _ = tokio::time::timeout(FLUSH, preparing).await;
    Err(Failure::fault("told to end before the member had started"))
}

async fn run(args: RunArgs, job: Option<Job>, mut signals: Signals, hangup: Signal) -> Result<Code, Failure> {
    let opening = args.clone();
    let watches = job.as_ref().map(|job| Arc::clone(&job.program.watches));
    let prepare = async move { prepare(&opening, watches).await };
    let Prepared { http, socket, bind, mut transport, builder, trace, options, files, accounts } =
        unless_stopped(prepare, signals.next()).await?;
    super::own_member::note(&args.outside, http.as_ref().map(|port| port.addr));
    let sockets = transport.take_spare_sockets();
    let keys = transport.keys();
    let has_quic = matches!(transport, Opened::Quic(_));
    let own_key = OwnKey { file: args.key.clone(), keys: keys.clone() };
    // A member alone joins at once, and must not seem to join before its start.
    let started_at = clock::wall();
    let (gms, events) = transport.start(builder).await.map_err(settings::start_failure)?;
    if args.wants_realtime() {
        realtime::raise_member(has_quic).await.unwrap_or_else(Denied::warn);
    }
    if let Some(hang_timeout) = args.sentinel.hang_timeout {
        service::report_to_sentinel(gms.clone(), hang_timeout);
    }
    let recorder = Recorder::new(&gms, &options);
    let keeper = recorder.runs();
    talk_to_peers(&gms, &keeper);
    let started =
        recorder.started(started_at, http.as_ref().map(|port| port.addr), args.outside.socket.as_deref());
    let config = http::config(&args, bind, &gms.me());
    let (socket, socket_file) = socket.unzip();
    let remarks = tokio::sync::watch::Sender::default();
    let checks = health::Checks::start(&gms, &args, remarks.clone())?;
    files.reload_at(hangup, checks.reloader.clone(), remarks.clone());
    realtime::report_to(&remarks);
    let mut extras = http::extras(config, keys, accounts, remarks.subscribe());
    extras.watches_port = health::Wishes::new(&args).watches_port_in_tags();
    let servers = http::serve(http, socket, &recorder, options, extras)?;
    let socket_keeper = socket::keep(socket_file, &gms, &servers)?;
    let (pump, printer) =
        Pump::start(&args.outside, recorder, &started, own_key.clone(), &gms, job.is_some(), remarks)?;
    if args.outside.notify_early {
        service::tell_ready(&started);
    } else if args.member.members_only {
        tokio::spawn(service::tell_ready_once_listed(gms.clone()));
    }
    service::keep_awake(gms.clone());
    if job.is_none() && args.join.is_empty() && matches!(stored_seeds(&args), Ok(None)) {
        log_how_to_grow(&args, &gms).await;
    }
    let job = job.map(|job| job.holding(sockets));
    let lead = job.map(|job| Lead::start(&gms, keeper.clone(), job)).transpose()?.flatten();
    let lead = lead.map(|lead| Arc::new(Mutex::new(lead)));
    let ended = follow(&gms, &keeper, pump.with_source(events), &printer, &mut signals, lead.as_ref()).await;
    drop(socket_keeper);
    checks.stop().await;
    // Joining a thread blocks; nothing else runs here any more.
    servers.into_iter().for_each(Serving::stop);
    if let Some(trace) = trace {
        trace.flush(FLUSH);
    }
    if let (Some(lead), Some(_)) = (lead, &ended)
        && let Some(code) = lead.lock().await.stop().await
    {
        return Ok(Code::OfProgram(code.try_into().unwrap_or(u8::MAX)));
    }
    match ended {
        Some(reason) => end(&reason, &own_key),
        None => Err(Failure::fault(
            "ended at once at the second signal: the others find this member gone or silent",
        )),
    }
}

/// Starts the tasks that answer the other members, and compare notes with them.
fn talk_to_peers(gms: &Gms, keeper: &RunKeeper) {
    tokio::spawn(keeper.answer(gms));
    tokio::spawn(keeper.clone().compare_owners());
    tokio::spawn(keeper.clone().learn_vacancies(gms.watch_view()));
}

/// Tells a member without `--join` how to get others. If it waits for them, it would say so only after a while.
async fn log_how_to_grow(args: &RunArgs, gms: &Gms) {
    match settings::short_join(args).await {
        Some(advice) => tracing::warn!("{advice}"),
        None => tracing::info!("{}", access::how_to_join(args, gms.me().endpoint.addr)),
    }
}

fn open_trace(file: &Path) -> Result<Option<(JsonTrace, LineSink)>, Failure> {
    use std::io::ErrorKind::{QuotaExceeded, StorageFull};
    let cause = |error| format!("--trace {} can't be written ({error})", file.display());
    match JsonTrace::to_file(file) {
        Ok(opened) => Ok(Some(opened)),
        Err(error) if matches!(error.kind(), StorageFull | QuotaExceeded) => {
            tracing::warn!("{}: the member runs without a trace", cause(error));
            Ok(None)
        }
        Err(error) => Err(Failure::fault(format!("{}: name a file in a writable place", cause(error)))),
    }
}

/// The signals that tell a member to leave.
struct Signals {
    term: Signal,
    int: Signal,
}

impl Signals {
    fn catch() -> Result<Self, Failure> {
        Ok(Self { term: catch(SignalKind::terminate())?, int: catch(SignalKind::interrupt())? })
    }

    async fn next(&mut self) {
        tokio::select! {
            _ = self.term.recv() => {}
            _ = self.int.recv() => {}
        }
    }
}

fn catch(kind: SignalKind) -> Result<Signal, Failure> {
    signal(kind).map_err(|error| {
        Failure::fault(format!("signals can't be caught ({error}): raise the limits of this process"))
    })
}

/// Passes events on until the member stopped; `None` when a second signal ended it.
async fn follow(
    gms: &Gms,
    keeper: &RunKeeper,
    feed: Pumped,
    printer: &Arc<Printer<Pumped>>,
    signals: &mut Signals,
    lead: Option<&Arc<Mutex<Lead>>>,
) -> Option<StopReason> {
    let mut leaving = Leaving::default();
    let mut printing = pin!(printer.run(feed));
    loop {
        tokio::select! {
            // A further signal has nothing to end.
            () = &mut printing => return Some(finish(gms, printer.stop().1).await),
            () = signals.next() => {
                match leaving.signalled(clock::now()) {
                    SignalAction::Leave => {
                        tracing::info!("leaving; another signal, 1 s from now or later, quits at once");
                        keeper.announce_stop();
                        let (gms, lead) = (gms.clone(), lead.cloned());
                        tokio::spawn(async move {
                            if let Some(lead) = lead {
                                stop_job(&gms, &mut *lead.lock().await).await;
                            }
                            leave(&gms).await;
                        });
                    }
                    SignalAction::Nothing => {}
                    SignalAction::Quit => {
                        gms.abort();
                        printer.stop().1.close(Duration::ZERO).await;
                        return None;
                    }
                }
            }
        }
    }
}

/// Waits for the job's end. A replica hands over its vote meanwhile, because SIGKILL may come first.
//= docs/protocol.md#rp-8
async fn stop_job(gms: &Gms, lead: &mut Lead) {
    let mut stop = pin!(lead.stop());
    // A member with tags may be in a balancer's pool, and must stop serving now.
    if gms.replica_report().is_some() || !gms.me().tags.is_empty() {
        tokio::select! {
            // The job must learn first that this is a stop, and no mere handover.
            biased;
            _ = &mut stop => return,
            () = gms.drain_and_wait() => {}
        }
    }
    stop.await;
}

/// Asks clients to hand over first. Otherwise their roles would wait until their time has run out.
async fn leave(gms: &Gms) {
    let me = gms.me().id;
    // The clients of other members may need this seed's vote.
    let serves_clients = gms.view().is_some_and(|view| {
        let mut served = view.roles().iter().filter(|role| view.is_voter(&me) || role.member() == Some(me));
        served.any(|role| view.is_client_turn(&role.name))
    });
    if serves_clients {
        gms_http::daemon::hand_over(gms, RUNS_MAX).await;
    }
    gms.leave().await;
}

async fn finish(gms: &Gms, pump: Pump) -> StopReason {
    let reason = gms.stopped().await;
    pump.close(FLUSH).await;
    reason
}

fn end(reason: &StopReason, own_key: &OwnKey) -> Result<Code, Failure> {
    let code = match reason {
        StopReason::Left => return Ok(Code::Success),
        StopReason::JoinFailed(_) | StopReason::SharedSeedName(_) => Code::NotJoined,
        StopReason::Excluded | StopReason::Abandoned => Code::Excluded,
        _ => Code::Fault,
    };
    let mut sentence = reason.to_string();
    if access::is_end_about_keys(reason) {
        sentence.push_str(&format!("\n  {own_key}"));
    }
    Err(Failure { code, sentence })
}

/// Service managers and shells may send two signals in a row that mean one.
const SIGNAL_DEBOUNCE: Duration = Duration::from_secs(1);

/// What a signal asks for: the first one leaves, and a later one quits at once.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum SignalAction {
    /// Leave the cluster.
    Leave,
    /// Nothing new.
    Nothing,
    /// End at once.
    Quit,
}

/// Since when the member is leaving, if it is.
#[derive(Debug, Default)]
struct Leaving(Option<Timestamp>);

impl Leaving {
    fn signalled(&mut self, now: Timestamp) -> SignalAction {
        match self.0 {
            None => {
                self.0 = Some(now);
                SignalAction::Leave
            }
            Some(since) if now.since(since) < SIGNAL_DEBOUNCE => SignalAction::Nothing,
            Some(_) => SignalAction::Quit,
        }
    }
}

/// Ends this process at once when its stdin closes, so that a killed demo leaves nothing behind. On Linux also when its
/// parent ends, which works for a stopped process too.
fn end_with_parent() {
    let _ = crate::platform::set_parent_process_death_signal(Some(rustix::process::Signal::KILL));
    let watch = || {
        let mut stdin = std::io::stdin().lock();
        let mut buffer = [0; 64];
        while matches!(stdin.read(&mut buffer), Ok(1..)) {}
        std::process::exit(Code::Fault.number().into());
    };
    drop(std::thread::Builder::new().name("gms-parent".into()).spawn(watch));
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn who_is_told_to_end_waits_for_no_file() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let (free, hang) = mpsc::channel::<()>();
        let prepare = async move { hang.recv().map_err(|_| Failure::fault("freed")) };
        let told = runtime.block_on(unless_stopped(prepare, async {})).unwrap_err();
        assert!(told.sentence.starts_with("told to end before the member had started"), "{told}");
        drop(free);
        let opened = runtime.block_on(unless_stopped(async { Ok(7) }, std::future::pending()));
        assert_eq!(opened.unwrap(), 7);
    }

    /// What sleeps when its runtime ends panics.
    #[test]
    fn nothing_sleeps_on_after_the_end_was_told() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let (sleeps, is_over) = mpsc::channel::<()>();
        let prepare = async move {
            let _sleeps = sleeps;
            std::future::pending::<Result<(), Failure>>().await
        };
        runtime.block_on(unless_stopped(prepare, async {})).unwrap_err();
        assert_eq!(is_over.try_recv(), Err(mpsc::TryRecvError::Disconnected));
    }

    #[test]
    fn a_second_signal_counts_after_a_second() {
        let mut leaving = Leaving::default();
        let requests = [5, 6, 1004, 1005].map(|ms| leaving.signalled(Timestamp::from_millis(ms)));
        assert_eq!(
            requests,
            [SignalAction::Leave, SignalAction::Nothing, SignalAction::Nothing, SignalAction::Quit]
        );
    }
}
