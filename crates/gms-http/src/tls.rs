//! The server's certificate: follows its files, and warns before it expires.
//!
//! Each connection has the files reread, so a renewal counts at once. But a renewal replaces two files one
//! after the other, and may bring a certificate that is not valid yet. So the previous certificate stays
//! until the files hold a usable one. A poll notices changes and dates while no client connects.
//!
//! Only the poll's thread reads the files, so that a hung disk can't freeze the server.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fmt, io};

use gms_api::Warning;
use gms_api::convert::warning;
use gms_core::clock;
use gms_x509::{Reminder, Stage, Summary, dates};
use tokio::sync::oneshot;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::pem::{self, PemObject};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};

use crate::error::Error;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Unusable files are a problem from this many polls in a row. Before that, a renewal may be under way.
const BAD_POLLS_MIN: u32 = 3;
/// How long a new connection waits for the files. It then gets the certificate in use.
const READ_MAX: Duration = Duration::from_millis(250);
/// The most connections that wait for the files. Further ones get the certificate in use at once.
const WAITING_MAX: usize = 256;

/// A connection's request to reread the files. It is dropped when that is done.
type Request = oneshot::Sender<()>;

/// An identity whose files a thread follows, until the last clone is dropped.
#[derive(Clone)]
pub(crate) struct Followed {
    identity: Identity,
    requests: SyncSender<Request>,
}

/// The files with a certificate and its key, and what is in use. Clones share that.
#[derive(Clone)]
pub(crate) struct Identity {
    cert: PathBuf,
    key: PathBuf,
    /// Never locked while a file is read, because status must not wait for a disk.
    served: Arc<Mutex<Served>>,
}

/// The certificate in use.
struct Served {
    certified: Arc<CertifiedKey>,
    /// The key as its file had it, to recognize unchanged files.
    key: PrivateKeyDer<'static>,
    /// The certificate, followed by its issuers in the chain.
    path: Vec<Summary>,
    /// By fingerprint.
    reminders: BTreeMap<u32, Reminder>,
    /// Why the files do not replace it.
    refusal: Option<String>,
}

impl Followed {
    /// Has the files read again, so that a renewed certificate is used at once.
    pub(crate) async fn acceptor(&self) -> TlsAcceptor {
        let (request, done) = oneshot::channel();
        if self.requests.try_send(request).is_ok() {
            let _ = tokio::time::timeout(READ_MAX, done).await;
        }
        self.identity.acceptor()
    }
}

impl Identity {
    /// Checks that the files can be used. Wrong dates only cause warnings: a member that does not start
    /// would also cost its cluster a vote.
    pub(crate) fn new(cert: &Path, key: &Path) -> Result<Self, Error> {
        let (chain, private) = read_both(cert, key)?;
        let served = Arc::new(Mutex::new(Served::new(chain, private, key)?));
        Ok(Self { cert: cert.to_owned(), key: key.to_owned(), served })
    }

    fn acceptor(&self) -> TlsAcceptor {
        let resolver = Arc::new(SingleCertAndKey::from(Arc::clone(&self.served().certified)));
        // The process's default provider may be another one, or ambiguous, which would panic.
        let config = ServerConfig::builder_with_provider(Arc::new(gms_x509::provider()))
            .with_protocol_versions(&[&tokio_rustls::rustls::version::TLS13])
            .expect("aws-lc-rs supports TLS 1.3");
        // A shared configuration would let clients resume sessions, without checking the certificate.
        Arc::new(config.with_no_client_auth().with_cert_resolver(resolver)).into()
    }

    /// Returns the problems for the status of the member with this name.
    pub(crate) fn problems(&self, member: &str) -> Vec<Warning> {
        let (served, now) = (self.served(), dates::now());
        // Public CAs hand out expired cross-certificates of their roots, for old clients. If one had ended
        // before the server's was issued, clients must know a shorter path. So only the log mentions it.
        let path = served
            .path
            .iter()
            .enumerate()
            .take_while(|(depth, it)| *depth < 2 || it.not_after >= served.path[0].not_before);
        let dated = path.filter_map(|(depth, it)| self.problem(member, depth, it, now));
        dated.chain(served.refusal.as_deref().map(refused)).collect()
    }

