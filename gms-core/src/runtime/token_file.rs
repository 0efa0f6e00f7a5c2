//! The largest token, kept on disk for machines whose clocks may all be set back while every process is down.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::mpsc;

use crate::token::Token;

/// The file and the thread that writes it, so that the loop never waits for a disk.
#[derive(Debug)]
pub(super) struct TokenFile {
    newest: Token,
    writer: mpsc::Sender<Token>,
}

impl TokenFile {
    /// Reads the file and prepares to write it. One that does not exist yet holds no token.
    ///
    /// # Errors
    ///
    /// It can't be read or written, or holds something else than a token.
    pub(super) fn open(path: PathBuf) -> io::Result<Self> {
        let newest = read(&path)?;
        write(&path, newest)?;
        let (writer, tokens) = mpsc::channel();
        let thread = std::thread::Builder::new().name("gms-token-file".into());
        thread.spawn(move || keep(&path, &tokens))?;
        Ok(Self { newest, writer })
    }

    /// The largest token seen.
    pub(super) const fn newest(&self) -> Token {
        self.newest
    }

    /// Notes a token; it is on disk soon. What the newest views add may be lost with the process: a founder leaves a gap for that.
    //= docs/protocol.md#st-10
    pub(super) fn store(&mut self, token: Token) {
        if token > self.newest {
            self.newest = token;
            // The thread ends only when this value does.
            let _ = self.writer.send(token);
        }
    }
}

fn keep(path: &Path, tokens: &mpsc::Receiver<Token>) {
    while let Ok(token) = tokens.recv() {
        let newest = tokens.try_iter().last().unwrap_or(token);
        if let Err(error) = write(path, newest) {
            tracing::error!(target: "gms::token_not_kept", file = %path.display(), %error);
        }
    }
}

fn read(path: &Path) -> io::Result<Token> {
    let text = match fs::read_to_string(path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Token::NONE),
        Err(error) => return Err(error),
    };
    let invalid = || io::Error::new(io::ErrorKind::InvalidData, "it holds something else than a token");
    text.trim().parse().ok().map(Token).filter(|token| *token <= Token::MAX).ok_or_else(invalid)
}

/// Replaces the file as a whole: after a crash it holds the old token or the new one.
fn write(path: &Path, token: Token) -> io::Result<()> {
    let mut beside = path.as_os_str().to_owned();
    beside.push(".new");
    let mut file = File::create(&beside)?;
    writeln!(file, "{token}")?;
    file.sync_all()?;
    fs::rename(&beside, path)?;
    sync_folder_of(path)
}

/// Until the folder is on disk, a power cut can undo a rename.
fn sync_folder_of(file: &Path) -> io::Result<()> {
    use io::ErrorKind::{InvalidInput, PermissionDenied, Unsupported};
    match File::open(file.with_file_name(".")).and_then(|folder| folder.sync_all()) {
        // Some file systems can't sync a folder, and a folder may be writable without being readable.
        Err(error) if matches!(error.kind(), InvalidInput | Unsupported | PermissionDenied) => Ok(()),
        result => result,
    }
}

#[cfg(test)]
mod tests;
