//! Says where the unit tests are, which `cargo test -p gms-core` leaves out. `gms-tests/Cargo.toml` has the reason.

#[expect(clippy::print_stderr, reason = "test runners parse stdout")]
fn main() {
    eprintln!("note: the unit tests of gms-core run separately: cargo test --workspace --test gms_core");
}