    /// Starts the thread that polls the files and logs their problems.
    pub(crate) fn follow(self) -> io::Result<Followed> {
        let (requests, received) = mpsc::sync_channel(WAITING_MAX);
        let this = self.clone();
        std::thread::Builder::new().name("gms-https-files".into()).spawn(move || this.poll(&received))?;
        Ok(Followed { identity: self, requests })
    }

    fn poll(&self, requests: &Receiver<Request>) {
        let mut bad_polls = 0_u32;
        loop {
            let refusal = self.reload().err();
            bad_polls = if refusal.is_some() { bad_polls.saturating_add(1) } else { 0 };
            for problem in self.take_due(refusal.filter(|_| bad_polls >= BAD_POLLS_MIN)) {
                tracing::warn!(target: "gms::http", "{}: {}", problem.what.trim_end_matches('.'), problem.next);
            }
            if !self.serve_until_next_poll(requests) {
                return;
            }
        }
    }

    /// Rereads the files for new connections. Returns `false` once the server has ended.
    fn serve_until_next_poll(&self, requests: &Receiver<Request>) -> bool {
        let next_poll = clock::now() + POLL_INTERVAL;
        while clock::now() < next_poll {
            let first = match requests.recv_timeout(next_poll.since(clock::now())) {
                Ok(request) => request,
                Err(error) => return error == RecvTimeoutError::Timeout,
            };
            let others: Vec<_> = requests.try_iter().take(WAITING_MAX).collect();
            // The poll reports unusable files once, instead of for each connection.
            drop(self.reload());
            drop((first, others));
        }
        true
    }

    /// Records the result of a poll, and returns the problems to log.
    fn take_due(&self, refusal: Option<String>) -> Vec<Warning> {
        let (mut guard, now, mut due) = (self.served(), dates::now(), Vec::new());
        let served = &mut *guard;
        if served.refusal != refusal {
            due.extend(refusal.as_deref().map(refused));
            served.refusal = refusal;
        }
        // The chain may hold an issuer's successor, which has become valid since.
        if served.path.iter().skip(1).any(|it| it.stage(now) != Stage::Fresh) {
            served.path = path(&served.certified.cert);
        }
        for (depth, it) in served.path.iter().enumerate() {
            if served.reminders.entry(it.fingerprint).or_default().take_due(it.stage(now), now) {
                due.extend(self.problem("this member", depth, it, now));
            }
        }
        due
    }

    /// Switches to the certificate in the files, or says why not.
    fn reload(&self) -> Result<(), String> {
        let explain = |error: Error| match error {
            Error::Key(..) | Error::ExposedKey(..) => format!("--http-key {error}"),
            _ => format!("--http-cert {error}"),
        };
        let (chain, key) = read_both(&self.cert, &self.key).map_err(explain)?;
        let mut served = self.served();
        if served.certified.cert == chain && served.key == key {
            return Ok(());
        }
        let next = Served::new(chain, key, &self.key).map_err(explain)?;
        if let (Some(why), None) = (next.wrong_dates(), served.wrong_dates()) {
            return Err(format!("--http-cert {} {why}", self.cert.display()));
        }
        *served = next;
        Ok(())
    }

    /// Words the problem of the certificate at this `depth` of the path, if it has one.
    fn problem(&self, member: &str, depth: usize, it: &Summary, now: u64) -> Option<Warning> {
        let (stage, subject, file) = (it.stage(now), &it.subject, self.cert.display());
        let (kind, effect) = match stage {
            Stage::Fresh => return None,
            Stage::Expiring => ("certificate_expiring", ""),
            _ if depth > 0 => ("certificate_expired", ", so clients that need it can't connect"),
            Stage::Expired | Stage::NotYetValid => ("certificate_expired", ", so clients refuse it"),
        };
        let which = match depth {
            0 => format!("The HTTPS certificate {subject:?} of {member}"),
            _ => format!("The CA {subject:?} in the HTTPS chain of {member}"),
        };
        let next = match (stage, depth) {
            (Stage::NotYetValid, _) => format!("check that host's clock, and the dates in {file}"),
            (_, 0) => format!("renew {file} (--http-cert) and its key; the member reads them by itself"),
            _ => format!("renew that CA in {file} (--http-cert), or remove it there if no client needs it"),
        };
        Some(warning(kind, &format!("{which} {}{effect}.", when(it, stage)), &next))
    }

