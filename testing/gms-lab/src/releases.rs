//! The releases whose files today's build must open, from the one list that the scripts read too.

use std::fmt;

const LIST: &str = include_str!("../../released/releases.txt");

/// One line of `testing/released/releases.txt`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Release {
    /// Such as `0.1.4`.
    pub version: &'static str,
    /// The first seven digits of its commit.
    pub commit: &'static str,
    /// The newest wire version that it speaks. 0.1.0 has none.
    pub wire_version: Option<u64>,
}

impl Release {
    /// Every release, oldest first.
    pub fn all() -> impl Iterator<Item = Self> {
        LIST.lines().filter(|line| !line.starts_with('#')).map(Self::parse)
    }

    /// The release with this version.
    ///
    /// # Panics
    ///
    /// If the list lacks it.
    pub fn of(version: &str) -> Self {
        Self::all().find(|it| it.version == version).expect("the list has this version")
    }

    /// The releases from `first` on.
    ///
    /// # Panics
    ///
    /// If the list lacks it.
    pub fn since(first: &str) -> impl Iterator<Item = Self> + use<> {
        let first = Self::of(first);
        Self::all().skip_while(move |it| *it != first)
    }

    /// The last release of the list. Only this one runs beside today's build.
    ///
    /// # Panics
    ///
    /// If the list is empty.
    pub fn newest() -> Self {
        Self::all().last().expect("the list has a release")
    }

    /// The folder of what this release wrote.
    pub fn folder(self) -> String {
        crate::in_repository(&format!("testing/released/{}", self.commit))
    }

    fn parse(line: &'static str) -> Self {
        let mut words = line.split(' ');
        let mut next = || words.next().expect("a line has a version, a commit and a wire version");
        Self { version: next(), commit: &next()[..7], wire_version: next().parse().ok() }
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "release {}", self.version)
    }
}
