//! The state directory, which holds what a member must remember across a restart.
//!
//! - The seed list, so that an outdated configuration can't bring back an old quorum.
//! - A [`Snapshot`] of timing, fencing token and job schedules, for the next cluster to
//!   inherit.
//! - The last addresses of the seeds' names, for a restart while DNS is silent.
//! - The personal seat (vote) of a replica.
//!
//! A file lock keeps other members out. A separate thread writes, retries after failures, and
//! reports each result to the member's event loop (the driver). It also notices if another directory
//! takes this one's place.
//!
//! The hard case is a directory that another release has used in the meantime. It may have run jobs
//! without updating our snapshot, so the snapshot's schedules are then distrusted.

mod addresses;
pub(super) mod default;
mod format;
mod join;
mod replacement;
mod seat;
mod snapshot_files;
mod strangers;

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use gms_text::durable;
use gms_text::permissions::{self, Access};

use crate::clock;
use crate::io::Update;
use crate::runtime::request::{Request, RequestQueue};
use crate::seeds::{SeedList, SeedName};
use crate::snapshot::Snapshot;

pub(super) use addresses::LastAddresses;
pub(super) use replacement::Opener;
use replacement::{DirWatch, Place};
use snapshot_files::SnapshotFiles;

const SEEDS_FILE: &str = "seeds";
const ADDRESSES_FILE: &str = "addresses";
const JOIN_FILE: &str = "join.gms";
const FORMAT_FILE: &str = "format";
/// The format of the directory as a whole. Format 1 had only the seeds, and no file that says so.
const FORMAT: u32 = 2;
const LOCK_FILE: &str = "in-use";
/// The lock file of release 0.1.2, which writes no snapshots. If it exists, the snapshot may be
/// stale.
const OLD_LOCK_FILE: &str = "lock";
/// How long startup waits for the lock. The previous process may still be exiting.
const LOCK_WAIT: Duration = Duration::from_secs(2);
const LOCK_RETRY: Duration = Duration::from_millis(10);

/// A request to the writer thread.
#[derive(Debug)]
pub(super) enum Write {
    Seeds(SeedList),
    Snapshot(Box<Snapshot>),
    Addresses(LastAddresses),
    /// The member has started again from a new directory. The writer drops all that comes before this.
    Resume,
    /// The writer drops this once it has tried all earlier writes.
    Flush(tokio::sync::oneshot::Sender<()>),
}

/// A directory that this member has locked.
#[derive(Debug)]
pub(super) struct StateDir {
    file: PathBuf,
    cluster: String,
    /// This and the next three are what the directory holds.
    pub(super) stored: Option<SeedList>,
    pub(super) snapshot: Option<Snapshot>,
    pub(super) last_addresses: LastAddresses,
    seat: Option<SeedName>,
    snapshot_files: SnapshotFiles,
    /// Whether another release may have used the directory last. We keep its lock file and format
    /// number until we have written a snapshot, so that a restart still distrusts the old one.
    is_foreign: bool,
    /// The locks on [`LOCK_FILE`] and [`OLD_LOCK_FILE`].
    locks: (Option<File>, Option<File>),
}

impl StateDir {
    /// Creates the directory if it is missing, locks it and reads it.
    pub(super) fn open(dir: &Path, cluster: &str, is_replica: bool) -> io::Result<Self> {
        // The application may change its working directory.
        let dir = std::path::absolute(dir)?;
        let missing: Vec<&Path> = dir.ancestors().take_while(|folder| !folder.exists()).collect();
        if missing.is_empty() && !dir.is_dir() {
            return Err(ErrorKind::NotADirectory.into());
        }
        check_state_dir(&dir)?;
        fs::create_dir_all(&dir)?;
        missing.into_iter().try_for_each(durable::sync_folder_of)?;
        let old_lock = dir.join(OLD_LOCK_FILE);
        let old = is_old_lock(&old_lock).then(|| lock(&old_lock)).transpose()?;
        let locks = match lock(&dir.join(LOCK_FILE)) {
            // An upgrade on a full disk can't create the new lock file. The old lock is enough.
            Err(error) if old.is_some() && durable::is_full(&error) => (None, old),
            own => (Some(own?), old),
        };
        let stored = read(&dir, cluster, is_replica)?;
        if stored.is_none() {
            seat::forget(&dir)?;
        }
        let (snapshot_files, mut snapshot) = SnapshotFiles::open(&dir, cluster);
        let format = read_format(&dir.join(FORMAT_FILE));
        //= docs/protocol.md#sc-9
        if (locks.1.is_some() || format > Some(FORMAT))
            && let Some(snapshot) = &mut snapshot
        {
            snapshot.distrust();
        }
        let is_foreign = locks.1.is_some() || format != Some(FORMAT);
        let addresses = gms_text::read_plain(&dir.join(ADDRESSES_FILE), gms_text::limits::STATE);
        Ok(Self {
            file: dir.join(SEEDS_FILE),
            cluster: cluster.into(),
            stored,
            snapshot,
            last_addresses: LastAddresses::parse(&addresses.unwrap_or_default()),
            seat: None,
            snapshot_files,
            is_foreign,
            locks,
        })
    }

