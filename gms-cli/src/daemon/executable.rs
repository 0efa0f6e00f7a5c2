//! Finds out why a program can't start. The kernel says "no such file" also of a script whose interpreter is missing.

use std::fs::File;
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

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

pub(super) fn script_mistake(file: &Path) -> Option<String> {
    let mut head = Vec::new();
    File::open(file).ok()?.take(HEAD_BYTES).read_to_end(&mut head).ok()?;
    let line = str::from_utf8(head.strip_prefix(b"#!")?.split(|byte| *byte == b'\n').next()?).ok()?;
    let interpreter = line.split([' ', '\t']).find(|word| !word.is_empty())?;
    // `perl -w` and `env -S` ignore a carriage return after their options.
    let is_strict =
        ["\r", "sh", "/env"].iter().any(|end| interpreter.ends_with(end)) && !line.contains(" -S");
    if line.ends_with('\r') && is_strict {
        return Some("it has Windows line ends (CRLF), so convert it with dos2unix".into());
    }
    (!Path::new(interpreter).exists()).then(|| format!("install its interpreter {interpreter:?}"))
}
