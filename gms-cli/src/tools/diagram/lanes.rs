//! Which members get a lane.

/// Most lanes that a diagram shows; of more members, those that matter least are left out.
const LANES_MAX: usize = 12;

/// The members that a diagram shows, in view order: those that it is about, their neighbors in the ring, the two
/// oldest, and others while there is room.
pub(crate) fn lanes(members: &[String], about: &[String]) -> Vec<String> {
    let count = members.len();
    let is_meant = |n: usize| about.contains(&members[n % count]);
    let rank = |n: usize| match n {
        n if is_meant(n) => 0,
        0 | 1 => 1,
        n if is_meant(n + 1) || is_meant(n + count - 1) => 1,
        n => n,
    };
    let mut places: Vec<usize> = (0..count).collect();
    places.sort_by_key(|n| rank(*n));
    places.truncate(LANES_MAX.max(about.len() + 2));
    places.sort_unstable();
    places.into_iter().map(|n| members[n].clone()).collect()
}
