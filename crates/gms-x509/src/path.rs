//! Finds the certificates of a chain on which handshakes depend.
//!
//! A chain may hold more than a verifier needs, such as an old intermediate beside its successor.
//! Warning of those would be a false alarm. So webpki, the verifier of rustls, builds the path.
//!
//! It returns the first path that is valid at a given time. To learn when handshakes will fail, we ask
//! again for the second after that path's end. To describe an expired chain, we ask for its last
//! valid second. So a [`Path`] is no proof that a handshake would succeed now.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};
use webpki::{EndEntityCert, KeyUsage};

use crate::summary::Summary;

/// Most times or CAs that a search tries for one chain. Each try checks signatures.
const TRIES_MAX: usize = 8;

/// The certificates that lead from a member or server to a CA.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Path {
    /// The chain's first certificate.
    pub leaf: Summary,
    /// The certificates between the two, starting with the leaf's issuer.
    pub intermediates: Vec<Summary>,
    /// The CA.
    pub authority: Summary,
}

impl Path {
    /// Returns the path that a server's clients need, whose CAs the server does not know. It leads as far
    /// up as the chain does. Returns `None` if the chain holds no issuer of its first certificate.
    pub fn within(chain: &[CertificateDer<'_>], now: u64) -> Option<Self> {
        let tops = chain.iter().skip(1).take(TRIES_MAX);
        let paths = tops.filter_map(|top| Authorities::new(std::slice::from_ref(top))?.path(chain, now));
        paths.max_by_key(|path| {
            let top = &path.authority;
            (path.intermediates.len(), top.not_before <= now, top.not_after)
        })
    }

    /// Like [`Authorities::path`], for a chain and CAs in PEM form.
    pub fn from_pem(chain: &str, cas: &str, now: u64) -> Option<Self> {
        let parse = |pem: &str| -> Option<Vec<CertificateDer<'static>>> {
            CertificateDer::pem_slice_iter(pem.as_bytes()).map(Result::ok).collect()
        };
        Authorities::new(&parse(cas)?)?.path(&parse(chain)?, now)
    }

    /// Returns the certificate below the CA that expires first. In a tie that is an intermediate, because
    /// renewing only the leaf would not help.
    pub fn first_to_expire(&self) -> &Summary {
        self.intermediates
            .iter()
            .fold(&self.leaf, |first, it| if it.not_after <= first.not_after { it } else { first })
    }
}

/// A set of trusted CAs.
#[derive(Debug)]
pub struct Authorities {
    anchors: Vec<TrustAnchor<'static>>,
    /// In the order of `anchors`.
    summaries: Vec<Summary>,
}

