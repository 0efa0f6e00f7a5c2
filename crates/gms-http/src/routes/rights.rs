//! Who may use which route. A route that is not listed is for operators.

use gms_api::routes::{self as r, Spec};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Right {
    /// Any client that reaches the listener.
    Open,
    /// The user that the job belongs to. The handler checks that.
    Claimant,
    /// Operators alone. The history names who has used it.
    Operator,
}

const OPEN: &[Spec] = &[
    r::READY.spec,
    r::HEALTHY.spec,
    r::METRICS.spec,
    r::TARGETS.spec,
    r::DASHBOARD.spec,
    r::OPENAPI.spec,
    r::STATUS.spec,
    r::OUTAGE.spec,
    r::INBOUND.spec,
    r::VIEW.spec,
    r::MEMBERS.spec,
    r::SERVING.spec,
    r::MEMBER.spec,
    r::EXPLAIN.spec,
    r::HISTORY.spec,
    r::EVENTS.spec,
    r::SEEDS.spec,
    r::ROLES.spec,
    r::ROLE.spec,
    r::EXPLAIN_ROLE.spec,
    r::RUNS.spec,
    r::TIMELINE.spec,
    r::ACTIVE.spec,
    r::KEYS.spec,
    r::CERTIFICATES.spec,
    r::CONFIG.spec,
    r::OPEN_PROOF.spec,
    // These need the unguessable id of a client's claim on a job, or of its session, and act only on that.
    r::CLAIM.spec,
    r::RENEW.spec,
    r::RENEW_ALL.spec,
    r::WAKE.spec,
    r::PROPOSE.spec,
    r::PUBLISH.spec,
    r::DEFINE.spec,
    r::RELEASE.spec,
    r::CLOSE_CLAIM.spec,
    // This needs the secret of a turn (one period of owning a job), and acts only on that turn.
    r::RELEASE_BY_SECRET.spec,
];
const CLAIMANT: &[Spec] = &[r::OPEN_CLAIM.spec, r::REPORT.spec, r::KEEP_RUN.spec, r::RUN_OUTPUT.spec];

impl Right {
    pub(super) fn of(spec: Spec) -> Self {
        let is_among = |all: &[Spec]| all.iter().any(|it| (it.method, it.path) == (spec.method, spec.path));
        if is_among(OPEN) {
            Self::Open
        } else if is_among(CLAIMANT) {
            Self::Claimant
        } else {
            Self::Operator
        }
    }
}
