//! Lets an application change its member's named services, and an operator drain them.
//!
//! The driver makes each change (`driver/services.rs`), so that concurrent ones don't undo each other.

use std::time::Duration;

use tokio::sync::oneshot;

use crate::io::CommandError;
use crate::member::checks::CheckResult;
use crate::member::services::NamedService;
use crate::runtime::alarm;
use crate::runtime::drains::Drains;
use crate::runtime::handle::Gms;
use crate::runtime::request::{Request, ServiceCall};

/// How long a drain waits for the disk. The drain itself does not wait, but only its confirmation.
const STORE_TAKES_MAX: Duration = Duration::from_secs(1);

impl Gms {
    /// Replaces this member's [named services](crate::Builder::service). They appear in a later view.
    ///
    /// A service that stays keeps its drain. If its port stays too, it keeps the health that you have reported.
    ///
    /// # Errors
    ///
    /// Fails if a service is invalid or does not fit, or if this member is leaving or has stopped. The old
    /// services then stay.
    pub async fn set_services(&self, services: Vec<NamedService>) -> Result<(), CommandError> {
        self.call_services(ServiceCall::Declare(services)).await
    }

    /// Tells the cluster whether one [named service](crate::Builder::service) works. That affects no other service.
    ///
    /// # Errors
    ///
    /// Fails if this member has no such service, is leaving or has stopped.
    pub async fn set_service_health(
        &self,
        name: impl Into<String>,
        passes: bool,
    ) -> Result<(), CommandError> {
        self.report_services(vec![(name.into(), CheckResult::of(passes))]).await
    }

    /// Like [`set_service_health`](Self::set_service_health), for several services in one view, and with causes.
    ///
    /// # Errors
    ///
    /// Fails in the same cases, and then changes nothing.
    pub async fn report_services(&self, results: Vec<(String, CheckResult)>) -> Result<(), CommandError> {
        self.call_services(ServiceCall::Report(results)).await
    }

    /// Starts or ends an operator's drain of this member, or of one of its services. Returns all such drains.
    ///
    /// With a state directory, a service's drain lasts until you end it. The member's also ends with a clean stop.
    ///
    /// # Errors
    ///
    /// The member has no such service, or can't make requests now.
    pub async fn order_drain(&self, service: Option<String>, drains: bool) -> Result<Drains, CommandError> {
        let (stored, written) = oneshot::channel();
        let ordered =
            self.parts().1.request(|reply| Request::Drain { service, drains, stored, reply }).await??;
        // The operator's next step may be what kills this member.
        let unstored = tokio::select! {
            written = written => match written {
                Ok(written) => written.err(),
                Err(_) => drains.then(|| "the member has no state directory".into()),
            },
            () = alarm::sleep(STORE_TAKES_MAX) => Some("the member's disk has not answered yet".into()),
        };
        Ok(Drains { unstored, ..ordered })
    }

    async fn call_services(&self, call: ServiceCall) -> Result<(), CommandError> {
        self.parts().1.request(|reply| Request::Services(call, reply)).await?
    }
}
