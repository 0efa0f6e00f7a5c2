//! The faults that every system can be given.

/// What happens to the holder of the job.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Case {
    /// SIGKILL of the process that holds the lock
    Kill,
    /// SIGTERM, after which the holder gives the lock up
    Handover,
    /// SIGSTOP of the holder, its program and the leading server
    Freeze,
    /// The holder's host loses its network; the leading server is on another one
    HostLoss,
}

impl Case {
    pub(super) const fn title(self) -> &'static str {
        match self {
            Self::Kill => "holder killed",
            Self::Handover => "planned handover",
            Self::Freeze => "holder and leader frozen",
            Self::HostLoss => "holder's host lost",
        }
    }
}
