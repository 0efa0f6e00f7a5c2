//! The sentence below a table that says which systems ran without encryption.
//!
//! Encryption costs CPU time and bytes, so a reader must know who paid for it.

/// Describes `systems`: the name of each, and whether it encrypted its traffic.
pub(super) fn note(systems: impl IntoIterator<Item = (String, bool)>) -> String {
    let (encrypted, plain): (Vec<_>, Vec<_>) = systems.into_iter().partition(|(_, encrypts)| *encrypts);
    let names = Vec::from_iter(plain.into_iter().map(|(name, _)| name));
    let list = match names.split_last() {
        None => return "All traffic was encrypted.\n".into(),
        Some((only, [])) => only.clone(),
        Some((last, others)) => format!("{} and {last}", others.join(", ")),
    };
    let others = if encrypted.is_empty() { "" } else { " The others encrypted their traffic." };
    format!("Without encryption: {list}.{others}\n")
}