    pub(super) fn path(&self) -> &Path {
        self.file.parent().expect("the list's file is in the directory")
    }

    /// Refuses a `--join` that is foreign to this directory, and stores any other.
    pub(super) fn check_join(
        &self,
        join: &SeedList,
        resolve: impl Fn(&[SeedName]) -> Vec<SocketAddr>,
    ) -> io::Result<()> {
        join::check(&self.file.with_file_name(JOIN_FILE), self.stored.as_ref(), join, resolve)
    }

    /// Returns a replica's stored seat. If there is none, it stores `new`.
    pub(super) fn seat_or(&mut self, new: SeedName) -> io::Result<SeedName> {
        let is_expected = self.stored.as_ref().is_some_and(SeedList::has_personal_seat);
        let seat = seat::read_or_store(&self.file.with_file_name(seat::FILE), new, is_expected)?;
        Ok(self.seat.insert(seat).clone())
    }

    /// Starts the thread that writes. It reports each result to the driver, and ends with the
    /// sender. A replica has no `configured` list.
    pub(super) fn start(
        self,
        configured: Option<&SeedList>,
        opener: Opener,
        driver: RequestQueue,
    ) -> io::Result<mpsc::Sender<Write>> {
        if let Some(seeds) =
            self.stored.as_ref().filter(|stored| configured.is_some_and(|it| !stored.has_names_of(it)))
        {
            tracing::warn!(target: "gms::stored_seeds", %seeds, file = %self.file.display(), "the stored list of voters wins: in case the file is lost, set --join to what `gms seeds` shows on a working member");
        }
        let (writer, writes) = mpsc::channel();
        let watch = DirWatch::new(opener, &self);
        std::thread::Builder::new()
            .name("gms-state-dir".into())
            .spawn(move || self.run_writer(watch, &writes, &driver))?;
        Ok(writer)
    }

    fn run_writer(mut self, mut watch: DirWatch, writes: &mpsc::Receiver<Write>, driver: &RequestQueue) {
        let (mut list, mut snapshot, mut addresses) = (None, None, None);
        loop {
            // Each round also repeats the writes that have failed.
            let first = match writes.recv_timeout(replacement::CHECK_INTERVAL) {
                Err(RecvTimeoutError::Disconnected) => return,
                first => first.ok(),
            };
            let mut flushes = Vec::new();
            // Keep only the newest of each kind, so that jobs that are due together share one sync.
            for write in first.into_iter().chain(writes.try_iter()) {
                match write {
                    Write::Seeds(newer) => list = Some(newer),
                    Write::Snapshot(newer) => snapshot = Some(newer),
                    Write::Addresses(newer) => addresses = Some(newer),
                    Write::Resume => {
                        (list, snapshot, addresses) = (None, None, None);
                        watch.resume();
                    }
                    Write::Flush(done) => flushes.push(done),
                }
            }
            match watch.check(&mut self, driver) {
                Place::Same => {}
                Place::Unusable => continue,
                Place::Emptied(old) => {
                    let Self { stored, snapshot: last, last_addresses, .. } = *old;
                    list = list.or(stored);
                    snapshot = snapshot.or_else(|| last.map(Box::new));
                    addresses = addresses.or(Some(last_addresses));
                }
            }
            // `gms seeds set` waits until the seed list is stored. Write the snapshot first, so
            // that this wait covers the schedules too. A failed write keeps its value for a retry.
            if let Some(written) = snapshot.take_if(|snapshot| self.write_snapshot(snapshot, driver)) {
                watch.note_written(&written);
                self.snapshot = Some(*written);
            }
            let written = list.take_if(|list| {
                let written = self.write_list(list);
                let is_written = written.is_ok();
                let outcome = written
                    .map(|()| list.clone())
                    .map_err(|error| format!("{}: {error}", self.file.display()));
                driver.send(Request::Update(Update::SeedsStored(outcome)));
                is_written
            });
            self.stored = written.or_else(|| self.stored.take());
            if let Some(addresses) = addresses.take() {
                addresses.store(&self.file.with_file_name(ADDRESSES_FILE));
                self.last_addresses = addresses;
            }
            drop(flushes);
        }
    }

    //= docs/protocol.md#rp-16
    fn write_list(&self, list: &SeedList) -> io::Result<()> {
        let text = format::write(&self.cluster, list);
        match durable::replace(&self.file, &text) {
            written if !list.reuses_disk_space() => written,
            Err(full) if durable::is_full(&full) => {
                durable::overwrite_sector(&self.file, &text).or(Err(full))
            }
            // A replica with a list may found a cluster, which gives no lease before its snapshot.
            written => written.inspect(|()| self.snapshot_files.reserve()),
        }
    }

