//! What a member knows of its peers and its disk, beyond its [`Status`](crate::event::Status).

use super::Clues;
use super::addresses::AdvertiseHint;

/// What a member knows of its peers, beyond the released fields of [`Status`](crate::event::Status).
/// Each list has names.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct PeerReport {
    /// The members that its followers still list, although the view lacks them.
    pub held: Vec<String>,
    /// Whether some of those fell silent together with half of the list.
    pub may_be_cut_off: bool,
    /// The members whose packets keep getting lost, even if the last few have arrived.
    pub lossy: Vec<String>,
    /// The voters that have left as planned, although no majority remained to remove them.
    pub departed: Vec<String>,
    /// What its messages show while it is in no cluster.
    pub clues: Clues,
    /// The advertised address that seems to keep it from them.
    pub advertise_hint: Option<AdvertiseHint>,
    /// What has become of its default directory.
    pub default_dir: DefaultDirReport,
}

/// What status says about the directory in which a member keeps its state unasked.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct DefaultDirReport {
    /// Its path, if the member has found schedules there.
    pub resumed_from: Option<String>,
    /// Why the member can't use it.
    pub fault: Option<String>,
}
