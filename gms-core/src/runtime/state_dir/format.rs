//! Writes and parses the text file that stores the seed list.
//!
//! Each line is a key and a value. `stamp` is the list's version, and `recovered` says whether an
//! operator forced the list after losing a majority. A wrong list could bootstrap a second cluster,
//! so a checksum covers the values. White space and comments don't matter.

use crate::model::token::Token;
use crate::seeds::{SeedList, SeedName};

const VERSION: u32 = 1;

/// Why a text can't be used.
#[derive(PartialEq, Eq, Debug, thiserror::Error)]
pub(super) enum FormatError {
    #[error("is damaged: it lacks a valid line `{0}`")]
    Line(&'static str),
    #[error("is damaged or was edited: the checksum does not match")]
    Checksum,
    #[error("has format {0}, and this release reads format {VERSION}")]
    Version(u32),
    #[error("belongs to the cluster \"{0}\"")]
    Cluster(String),
}

pub(super) fn write(cluster: &str, list: &SeedList) -> String {
    let values = values(cluster.trim(), list);
    format!(
        "# Written by GMS. To change the seeds, run `gms seeds set`.\n{values}checksum {}\n",
        checksum(&values)
    )
}

fn values(cluster: &str, list: &SeedList) -> String {
    let (stamp, recovered) = (list.stamp(), list.is_recovered());
    format!("format {VERSION}\ncluster {cluster}\nseeds {list}\nstamp {stamp}\nrecovered {recovered}\n")
}

fn checksum(values: &str) -> String {
    blake3::hash(values.as_bytes()).to_hex()[..16].to_owned()
}

/// Checks the `format` line, and returns the remaining lines without blanks and comments.
fn after_version(text: &str) -> Result<impl Iterator<Item = &str>, FormatError> {
    let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    match field(lines.next(), "format", |value| value.parse().ok())? {
        VERSION => Ok(lines),
        version => Err(FormatError::Version(version)),
    }
}

pub(super) fn parse(text: &str, own_cluster: &str) -> Result<SeedList, FormatError> {
    let mut lines = after_version(text)?;
    let cluster = field(lines.next(), "cluster", Some)?;
    let names = field(lines.next(), "seeds", |value| {
        let names: Result<Vec<_>, _> = gms_text::list(value).map(SeedName::parse).collect();
        names.and_then(SeedList::new).ok().filter(SeedList::is_plausible)
    })?;
    let stamp =
        field(lines.next(), "stamp", |value| value.parse().ok().map(Token).filter(|it| *it <= Token::MAX))?;
    let list = names.restored(stamp, field(lines.next(), "recovered", |value| value.parse().ok())?);
    if field(lines.next(), "checksum", Some)? != checksum(&values(cluster, &list)) || lines.next().is_some() {
        return Err(FormatError::Checksum);
    }
    if cluster == own_cluster.trim() {
        Ok(list)
    } else {
        Err(FormatError::Cluster(gms_text::excerpt(cluster)))
    }
}

fn field<'a, T>(
    line: Option<&'a str>,
    key: &'static str,
    parse: impl FnOnce(&'a str) -> Option<T>,
) -> Result<T, FormatError> {
    line.and_then(|line| parse(line.strip_prefix(key)?.trim())).ok_or(FormatError::Line(key))
}

#[cfg(test)]
mod tests {
    use gms_text::durable::{SECTOR, overwrite_sector};

    use super::*;
    use crate::member::NAME_BYTES_MAX;
    use crate::seeds::SEEDS_MAX;
    use crate::testing::seeds_of;

    const FORMAT_1: &str = "format 1\ncluster test\nseeds 10.0.0.1:7790,10.0.0.2:7790\nstamp 1234\nrecovered true\nchecksum 52490ce64ab40e02";

    #[test]
    fn format_one_stays_readable() {
        let list = seeds_of(2).restored(Token(1234), true);
        let written = write("test", &list);
        assert!(written.contains(FORMAT_1), "{written}");
        assert_eq!(parse(&written.replace('\n', " \n\n\t"), "test"), Ok(list));
        assert_eq!(parse(FORMAT_1, "other"), Err(FormatError::Cluster("test".into())));
        assert_eq!(parse("format 2\nanything", "test"), Err(FormatError::Version(2)));
    }

    #[test]
    //= docs/protocol.md#rp-16
    fn the_longest_list_of_replicas_fits_a_sector() {
        let list = SeedList::new((1..=SEEDS_MAX as u64).map(SeedName::personal)).unwrap();
        let text = write(&"x".repeat(NAME_BYTES_MAX), &list.restored(Token::MAX, false));
        assert!(text.len() <= SECTOR, "{text}");
    }

    #[test]
    fn a_list_overwritten_in_place_stays_readable() {
        let file = std::env::temp_dir().join(format!("gms-in-place-{}", std::process::id()));
        std::fs::write(&file, write("test", &seeds_of(3))).unwrap();
        for list in [seeds_of(5), seeds_of(1)] {
            overwrite_sector(&file, &write("test", &list)).unwrap();
            overwrite_sector(&file, &"x".repeat(SECTOR + 1)).unwrap_err();
            assert_eq!(parse(&std::fs::read_to_string(&file).unwrap(), "test"), Ok(list));
        }
        std::fs::remove_file(file).unwrap();
    }

    #[test]
    fn every_cut_and_wrong_byte_is_noticed() {
        for index in 0..FORMAT_1.len() {
            let mut bytes = FORMAT_1.as_bytes().to_vec();
            bytes[index] ^= 1;
            for text in [&FORMAT_1[..index], str::from_utf8(&bytes).unwrap()] {
                assert!(parse(text, "test").is_err(), "{text}");
            }
        }
    }
}