    /// Writes the snapshot and reports the result to the driver. Returns whether both copies are on
    /// disk.
    fn write_snapshot(&mut self, snapshot: &Snapshot, driver: &RequestQueue) -> bool {
        let report = |outcome| driver.send(Request::Update(Update::SnapshotStored(outcome)));
        let written = self.snapshot_files.write(snapshot, || report(Ok(snapshot.token())));
        if written.is_ok() && self.is_foreign && self.locks.0.is_some() {
            let [old_lock, format] = [OLD_LOCK_FILE, FORMAT_FILE].map(|name| self.file.with_file_name(name));
            if self.locks.1.is_some() {
                // If this fails, the next start distrusts a good snapshot, which is safe.
                let _ = fs::remove_file(old_lock);
            }
            self.is_foreign = strangers::set_aside(&format, |text| text.trim().parse::<u32>().is_ok())
                .and_then(|()| durable::replace(&format, format!("{FORMAT}\n")))
                .is_err();
        }
        written.map_err(|why| report(Err(why))).is_ok()
    }
}

/// Fails if this user may not use the directory or a file in it, as after a start as root.
///
/// # Errors
///
/// `PermissionDenied`, with the file, its owner and the step.
pub fn check_state_dir(dir: &Path) -> io::Result<()> {
    let read_write = Access::READ_OK | Access::WRITE_OK;
    // The other files are replaced by renaming, which only the directory must allow.
    let written = [LOCK_FILE].into_iter().chain(snapshot_files::NAMES).map(|name| (name, read_write));
    let read = [SEEDS_FILE, JOIN_FILE, seat::FILE].map(|name| (name, Access::READ_OK));
    let mut files = written.chain(read);
    permissions::check_access(dir, Access::WRITE_OK | Access::EXEC_OK)
        .and_then(|()| files.try_for_each(|(name, it)| permissions::check_access(&dir.join(name), it)))
        .map_err(|error| with_step(dir, &error))
}

/// Adds to a denied access how to give the directory to this user.
fn with_step(dir: &Path, error: &io::Error) -> io::Error {
    let (user, name) = (permissions::this_user(), permissions::quoted(dir));
    let step = match dir.try_exists() {
        Ok(true) => format!("if it is this member's, run chown -R {user} {name} && chmod -R u+rwX {name}"),
        Ok(false) => format!("create it with install -d -o {user} {name}"),
        Err(_) => format!("let {user} enter that folder, or choose another directory"),
    };
    io::Error::new(error.kind(), format!("{error}: {step}"))
}

/// Reads the directory's format version. Returns `None` if the file is missing or damaged.
fn read_format(file: &Path) -> Option<u32> {
    let text = match gms_text::read_plain(file, gms_text::limits::STATE) {
        Err(error) if error.kind() == ErrorKind::NotFound => return None,
        text => text.unwrap_or_default(),
    };
    let (format, file) = (text.trim().parse().ok(), file.display());
    match format {
        None => tracing::warn!(target: "gms::stored_seeds", "{file} is damaged: the member replaces it"),
        Some(newer) if newer > FORMAT => {
            tracing::warn!(target: "gms::stored_seeds", "{file} says {newer}, and this release writes format {FORMAT}: the stored schedules don't count as intact, so see gms status for a gap");
        }
        Some(_) => {}
    }
    format
}

/// Release 0.1.2 left its lock file empty. Anything else of that name is another program's.
fn is_old_lock(path: &Path) -> bool {
    path.metadata().is_ok_and(|it| !it.is_dir() && it.len() == 0)
}

fn lock(path: &Path) -> io::Result<File> {
    let file = File::options().read(true).append(true).create(true).open(path)?;
    let until = clock::now() + LOCK_WAIT;
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::Error(error)) => return Err(error),
            Err(TryLockError::WouldBlock) if clock::now() < until => std::thread::sleep(LOCK_RETRY),
            Err(TryLockError::WouldBlock) => {
                return Err(io::Error::other("another member uses it: give each member its own"));
            }
        }
    }
}

/// Reads the seed list in `dir`, if there is one.
pub(super) fn read(dir: &Path, cluster: &str, is_replica: bool) -> io::Result<Option<SeedList>> {
    let why = match gms_text::read_plain(&dir.join(SEEDS_FILE), gms_text::limits::STATE) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) if error.kind() == ErrorKind::NotADirectory => return Err(error.kind().into()),
        Err(error) if error.kind() == ErrorKind::PermissionDenied => return Err(with_step(dir, &error)),
        Err(error) => format!("can't be read ({error})"),
        Ok(text) => match format::parse(&text, cluster) {
            Ok(list) if list.has_personal_seat() && !is_replica => {
                return Err(io::Error::other(
                    "it belongs to a replica: start with `--join any:HOST`; to go back to fixed seeds, then run `gms seeds set A,B,C`; if the cluster has gone back already, delete its file `seeds`",
                ));
            }
            Ok(list) => return Ok(Some(list)),
            Err(fault) => fault.to_string(),
        },
    };
    let remedy = if is_replica {
        "to start as a new replica, delete it"
    } else {
        "to start without it, set --join to the cluster's current seeds and then delete it"
    };
    Err(io::Error::new(ErrorKind::InvalidData, format!("its file `{SEEDS_FILE}` {why}; {remedy}")))
}
