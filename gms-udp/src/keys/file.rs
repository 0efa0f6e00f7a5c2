//! Reads the file of cluster keys, which has one key per line and comments after `#`. Errors never
//! quote a key.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use gms_text::{limits, permissions};
use thiserror::Error;
use zeroize::Zeroizing;

use super::{INSECURE, Key, KeyRing, PREFIX};

/// Maximum number of keys. A rotation needs only two.
const KEYS_MAX: usize = 16;

/// A key file that can't be used.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[error("key file {}: {fault}", file.display())]
pub struct KeyError {
    /// The key file's path.
    pub file: PathBuf,
    /// Why the key file can't be used.
    pub fault: KeyFault,
}

/// What is wrong with a key file.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[non_exhaustive]
pub enum KeyFault {
    /// The file can't be read. The text is the operating system's error.
    #[error("can't be read ({0}): name a readable file, such as `gms keygen` makes")]
    Unreadable(String),
    /// The key itself was passed instead of a path.
    #[error("this is the key itself: save it in a file that only you can read, and pass the file's name")]
    IsKey,
    /// The path is not a regular file, but a directory or pipe, for example.
    #[error("not a plain file: name one that `gms keygen` made")]
    NotPlain,
    /// The file is too large to be a key file.
    #[error("larger than 64 KiB: name a file with one key a line")]
    TooLarge,
    /// A line is neither a key nor a comment. The line itself is not shown: it may be a damaged
    /// key.
    #[error("line {0} is no key: write one that `gms keygen` printed, or begin a comment with #")]
    Line(usize),
    /// The file has no line with a key.
    #[error("no key in it: make one with `gms keygen`")]
    Empty,
    /// More keys than a rotation needs.
    #[error("more than 16 keys: remove those that no member uses any more")]
    TooMany,
    /// This line has the same key or fingerprint as an earlier one.
    #[error("line {0} has the fingerprint of a line above: remove one of them")]
    Twice(usize),
    /// Every user of this host may read the file. The text names its owner, and the step.
    #[error("{0}")]
    Exposed(String),
}

impl KeyRing {
    /// Reads a key file. Each line holds a key from `gms keygen`, the word `insecure`, or a comment
    /// after `#`.
    ///
    /// It refuses a file that every user may read, unless the file is on a read-only mount.
    ///
    /// # Errors
    ///
    /// [`KeyError`]
    pub fn read(file: impl AsRef<Path>) -> Result<Self, KeyError> {
        let file = file.as_ref();
        if is_key(&file.to_string_lossy()) {
            // Hide the key, because the error may end up in a log.
            return Err(KeyError { file: format!("{PREFIX}…").into(), fault: KeyFault::IsKey });
        }
        let refused = |fault| KeyError { file: file.to_owned(), fault };
        let ring = read(file).and_then(|text| parse(&text)).map_err(refused)?;
        permissions::check_secret(file).map_err(KeyFault::Exposed).map_err(refused)?;
        Ok(ring)
    }
}

/// Returns whether `text` is a key, with or without its prefix.
fn is_key(text: &str) -> bool {
    text.contains(PREFIX) || format!("{PREFIX}{text}").parse::<Key>().is_ok()
}

fn read(path: &Path) -> Result<Zeroizing<String>, KeyFault> {
    match gms_text::open_plain(path).and_then(|file| gms_text::bytes_from(file, limits::KEYS)) {
        Ok(bytes) => Ok(Zeroizing::new(gms_text::decode(&Zeroizing::new(bytes)))),
        Err(error) => Err(match error.kind() {
            ErrorKind::InvalidInput | ErrorKind::IsADirectory => KeyFault::NotPlain,
            ErrorKind::FileTooLarge => KeyFault::TooLarge,
            _ => KeyFault::Unreadable(error.to_string()),
        }),
    }
}

fn parse(text: &str) -> Result<KeyRing, KeyFault> {
    let mut ring = KeyRing { entries: Vec::new() };
    for (at, line) in text.lines().enumerate() {
        let entry = match line.split('#').next().unwrap_or_default().trim() {
            "" => continue,
            INSECURE => None,
            line => Some(line.parse::<Key>().map_err(|_| KeyFault::Line(at + 1))?),
        };
        let is_there = match &entry {
            None => ring.accepts_insecure(),
            Some(key) => ring.find(key.fingerprint).is_some(),
        };
        if is_there {
            return Err(KeyFault::Twice(at + 1));
        }
        ring.entries.push(entry);
    }
    match ring.entries.iter().flatten().count() {
        0 => Err(KeyFault::Empty),
        keys if keys > KEYS_MAX => Err(KeyFault::TooMany),
        _ => Ok(ring),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = "gms-key-1:AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=";
    const TWO: &str = "gms-key-1:AgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgI=";

    #[test]
    fn the_first_line_encrypts_and_all_decrypt() {
        let text = format!("# new\n{TWO}  # since May\n\n  {ONE}\ninsecure\n");
        let ring = parse(&text).unwrap();
        let [one, two] = [ONE, TWO].map(|key| key.parse::<Key>().unwrap().fingerprint());
        assert_eq!(ring.first().unwrap().fingerprint(), two);
        assert!(ring.find(one).is_some() && ring.accepts_insecure());
        let said: Vec<_> = ring.protections().iter().map(ToString::to_string).collect();
        assert_eq!(said, [two.to_string(), one.to_string(), "insecure".into()]);
        assert!(parse(&format!("insecure\n{ONE}")).unwrap().first().is_none());
    }

    #[test]
    fn unusable_files_are_refused_with_the_line() {
        assert_eq!(parse("").unwrap_err(), KeyFault::Empty);
        assert_eq!(parse("insecure").unwrap_err(), KeyFault::Empty);
        assert_eq!(parse(&format!("{ONE}\nrubbish")).unwrap_err(), KeyFault::Line(2));
        assert_eq!(parse(&format!("{ONE}\n#\n{ONE}")).unwrap_err(), KeyFault::Twice(3));
        assert_eq!(parse(&format!("insecure\n{ONE}\ninsecure")).unwrap_err(), KeyFault::Twice(3));
        assert_eq!(read(&std::env::temp_dir()).unwrap_err(), KeyFault::NotPlain);
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(limits::KEYS + 1).unwrap();
        assert_eq!(read(file.path()).unwrap_err(), KeyFault::TooLarge);
    }

    #[test]
    fn a_key_in_place_of_its_file_is_not_shown() {
        for text in [ONE, &ONE[PREFIX.len()..], &format!("/etc/{ONE}")] {
            let error = KeyRing::read(text).unwrap_err();
            assert!(error.fault == KeyFault::IsKey && !error.to_string().contains("AQEB"), "{error}");
        }
    }

    #[test]
    fn a_key_that_all_may_read_is_refused() {
        use std::os::unix::fs::PermissionsExt as _;
        // Everybody may enter this folder, unlike some that TMPDIR names.
        let file = tempfile::NamedTempFile::new_in("/tmp").unwrap();
        std::fs::write(&file, ONE).unwrap();
        for (mode, is_refused) in [(0o600, false), (0o640, false), (0o604, true), (0o602, true)] {
            std::fs::set_permissions(&file, std::fs::Permissions::from_mode(mode)).unwrap();
            let fault = KeyRing::read(&file).err().map(|error| error.fault);
            assert_eq!(matches!(fault, Some(KeyFault::Exposed(_))), is_refused, "{mode:o}");
        }
    }
}
