//! Stores the largest fencing token, so that tokens keep growing even if all clocks are set back.
//!
//! Each view raises the token by one. A new cluster starts at the wall clock in microseconds, or
//! 1000 above the largest known token if that is larger. After a restart of all members, only a
//! disk still knows that token.
//!
//! Locks can create views faster than a disk syncs. So after the first few hundred views, the file
//! stores a token well ahead of the current one, and is rewritten when half of that headroom is
//! used.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc;

use gms_text::durable;

use crate::model::token::Token;

/// How many views are stored without headroom. It is less than the 1000 tokens that a new cluster
/// skips.
const EXACT_VIEWS: u64 = 500;
/// How far the stored token runs ahead. Tokens count as microseconds, so this is 0.1 s. A new
/// cluster waits longer than that before it acts, which lets the clock catch up with its tokens.
const HEADROOM: u64 = 100_000;

/// The file and the thread that writes it, so that the loop never waits for a disk.
#[derive(Debug)]
pub(in crate::runtime) struct TokenFile {
    newest: Token,
    /// How many more views are stored exactly.
    exact_views: u64,
    writer: mpsc::Sender<Token>,
}

impl TokenFile {
    /// Reads the file and prepares to write it. One that does not exist yet holds no token.
    ///
    /// # Errors
    ///
    /// Fails if the file can't be read or written, or doesn't hold a token.
    pub(in crate::runtime) fn open(path: PathBuf) -> io::Result<Self> {
        let newest = read(&path)?;
        match write(&path, newest) {
            // Start despite a full disk. The file keeps its token, and later writes retry and log
            // the error.
            Err(error)
                if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) => {}
            written => written?,
        }
        let (writer, tokens) = mpsc::channel();
        let thread = std::thread::Builder::new().name("gms-token-file".into());
        thread.spawn(move || run_writer(&path, &tokens))?;
        Ok(Self { newest, exact_views: EXACT_VIEWS, writer })
    }

    /// Returns an upper bound of all tokens seen.
    pub(in crate::runtime) const fn newest(&self) -> Token {
        self.newest
    }

    /// Queues a write if `token` needs one. A crash may lose the write, and leave the file a little
    /// behind. That is safe, because a new cluster starts at least 1000 above the stored token.
    //= docs/protocol.md#st-10
    pub(in crate::runtime) fn store(&mut self, token: Token) {
        self.exact_views = self.exact_views.saturating_sub(1);
        let headroom = if self.exact_views == 0 { HEADROOM } else { 0 };
        if token.0.saturating_add(headroom / 2) > self.newest.0 {
            self.newest = Token(token.0.saturating_add(headroom));
            // Sending can't fail: the thread runs until this sender is dropped.
            let _ = self.writer.send(self.newest);
        }
    }
}

fn run_writer(path: &Path, tokens: &mpsc::Receiver<Token>) {
    while let Ok(token) = tokens.recv() {
        let newest = tokens.try_iter().last().unwrap_or(token);
        if let Err(error) = write(path, newest) {
            tracing::error!(target: "gms::token_not_kept", file = %path.display(), %error);
        }
    }
}

fn read(path: &Path) -> io::Result<Token> {
    let text = match gms_text::read_plain(path, gms_text::limits::STATE) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Token::NONE),
        Err(error) => return Err(error),
    };
    let invalid = || io::Error::new(io::ErrorKind::InvalidData, "it holds something else than a token");
    text.trim().parse().ok().map(Token).filter(|token| *token <= Token::MAX).ok_or_else(invalid)
}

fn write(path: &Path, token: Token) -> io::Result<()> {
    durable::replace(path, format!("{token}\n"))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn the_largest_token_outlives_the_process() {
        let folder = std::env::temp_dir().join(format!("gms-token-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        let path = folder.join("token");
        let mut file = TokenFile::open(path.clone()).unwrap();
        assert_eq!(file.newest(), Token::NONE);
        file.store(Token(70));
        file.store(Token(60));
        while read(&path).unwrap() != Token(70) {
            std::thread::yield_now();
        }
        assert_eq!(TokenFile::open(path.clone()).unwrap().newest(), Token(70));
        fs::write(&path, "seventy").unwrap();
        assert_eq!(TokenFile::open(path).unwrap_err().kind(), io::ErrorKind::InvalidData);
        fs::remove_dir_all(folder).unwrap();
    }

    #[test]
    fn many_views_cause_few_writes() {
        let (writer, written) = mpsc::channel();
        let mut file = TokenFile { newest: Token::NONE, exact_views: EXACT_VIEWS, writer };
        (1..=60_000).for_each(|token| file.store(Token(token)));
        assert_eq!(written.try_iter().skip(498).collect::<Vec<_>>(), [499, 100_500, 150_501].map(Token));
    }
}
