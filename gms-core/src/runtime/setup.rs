//! What a member is made of: the settings that all its incarnations share, and the id that each draws.

use std::io;
use std::path::PathBuf;

use crate::config::Config;
use crate::member::{Endpoint, Member, MemberId};
use crate::membership::past::Past;
use crate::runtime::errors::StartError;
use crate::seeds::SeedList;
use crate::token::Token;
use crate::wire::WireVersion;

/// What all incarnations of a member have in common.
#[derive(Clone, Debug)]
pub(super) struct Setup {
    pub(super) config: Config,
    pub(super) name: Option<String>,
    pub(super) endpoint: Endpoint,
    /// Whether the endpoint was found from the routes, and changes with them.
    pub(super) follows_routes: bool,
    pub(super) tags: Vec<(String, String)>,
    pub(super) drains: bool,
    pub(super) wire_limit: Option<WireVersion>,
    pub(super) rejoin: bool,
    pub(super) state_dir: Option<PathBuf>,
    /// What that directory held at the start.
    pub(super) stored_seeds: Option<SeedList>,
}

impl Setup {
    /// Defaults for everything but these.
    pub(super) const fn new(config: Config, endpoint: Endpoint) -> Self {
        Self {
            config,
            name: None,
            endpoint,
            follows_routes: false,
            tags: Vec::new(),
            drains: false,
            wire_limit: None,
            rejoin: true,
            state_dir: None,
            stored_seeds: None,
        }
    }

    /// What the first incarnation knows, if the token file held `token`.
    pub(super) fn first_past(&self, token: Token) -> Past {
        // Stamps must keep growing even if the clock was set back.
        let token = self.stored_seeds.as_ref().map_or(token, |list| list.stamp().max(token));
        Past { token, seeds: self.stored_seeds.clone(), ..Past::default() }
    }

    /// A record with a new id. The name is drawn once, with the first.
    ///
    /// # Errors
    ///
    /// The system gives no randomness, or the record is out of bounds.
    pub(super) fn incarnation(&mut self) -> Result<Member, StartError> {
        let id = MemberId::from_bytes(random()?);
        let name = self.name.get_or_insert_with(|| format!("member-{}", &id.to_string()[..8]));
        let mut me = Member::new(id, name.clone(), self.endpoint);
        me.tags.clone_from(&self.tags);
        me.drains = self.drains;
        if self.state_dir.is_some() {
            me.set_stored_stamp(Token::NONE);
        }
        me.wire.newest = self.wire_limit.unwrap_or(me.wire.newest);
        match me.fault() {
            Some(fault) => Err(StartError::Member { name: me.name, fault }),
            None => Ok(me),
        }
    }
}

/// Bytes of the system's randomness.
pub(super) fn random<const N: usize>() -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(io::Error::other)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests;