impl Authorities {
    /// Parses the CAs. Returns `None` if one is damaged.
    pub fn new(cas: &[CertificateDer<'_>]) -> Option<Self> {
        let mut all = Vec::new();
        for ca in cas {
            all.push((webpki::anchor_from_trusted_cert(ca).ok()?.to_owned(), Summary::read(ca).ok()?));
        }
        // A CA that was renewed with the same key fits twice, and the verifier takes the first.
        all.sort_by_key(|(_, ca)| Reverse(ca.not_after));
        let (anchors, summaries) = all.into_iter().unzip();
        Some(Self { anchors, summaries })
    }

    /// Returns the path of `chain` that lasts longest, even if it has expired or is not valid yet.
    /// Returns `None` if none of these CAs signed the chain.
    pub fn path(&self, chain: &[CertificateDer<'_>], now: u64) -> Option<Path> {
        let Some(mut path) = self.path_at(chain, now) else {
            let ends: BTreeSet<_> =
                chain.iter().filter_map(|it| Summary::read(it).ok()).map(|it| it.not_after).collect();
            let nearest = ends.range(..now).rev().chain(ends.range(now..));
            return nearest.take(TRIES_MAX).find_map(|at| self.path_at(chain, *at));
        };
        for _ in 0..TRIES_MAX {
            // After the leaf's own end, this fails before it checks a signature.
            let Some(next) = self.path_at(chain, path.first_to_expire().not_after + 1) else { break };
            path = next;
        }
        Some(path)
    }

    fn path_at(&self, chain: &[CertificateDer<'_>], at: u64) -> Option<Path> {
        let (first, others) = chain.split_first()?;
        let leaf = EndEntityCert::try_from(first).ok()?;
        // The verifier tries them in order, so a renewed intermediate goes before the old one.
        let mut others = others.to_vec();
        others.sort_by_cached_key(|it| Reverse(Summary::read(it).map_or_default(|it| it.not_after)));
        let algorithms = crate::provider().signature_verification_algorithms.all;
        let (at, usage) = (UnixTime::since_unix_epoch(Duration::from_secs(at)), KeyUsage::server_auth());
        let found = leaf.verify_for_usage(algorithms, &self.anchors, &others, at, usage, None, None).ok()?;
        let authority = self.anchors.iter().position(|anchor| anchor == found.anchor())?;
        let intermediates: Option<Vec<_>> =
            found.intermediate_certificates().map(|it| Summary::read(&it.der()).ok()).collect();
        Some(Path {
            leaf: Summary::read(first).ok()?,
            intermediates: intermediates?,
            authority: self.summaries[authority].clone(),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
    use time::OffsetDateTime;

    use super::*;

    #[test]
    fn only_certificates_on_the_path_count() {
        let [root, middle, other, leaf] = ["root", "middle", "other", "leaf"].map(Party::new);
        let cas = Authorities::new(&[root.sign(&root, 0..9000)]).unwrap();
        let first = |chain: &[CertificateDer<'static>], now: u64| {
            let path = cas.path(chain, now).unwrap();
            format!("{} {}", path.first_to_expire().subject, path.first_to_expire().not_after)
        };
        let mut chain =
            vec![middle.sign(&leaf, 10..1000), root.sign(&other, 0..50), root.sign(&middle, 0..300)];
        for now in [5, 100, 400, 2000] {
            assert_eq!(first(&chain, now), "CN=middle 300", "at {now}");
        }
        // This successor leaves a gap, and the next one closes it.
        chain.push(root.sign(&middle, 500..5000));
        assert_eq!(first(&chain, 100), "CN=middle 300");
        chain.push(root.sign(&middle, 301..600));
        assert_eq!(first(&chain, 100), "CN=leaf 1000");
    }

    #[test]
    fn a_foreign_chain_has_no_path() {
        let [root, namesake, leaf] = ["root", "root", "leaf"].map(Party::new);
        let cas = Authorities::new(&[root.sign(&root, 0..9000)]).unwrap();
        let chain = [namesake.sign(&leaf, 0..1000), namesake.sign(&namesake, 0..9000)];
        assert_eq!([100, 2000].map(|now| cas.path(&chain, now)), [None, None]);
    }

    #[test]
    fn renewed_issuers_replace_the_old_ones() {
        let [root, middle, leaf] = ["root", "middle", "leaf"].map(Party::new);
        let cas = Authorities::new(&[root.sign(&root, 0..300), root.sign(&root, 0..9000)]).unwrap();
        let chain = [middle.sign(&leaf, 0..200), root.sign(&middle, 0..300), root.sign(&middle, 0..5000)];
        let path = cas.path(&chain, 100).unwrap();
        assert_eq!((path.intermediates[0].not_after, path.authority.not_after), (5000, 9000));
    }

    #[test]
    fn a_servers_path_ends_with_its_chain() {
        let [root, middle, other, leaf] = ["root", "middle", "other", "leaf"].map(Party::new);
        let chain = [
            middle.sign(&leaf, 0..1000),
            root.sign(&other, 0..20),
            root.sign(&middle, 0..50),
            root.sign(&middle, 0..5000),
            root.sign(&root, 0..700),
        ];
        let top = |length: usize| Path::within(&chain[..length], 100).map(|path| path.authority.not_after);
        assert_eq!([1, 2, 3, 4, 5].map(top), [None, None, Some(50), Some(5000), Some(700)]);
    }

    /// A subject with its key.
    struct Party(CertificateParams, KeyPair);

    impl Party {
        fn new(name: &str) -> Self {
            let mut params = CertificateParams::default();
            params.distinguished_name.push(DnType::CommonName, name);
            params.is_ca =
                if name == "leaf" { IsCa::ExplicitNoCa } else { IsCa::Ca(BasicConstraints::Unconstrained) };
            Self(params, KeyPair::generate().unwrap())
        }

        fn sign(&self, subject: &Self, valid: Range<i64>) -> CertificateDer<'static> {
            let mut params = subject.0.clone();
            params.not_before = OffsetDateTime::from_unix_timestamp(valid.start).unwrap();
            params.not_after = OffsetDateTime::from_unix_timestamp(valid.end).unwrap();
            params.signed_by(&subject.1, &Issuer::from_params(&self.0, &self.1)).unwrap().der().clone()
        }
    }
}
