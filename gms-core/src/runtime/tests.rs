//! Whole members over the network in memory.

mod candidates;
mod clients;
mod cluster;
mod followers;
mod jobs;
#[cfg(all(target_os = "linux", not(gms_portable)))]
mod kill_if_late;
mod locks;
mod members;
mod questions;
mod replicas;
mod roles;
mod start;

use tokio::time::timeout;

use self::clients::{ready, until};
use self::cluster::{LONG, three};
use self::roles::soon;
use crate::event::{State, StopReason};
use crate::model::roles::claim::ClaimRequest;
use crate::testing::*;
use crate::transport::memory::MemoryNetwork;
use crate::{ClaimError, CommandError, Gms, RoleError, RoleOptions, clock};
