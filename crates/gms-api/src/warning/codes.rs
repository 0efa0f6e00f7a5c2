//! The one table of all problems and notes. Scripts and alerts match their codes, so none may change.
//!
//! A *problem* needs an operator, and a *note* changes no grade. Each needs a row in
//! `docs/reference/problems.md`, and each problem a test that follows its advice.

/// Who learns of a problem or a note.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    /// Every member derives it, from the view or from the others' reports.
    Cluster,
    /// One member may be the only one to find it, and tells the others in its report.
    Reported,
    /// Only the member that finds it shows it.
    Own,
}

macro_rules! codes {
    (
        problems { $($problem:ident = $problem_word:literal, $problem_scope:ident;)* }
        notes { $($note:ident = $note_word:literal, $note_scope:ident;)* }
    ) => {
        /// The kind of a problem or a note.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        pub(crate) enum Code {
            $($problem,)*
            $($note,)*
            /// A code of another release. Only `Warning::kind` tells those apart.
            Unknown,
        }

        /// The codes of all problems.
        pub const PROBLEM_CODES: &[&str] = &[$($problem_word),*];
        /// The codes that are only ever notes.
        pub const NOTE_CODES: &[&str] = &[$($note_word),*];

        impl Code {
            pub(super) fn read(word: &str) -> Self {
                match word {
                    $($problem_word => Self::$problem,)*
                    $($note_word => Self::$note,)*
                    _ => Self::Unknown,
                }
            }

            pub(super) const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$problem => $problem_word,)*
                    $(Self::$note => $note_word,)*
                    Self::Unknown => "unknown",
                }
            }

            const fn scope(self) -> Scope {
                match self {
                    $(Self::$problem => Scope::$problem_scope,)*
                    $(Self::$note => Scope::$note_scope,)*
                    Self::Unknown => Scope::Reported,
                }
            }
        }
    };
}

codes! {
    problems {
        AlarmFailing = "alarm_failing", Reported;
        AuthorityExpiring = "authority_expiring", Reported;
        CandidateFailing = "candidate_failing", Cluster;
        CandidateUnhealthy = "candidate_unhealthy", Cluster;
        CertificateExpired = "certificate_expired", Reported;
        CertificateExpiring = "certificate_expiring", Reported;
        ClusterFull = "cluster_full", Cluster;
        ClusterStarting = "cluster_starting", Own;
        ConversionUnfinished = "conversion_unfinished", Cluster;
        CrontabDiffers = "crontab_differs", Cluster;
        CrontabRefused = "crontab_refused", Cluster;
        DistantJoin = "distant_join", Reported;
        Excluded = "excluded", Own;
        FewVoters = "few_voters", Reported;
        JobClash = "job_clash", Cluster;
        JobDropped = "job_dropped", Cluster;
        JobFailing = "job_failing", Cluster;
        JobOwnerless = "job_ownerless", Cluster;
        JobStarting = "job_starting", Cluster;
        JobSuspended = "job_suspended", Cluster;
        KeysDiffer = "keys_differ", Cluster;
        Leaving = "leaving", Own;
        LinkBroken = "link_broken", Cluster;
        MemberFlapping = "member_flapping", Reported;
        MemberHeld = "member_held", Reported;
        MemberMissing = "member_missing", Reported;
        MemberSilent = "member_silent", Own;
        MemberSuspected = "member_suspected", Own;
        MemberUnreachable = "member_unreachable", Cluster;
        MemberUnsupported = "member_unsupported", Cluster;
        MemoNotStored = "memo_not_stored", Reported;
        ModesDiffer = "modes_differ", Reported;
        NameMoved = "name_moved", Reported;
        NeedsBootstrap = "needs_bootstrap", Own;
        NoMajority = "no_majority", Own;
        NotInDns = "not_in_dns", Reported;
        NotJoined = "not_joined", Own;
        OneChannel = "one_channel", Reported;
        OtherSchedule = "other_schedule", Cluster;
        OtherSeeds = "other_seeds", Reported;
        OutdatedSeeds = "outdated_seeds", Cluster;
        PacketLoss = "packet_loss", Reported;
        ProgramMissing = "program_missing", Cluster;
        ReloadRefused = "reload_refused", Reported;
        RenewalRefused = "renewal_refused", Reported;
        RunOverdue = "run_overdue", Cluster;
        RunsMissed = "runs_missed", Cluster;
        ScheduleAhead = "schedule_ahead", Cluster;
        ScheduleGap = "schedule_gap", Cluster;
        ScheduleInFuture = "schedule_in_future", Cluster;
        SchedulesNotStored = "schedules_not_stored", Cluster;
        SchedulesWait = "schedules_wait", Cluster;
        SecondCluster = "second_cluster", Reported;
        SeedMisfit = "seed_misfit", Reported;
        SeedMissing = "seed_missing", Reported;
        SeedsLag = "seeds_lag", Cluster;
        SeedsNotStored = "seeds_not_stored", Reported;
        ServiceDown = "service_down", Cluster;
        ServiceMissing = "service_missing", Cluster;
        SharedSeat = "shared_seat", Reported;
        SharedSeedName = "shared_seed_name", Reported;
        SimilarRoles = "similar_roles", Cluster;
        StandbyLost = "standby_lost", Cluster;
        StuckHandover = "stuck_handover", Cluster;
        TimingNotStored = "timing_not_stored", Reported;
        TooFewVoters = "too_few_voters", Cluster;
        TrustDiffers = "trust_differs", Cluster;
        TurnsLapsing = "turns_lapsing", Cluster;
        UnusedSeeds = "unused_seeds", Reported;
        WrongClock = "wrong_clock", Cluster;
    }
    notes {
        AuthoritiesDiffer = "authorities_differ", Cluster;
        Draining = "draining", Cluster;
        FixedSeeds = "fixed_seeds", Cluster;
        HandoverWaits = "handover_waits", Cluster;
        HookExited = "hook_exited", Own;
        IssuersDiffer = "issuers_differ", Cluster;
        JoinLeadsNowhere = "join_leads_nowhere", Own;
        JoinOnLoopback = "join_on_loopback", Own;
        JoinSilent = "join_silent", Reported;
        JoinUnresolved = "join_unresolved", Own;
        JoinerKeptOut = "joiner_kept_out", Reported;
        ListWouldPause = "list_would_pause", Cluster;
        MemberDamped = "member_damped", Cluster;
        NotChecked = "not_checked", Cluster;
        OneSeed = "one_seed", Cluster;
        OtherTiming = "other_timing", Own;
        PortNotWatched = "port_not_watched", Own;
        PriorityLowered = "priority_lowered", Reported;
        RestartNeeded = "restart_needed", Own;
        Reunited = "reunited", Own;
        SchedulesInMemory = "schedules_in_memory", Cluster;
        SchedulesResumed = "schedules_resumed", Own;
        SeedsShareHost = "seeds_share_host", Cluster;
        ServiceDrained = "service_drained", Cluster;
        ServiceFailing = "service_failing", Cluster;
        StateNotKept = "state_not_kept", Cluster;
        TimeoutTight = "timeout_tight", Cluster;
        TwoSeeds = "two_seeds", Cluster;
        VotersChanging = "voters_changing", Cluster;
    }
}

impl Code {
    /// Whether it belongs in a member's report to the others.
    pub(crate) fn is_reported(self) -> bool {
        self.scope() == Scope::Reported
    }
}