    fn served(&self) -> MutexGuard<'_, Served> {
        self.served.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Identity").field("cert", &self.cert).field("key", &self.key).finish_non_exhaustive()
    }
}

impl Served {
    fn new(
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
        key_file: &Path,
    ) -> Result<Self, Error> {
        let certified = CertifiedKey::from_der(chain, key.clone_key(), &gms_x509::provider())
            .map_err(|error| Error::Key(key_file.to_owned(), io::Error::other(error)))?;
        let path = path(&certified.cert);
        Ok(Self { certified: Arc::new(certified), key, path, reminders: BTreeMap::new(), refusal: None })
    }

    /// Says why every client would refuse it now. Issuers don't count, since a client may know another path.
    fn wrong_dates(&self) -> Option<String> {
        let leaf = self.path.first()?;
        let stage = leaf.stage(dates::now());
        matches!(stage, Stage::NotYetValid | Stage::Expired).then(|| when(leaf, stage))
    }
}

/// Returns the first certificate of a chain, followed by its issuers.
fn path(chain: &[CertificateDer<'_>]) -> Vec<Summary> {
    match gms_x509::Path::within(chain, dates::now()) {
        Some(it) => std::iter::once(it.leaf).chain(it.intermediates).chain([it.authority]).collect(),
        None => chain.first().and_then(|it| Summary::read(it).ok()).into_iter().collect(),
    }
}

fn when(it: &Summary, stage: Stage) -> String {
    match stage {
        Stage::NotYetValid => format!("is not valid before {}", dates::stamp(it.not_before)),
        Stage::Fresh | Stage::Expiring => format!("expires at {}", dates::stamp(it.not_after)),
        Stage::Expired => format!("expired at {}", dates::stamp(it.not_after)),
    }
}

fn refused(why: &str) -> Warning {
    let what = format!("The last reload was refused: {why}; the HTTPS certificate in use stays.");
    warning(
        "reload_refused",
        &what,
        "fix the file before the next restart; the member reads it again by itself",
    )
}

fn read_both(
    cert: &Path,
    key: &Path,
) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), Error> {
    let chain = read(cert).map_err(|error| Error::Certificate(cert.to_owned(), error))?;
    let private = read(key).map_err(|error| Error::Key(key.to_owned(), error))?.remove(0);
    gms_text::permissions::check_secret(key).map_err(|why| Error::ExposedKey(key.to_owned(), why))?;
    Ok((chain, private))
}

/// Returns at least one item of a PEM file.
fn read<T: PemObject>(file: &Path) -> io::Result<Vec<T>> {
    let text = gms_text::pem(&gms_text::bytes_from(gms_text::open_plain(file)?, gms_text::limits::TEXT)?);
    // The parser's own message quotes the line, which may be a key.
    let damaged = |_| io::Error::new(io::ErrorKind::InvalidData, "a PEM section is damaged");
    let items: Vec<T> = T::pem_slice_iter(text.as_bytes()).collect::<Result<_, _>>().map_err(damaged)?;
    if items.is_empty() { Err(io::Error::other(pem::Error::NoItemsFound)) } else { Ok(items) }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Writes a new certificate and key, and returns the certificate.
    fn renew(cert: &Path, key: &Path) -> CertificateDer<'static> {
        let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        fs::write(cert, made.cert.pem()).unwrap();
        fs::write(key, made.signing_key.serialize_pem()).unwrap();
        fs::set_permissions(key, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
        made.cert.der().clone()
    }

    #[tokio::test]
    async fn a_connection_waits_for_the_files_but_never_reads_them() {
        let dir = tempfile::tempdir().unwrap();
        let (cert, key) = (dir.path().join("m.pem"), dir.path().join("m.key"));
        let old = renew(&cert, &key);
        let identity = Identity::new(&cert, &key).unwrap();
        let (requests, received) = mpsc::sync_channel(WAITING_MAX);
        let followed = Followed { identity: identity.clone(), requests };
        let new = renew(&cert, &key);
        // Nobody takes the request, as if the thread hung on a disk.
        followed.acceptor().await;
        assert_eq!(identity.served().certified.cert, [old]);

        drop(followed);
        while identity.serve_until_next_poll(&received) {}
        assert_eq!(identity.served().certified.cert, [new]);
    }
}
