//! The state directory: the cluster's seed list on disk, so that a restart can't bring an old one back, and
//! the member's memo, so that a new cluster inherits from the last.

mod format;
mod memo_files;

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use crate::clock;
use crate::io::Update;
use crate::memo::Memo;
use crate::runtime::durable;
use crate::runtime::request::{Request, Requests};
use crate::seeds::SeedList;

use memo_files::MemoFiles;

const SEEDS_FILE: &str = "seeds";
const FORMAT_FILE: &str = "format";
/// The format of the directory as a whole. Format 1 had only the seeds, and no file that says so.
const FORMAT: u32 = 2;
const LOCK_FILE: &str = "in-use";
/// Release 0.1.2 creates this and knows no memo. So if it is there, a cluster may have gone on without writing one.
const OLD_LOCK_FILE: &str = "lock";
/// How long a start waits for the lock. The member before may still be ending.
const LOCK_WAIT: Duration = Duration::from_secs(2);
const LOCK_AGAIN: Duration = Duration::from_millis(10);
/// Wait after a write has failed.
const WRITE_AGAIN: Duration = Duration::from_secs(1);

/// What to write.
#[derive(Debug)]
pub(super) enum Write {
    Seeds(SeedList),
    Memo(Box<Memo>),
    /// The writer drops this once it has tried all earlier writes.
    Flush(tokio::sync::oneshot::Sender<()>),
}

/// A directory that this member has locked.
#[derive(Debug)]
pub(super) struct StateDir {
    file: PathBuf,
    cluster: String,
    pub(super) stored: Option<SeedList>,
    pub(super) memo: Option<Memo>,
    memo_files: MemoFiles,
    /// Whether another release used it last. That stays visible until a memo of this one is on disk.
    is_foreign: bool,
    locks: (Option<File>, Option<File>),
}

impl StateDir {
    /// Creates the directory if it is missing, locks it and reads it.
    pub(super) fn open(dir: &Path, cluster: &str) -> io::Result<Self> {
        // The application may change its working directory.
        let dir = std::path::absolute(dir)?;
        let missing: Vec<&Path> = dir.ancestors().take_while(|folder| !folder.exists()).collect();
        if missing.is_empty() && !dir.is_dir() {
            return Err(ErrorKind::NotADirectory.into());
        }
        fs::create_dir_all(&dir)?;
        missing.into_iter().try_for_each(durable::sync_folder_of)?;
        let old_lock = dir.join(OLD_LOCK_FILE);
        let old = old_lock.exists().then(|| lock(&old_lock)).transpose()?;
        let locks = match lock(&dir.join(LOCK_FILE)) {
            // An upgrade on a full disk can't make the file. The old one does as well.
            Err(error)
                if old.is_some()
                    && matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) =>
            {
                (None, old)
            }
            own => (Some(own?), old),
        };
        let stored = read(&dir, cluster)?;
        let (memo_files, mut memo) = MemoFiles::open(&dir, cluster);
        let format = read_format(&dir.join(FORMAT_FILE));
        //= docs/protocol.md#sc-9
        memo.iter_mut().filter(|_| locks.1.is_some() || format > Some(FORMAT)).for_each(Memo::distrust);
        let is_foreign = locks.1.is_some() || format != Some(FORMAT);
        Ok(Self {
            file: dir.join(SEEDS_FILE),
            cluster: cluster.into(),
            stored,
            memo,
            memo_files,
            is_foreign,
            locks,
        })
    }

    /// Starts the thread that writes. It reports each result to the driver, and ends with the sender.
    pub(super) fn start(self, configured: &SeedList, driver: Requests) -> io::Result<mpsc::Sender<Write>> {
        if let Some(seeds) = self.stored.as_ref().filter(|stored| !stored.has_names_of(configured)) {
            tracing::warn!(target: "gms::stored_seeds", %seeds, file = %self.file.display(), "the stored seeds win: in case the file is lost, set --join to what `gms seeds` shows on a working member");
        }
        let (writer, writes) = mpsc::channel();
        std::thread::Builder::new()
            .name("gms-state-dir".into())
            .spawn(move || self.keep(&writes, &driver))?;
        Ok(writer)
    }

    fn keep(mut self, writes: &mpsc::Receiver<Write>, driver: &Requests) {
        let (mut list, mut memo) = (None, None);
        loop {
            let wait = if list.is_some() || memo.is_some() { WRITE_AGAIN } else { Duration::MAX };
            let first = match writes.recv_timeout(wait) {
                Err(RecvTimeoutError::Disconnected) => return,
                first => first.ok(),
            };
            let mut flushes = Vec::new();
            // Only the newest matter, so all runs that are due together share one sync.
            for write in first.into_iter().chain(writes.try_iter()) {
                match write {
                    Write::Seeds(newer) => list = Some(newer),
                    Write::Memo(newer) => memo = Some(newer),
                    Write::Flush(done) => flushes.push(done),
                }
            }
            // Before the list, so that `gms seeds set` waits for the schedules too.
            memo.take_if(|memo| self.write_memo(memo, driver));
            list.take_if(|list| {
                let written = durable::replace(&self.file, &format::write(&self.cluster, list));
                let is_written = written.is_ok();
                let outcome = written
                    .map(|()| list.clone())
                    .map_err(|error| format!("{}: {error}", self.file.display()));
                driver.tell(Request::Update(Update::SeedsStored(outcome)));
                is_written
            });
            drop(flushes);
        }
    }

    /// Returns whether all is on disk.
    fn write_memo(&mut self, memo: &Memo, driver: &Requests) -> bool {
        let tell = |outcome| driver.tell(Request::Update(Update::MemoStored(outcome)));
        let written = self.memo_files.write(memo, || tell(Ok(memo.token())));
        if written.is_ok() && self.is_foreign && self.locks.0.is_some() {
            // If this fails, the next start distrusts a good memo, which is safe.
            let _ = fs::remove_file(self.file.with_file_name(OLD_LOCK_FILE));
            self.is_foreign =
                durable::replace(&self.file.with_file_name(FORMAT_FILE), &format!("{FORMAT}\n")).is_err();
        }
        written.map_err(|why| tell(Err(why))).is_ok()
    }
}

/// The format that the directory says it has.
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

fn lock(path: &Path) -> io::Result<File> {
    let file = File::options().read(true).append(true).create(true).open(path)?;
    let until = clock::now() + LOCK_WAIT;
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::Error(error)) => return Err(error),
            Err(TryLockError::WouldBlock) if clock::now() < until => std::thread::sleep(LOCK_AGAIN),
            Err(TryLockError::WouldBlock) => {
                return Err(io::Error::other("another member uses it: give each member its own"));
            }
        }
    }
}

/// The list in `dir`, if there is one.
pub(super) fn read(dir: &Path, cluster: &str) -> io::Result<Option<SeedList>> {
    let why = match gms_text::read_plain(&dir.join(SEEDS_FILE), gms_text::limits::STATE) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) if error.kind() == ErrorKind::NotADirectory => return Err(error.kind().into()),
        Err(error) => format!("can't be read ({error})"),
        Ok(text) => match format::parse(&text, cluster) {
            Ok(list) => return Ok(Some(list)),
            Err(fault) => fault.to_string(),
        },
    };
    let remedy = "to start without it, set --join to the cluster's current seeds and then delete it";
    Err(io::Error::new(ErrorKind::InvalidData, format!("its file `{SEEDS_FILE}` {why}; {remedy}")))
}
