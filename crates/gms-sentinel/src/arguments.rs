//! Overwrites the arguments that the process list shows. It is in this crate because that needs `unsafe`.
//!
//! Writing to `/proc/self/mem` would be safe code, but gVisor lacks that file, and some kernels forbid it.

use std::ffi::c_char;
use std::io;
use std::sync::OnceLock;

unsafe extern "C" {
    /// `argv[0]`, in glibc and in musl.
    static program_invocation_name: *mut c_char;
}

/// Replaces the arguments of this process by `title`, which is cut or padded to their length.
///
/// Call it before a second thread starts. From then on, `std::env::args` returns parts of the title.
///
/// # Errors
///
/// A loader has moved the arguments, so that they don't lie in a row.
pub fn replace_arguments(title: &[u8]) -> io::Result<()> {
    // Only the first call still finds the original arguments.
    static LENGTH: OnceLock<Option<usize>> = OnceLock::new();
    // SAFETY: the C library sets it before `main`, and nothing here changes it.
    let start = unsafe { program_invocation_name }.cast::<u8>();
    let length = LENGTH.get_or_init(|| {
        let words = std::env::args_os().map(|word| word.into_encoded_bytes());
        let row: Vec<u8> = words.flat_map(|word| word.into_iter().chain([0])).collect();
        // SAFETY: the arguments lie on the first stack, below the environment and the program's path. Each byte
        // is read only if all before it were those of arguments.
        let is_in_place = |(at, byte): (usize, &u8)| unsafe { start.wrapping_add(at).read() } == *byte;
        (!start.is_null() && row.iter().enumerate().all(is_in_place)).then_some(row.len())
    });
    let length = length.ok_or_else(|| io::Error::other("the arguments don't lie in a row"))?;
    let mut bytes = title.to_vec();
    // The last byte stays 0. Otherwise the kernel would go on reading in the environment.
    bytes.resize(length.saturating_sub(1), 0);
    // SAFETY: this memory holds the arguments, which a program may write. No reference points to it, no other
    // thread runs, and each argument still ends at a 0.
    unsafe { start.copy_from_nonoverlapping(bytes.as_ptr(), bytes.len()) };
    Ok(())
}
