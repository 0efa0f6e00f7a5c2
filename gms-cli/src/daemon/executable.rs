//! Finds out why a program can't start. The kernel says "no such file" also of a script whose interpreter is missing.

use std::fs::File;
use std::io::{ErrorKind, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use crate::shell;

/// Commands that need no file.
const BUILTINS: &str = ". alias builtin case cd command declare echo eval exec exit export false for function getopts \
                        hash if kill let mapfile printf pushd pwd read readonly set shift shopt source test time trap \
                        true type typeset ulimit umask unset until wait while";
/// How much of a script's first line the kernel reads.
const HEAD_BYTES: u64 = 256;

/// Returns a sentence that begins with the program's name, if it can't start.
pub(crate) fn check(program: &Path) -> Result<(), String> {
    let mistake = match find(program) {
        Some(file) => script_mistake(&file),
        None => Some("name an executable file".into()),
    };
    mistake.map_or(Ok(()), |mistake| Err(format!("{} can't be run: {mistake}", program.display())))
}

/// Returns a sentence that begins with the program's name, if every user may write it.
pub(crate) fn check_writers(program: &Path) -> Result<(), String> {
    let Some(file) = find(program) else { return Ok(()) };
    let Ok(about) = file.metadata() else { return Ok(()) };
    let checked = gms_text::permissions::check_named(&file, &about);
    checked.map_err(|why| format!("{} can't be run: {why}", program.display()))
}

/// Why the first program of a shell command can't start.
#[derive(Debug, thiserror::Error)]
pub(super) enum ScriptFault {
    /// It has a full path. This is the sentence of [`check`].
    #[error("{0}")]
    CannotRun(String),
    /// It is a bare word.
    #[error("{program} is no program in {path}: set PATH above the line")]
    NotInPath { program: String, path: String },
}

/// Like [`check`], for the first program of a shell command, as far as its text tells. `path` is the command's `PATH`.
pub(super) fn check_script(script: &str, path: Option<&str>) -> Result<(), ScriptFault> {
    let masked = shell::masked(script);
    let Some(program) = shell::commands(&masked).next().map(|words| words[0]) else { return Ok(()) };
    if !program.chars().all(|c| c.is_alphanumeric() || "-_./".contains(c))
        || shell::is_among(BUILTINS, program)
    {
        return Ok(());
    }
    // The job's user may be allowed to look where this process is not, as on NFS.
    let is_hidden =
        |file: &Path| file.metadata().is_err_and(|error| error.kind() == ErrorKind::PermissionDenied);
    if program.contains('/') {
        return if program.starts_with('/') && !is_hidden(program.as_ref()) {
            check(program.as_ref()).map_err(ScriptFault::CannotRun)
        } else {
            Ok(())
        };
    }
    // The command may set its own PATH, or define a function.
    if masked.contains("PATH=") || masked.contains("()") {
        return Ok(());
    }
    let Some(path) = path else { return Ok(()) };
    let mut files = std::env::split_paths(path).map(|folder| folder.join(program));
    if files.any(|file| file.is_relative() || file.is_file() || is_hidden(&file)) {
        return Ok(());
    }
    Err(ScriptFault::NotInPath { program: program.into(), path: path.into() })
}

/// The executable file, where the system looks for it.
pub(super) fn find(program: &Path) -> Option<PathBuf> {
    let is_executable =
        |file: &PathBuf| file.metadata().is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0);
    if program.components().count() > 1 {
        return Some(program.to_owned()).filter(is_executable);
    }
    // Without the variable the system has a list of its own.
    let dirs = std::env::var_os("PATH").unwrap_or_else(|| "/usr/local/bin:/bin:/usr/bin".into());
    std::env::split_paths(&dirs).map(|dir| dir.join(program)).find(is_executable)
}

/// Returns a sentence if a script's interpreter is not executable, or if `env` would not find it.
///
/// This is only a warning, because the script may run with another `PATH`.
pub(super) fn interpreter_doubt(program: &Path) -> Option<String> {
    let line = shebang(&find(program)?)?;
    let mut words = line.split_whitespace();
    let mut interpreter = words.next()?;
    if interpreter.ends_with("/env") {
        // Other options and variables can change where `env` looks.
        interpreter = words
            .find(|word| *word != "-S")
            .filter(|it| !it.starts_with('-') && !it.contains(['=', '$', '"', '\'']))?;
    }
    find(interpreter.as_ref())
        .is_none()
        .then(|| format!("{} can't be run: install its interpreter {interpreter:?}", program.display()))
}

/// A script's first line, without the `#!`.
fn shebang(file: &Path) -> Option<String> {
    let mut head = Vec::new();
    File::open(file).ok()?.take(HEAD_BYTES).read_to_end(&mut head).ok()?;
    str::from_utf8(head.strip_prefix(b"#!")?.split(|byte| *byte == b'\n').next()?).ok().map(String::from)
}

pub(super) fn script_mistake(file: &Path) -> Option<String> {
    let line = shebang(file)?;
    let interpreter = line.split([' ', '\t']).find(|word| !word.is_empty())?;
    // `perl -w` and `env -S` ignore a carriage return after their options.
    let is_strict =
        ["\r", "sh", "/env"].iter().any(|end| interpreter.ends_with(end)) && !line.contains(" -S");
    if line.ends_with('\r') && is_strict {
        return Some("it has Windows line ends (CRLF), so convert it with dos2unix".into());
    }
    (!Path::new(interpreter).exists()).then(|| format!("install its interpreter {interpreter:?}"))
}
