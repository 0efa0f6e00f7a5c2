//! What the compiler does not check: budgets, layering, links, and things that are said in two places.
//!
//! Looks at the repository's text only. A failure lists every place at once.

#[path = "tidy/imports.rs"]
mod imports;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::vec::IntoIter;

use gms_core::config::{AUTO_RECIPIENTS_VIEW_MAX, MEMBER_TIMEOUT_MAX, MEMBER_TIMEOUT_MIN, Timing};
use proc_macro2::{Delimiter, LineColumn, Span, TokenStream, TokenTree};

/// Most lines of a source file, tests not counted.
const FILE_LINES_MAX: usize = 800;
/// Most lines of a function.
const FUNCTION_LINES_MAX: usize = 70;
/// Files of these kinds are read.
const TEXT_EXTENSIONS: &[&str] = &["rs", "md", "toml", "sh", "yml", "yaml", "txt", "html", "css", "js"];
/// This file, which names what it forbids.
const SELF: &str = "gms-core/tests/tidy.rs";
/// The crates whose rules the simulator runs.
const STATE_MACHINES: [&str; 2] = ["gms-core/src", "crates/gms-worker/src"];
/// The faults that tests plant.
const PLANTED: &str = "gms-core/src/planted.rs";

#[test]
fn source_files_stay_within_their_budget() {
    let over = product_files().filter_map(|file| {
        let lines = file.product().lines().count();
        (lines > FILE_LINES_MAX).then(|| format!("{}: {lines} lines, tests not counted", file.name))
    });
    expect_none("files over the budget of 800 lines: split them", over);
}

#[test]
fn functions_stay_within_their_budget() {
    let over = product_files().flat_map(|file| {
        functions(tokens(file.product()))
            .into_iter()
            .filter(|(_, _, lines)| *lines > FUNCTION_LINES_MAX)
            .map(|(name, first, lines)| format!("{}:{first}: {name} has {lines} lines", file.name))
            .collect::<Vec<_>>()
    });
    expect_none("functions over the budget of 70 lines: split them", over);
}

#[test]
fn every_module_says_what_it_is_for() {
    // A file named tests.rs is about the module in whose folder it lies.
    let silent = rust_files()
        .filter(|file| !file.text.starts_with("//! ") && !file.name.ends_with("/tests.rs"))
        .map(|file| file.name);
    expect_none("these modules do not begin with a `//!` line", silent);
}

#[test]
fn no_two_types_of_the_core_share_a_name() {
    const EXCEPTIONS: [(&str, &str); 1] =
        [("/layout.rs", "each type is the frozen encoding of its namesake, and is written `layout::Name`")];
    let mut homes: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for file in product_files().filter(|file| file.name.starts_with("gms-core/src/")) {
        for name in type_names(file.product()) {
            homes.entry(name).or_default().push(file.name.clone());
        }
    }
    homes.retain(|_, files| files.len() > 1);
    for (ending, reason) in EXCEPTIONS {
        let is_needed = homes.values().flatten().any(|file| file.ends_with(ending));
        assert!(is_needed, "{ending} needs no exception any more ({reason})");
        homes.values_mut().for_each(|files| files.retain(|file| !file.ends_with(ending)));
    }
    homes.retain(|_, files| files.len() > 1);
    let shared = homes.iter().map(|(name, files)| format!("{name}: {}", files.join(", ")));
    expect_none("give these types names that say which is which", shared);
}

#[test]
fn no_item_has_an_alias() {
    let files = rust_files().filter(|file| file.name != SELF);
    let aliases = files.flat_map(|file| lines_with(&file.name, &file.text, &["doc(alias"]));
    expect_none("name the item by the glossary's word instead", aliases);
}

#[test]
fn the_pure_part_is_pure() {
    const BANNED: [&[&str]; 7] = [
        &["UdpSocket", "TcpStream", "TcpListener", "mio"],
        &["std::thread", "thread::spawn", "thread_local!", "static mut"],
        &["Mutex", "RwLock", "Condvar", "OnceLock", "LazyLock", "mpsc"],
        &["async fn", "async move", ".await", "tokio"],
        &["std::fs", "std::env", "std::process", "std::io", "tracing", "println!", "eprintln!"],
        &["Instant", "SystemTime"],
        &["HashMap", "HashSet", "RandomState", "Rng::new", "getrandom"],
    ];
    // A view decodes records and jobs, and makes one slice of a list, on first use. No caller can tell that from doing it at once.
    const LAZY: [&str; 3] = [
        "gms-core/src/view/roles/requests.rs",
        "gms-core/src/view/pages.rs",
        "gms-core/src/view/roles/rows.rs",
    ];
    // `planted.rs` has state only with the feature `planted`, and another rule looks who turns that on.
    let edge = ["planted", "clock", "platform", "runtime", "transport"].map(in_core);
    let impure = outside(inside(product_files(), &STATE_MACHINES), &edge)
        .flat_map(|file| code_hits(&file, &BANNED.concat()))
        .filter(|hit| !(LAZY.iter().any(|file| hit.starts_with(file)) && hit.ends_with("OnceLock")));
    expect_none("in the pure part (time and chance are arguments; use Vec or BTreeMap)", impure);
}

#[test]
fn planted_faults_are_used_and_never_shipped() {
    let planted = read(PLANTED);
    let (_, list) = planted.split_once("\nfaults! {").expect("planted.rs lists its faults");
    let list = list.split("\n}").next().unwrap_or_default();
    let names = list.lines().filter_map(|line| line.trim().strip_suffix(','));
    let names: Vec<&str> = names.filter(|name| name.chars().all(char::is_alphanumeric)).collect();
    assert!(names.len() > 30, "found only {names:?} in {PLANTED}");
    let code: String = outside(inside(product_files(), &STATE_MACHINES), &[PLANTED])
        .map(|file| code_only(file.product()))
        .collect();
    let mut wrong = Vec::new();
    for name in names {
        // On a line of its own, above the code that it spoils.
        if !code.lines().any(|line| line.trim_start().starts_with(&format!("planted!({name} => "))) {
            wrong.push(format!("{name}: no line of code begins with it"));
        }
    }
    for file in files_ending_in("Cargo.toml") {
        let shipped = file.text.split("[dev-dependencies]").next().unwrap_or_default();
        let is_core = file.name == "gms-core/Cargo.toml";
        let named = lines_with(&file.name, shipped, &["planted"]).into_iter();
        wrong.extend(
            named.filter(|line| !is_core || !(line.contains("planted = []") || line.contains(": #"))),
        );
    }
    expect_none("planted faults", wrong);
}

#[test]
fn only_the_codec_sees_bytes_and_only_programs_see_json() {
    let bincode = outside(product_files(), &["message/codec", "wire"].map(in_core))
        .flat_map(|file| code_hits(&file, &["bincode"]));
    let with_json = ["crates/gms-api", "crates/gms-http", "gms-cli", "gms-bench", "testing/gms-trials"];
    let json = outside(product_files(), &with_json).flat_map(|file| code_hits(&file, &["serde_json"]));
    expect_none(
        "bincode outside `codec` and `wire`, or JSON outside the HTTP API and the programs",
        bincode.chain(json),
    );
}

#[test]
fn the_program_reads_json_through_types() {
    let mut found = Vec::new();
    // The writer of traces sets fields by name, and reads none.
    for file in outside(inside(product_files(), &["gms-cli/src"]), &["gms-cli/src/trace/fields.rs"]) {
        let text = file.product();
        let indexes = text
            .match_indices("[\"")
            .any(|(at, _)| text[..at].ends_with(|c| is_identifier(c) || "])?".contains(c)));
        if indexes || text.contains(".get(\"") || text.contains(".pointer(") {
            found.push(file.name);
        }
    }
    expect_none("these look up a field by its name: use a type of gms-api", found);
}

#[test]
fn transports_and_the_driver_hold_no_rule_of_the_protocol() {
    let places = ["gms-core/src/runtime/driver", "gms-core/src/transport", "gms-udp/src", "gms-quic/src"];
    let ruled = inside(product_files(), &places)
        .flat_map(|file| lines_with(&file.name, &file.product().to_lowercase(), &["suspect", "coordinator"]));
    expect_none("these words belong to the protocol, not here", ruled);
}

#[test]
fn rules_know_no_wire_version() {
    const TRICKS: &[&str] =
        &["WireVersion::", "WireVersion(", ".extensions", r"\0", "Id(0)", "Token(0)", "OtherChannel"];
    let rules = ["engine/roles", "health", "membership", "node", "roles"].map(in_core);
    let found =
        inside(product_files(), &rules).flat_map(|file| lines_with(&file.name, file.product(), TRICKS));
    expect_none("keep wire versions and encodings in `wire` and `message`", found);
}

#[test]
fn each_rule_has_code_and_a_test() {
    let rules = rules();
    assert!(
        rules.len() > 60,
        "docs/protocol.md lists only {} rules: is its form still the same?",
        rules.len()
    );
    let mut in_code = BTreeSet::new();
    let mut in_tests = BTreeSet::new();
    let mut faults = Vec::new();
    for file in outside(rust_files(), &[SELF]) {
        for (number, line) in file.text.lines().enumerate() {
            let Some(marker) = line.trim_start().strip_prefix("//=") else { continue };
            let at = format!("{}:{}", file.name, number + 1);
            match marker.strip_prefix(" docs/protocol.md#") {
                Some(rule) if rules.contains(rule) => {
                    let seen = if file.is_test_line(number) { &mut in_tests } else { &mut in_code };
                    seen.insert(rule.to_owned());
                }
                Some(rule) => faults.push(format!("{at}: there is no rule {rule:?}")),
                None => faults.push(format!("{at}: not of the form `//= docs/protocol.md#fd-1`")),
            }
        }
    }
    for rule in &rules {
        match (in_code.contains(rule), in_tests.contains(rule)) {
            (true, true) => {}
            (true, false) => faults.push(format!("{rule}: no test names it")),
            (false, true) => faults.push(format!("{rule}: no code names it")),
            (false, false) => faults.push(format!("{rule}: neither code nor a test names it")),
        }
    }
    expect_none("rules and their markers", faults);
}

#[test]
fn each_reason_to_wake_stands_in_the_timer_table() {
    let timer = read("gms-core/src/time/timer.rs");
    let variants: BTreeSet<String> = code_only(&timer)
        .lines()
        .map(|line| line.trim().trim_end_matches(','))
        .filter(|word| word.starts_with(char::is_uppercase) && word.chars().all(char::is_alphanumeric))
        .map(str::to_owned)
        .collect();
    assert!(variants.len() > 10, "found only {variants:?} in timer.rs");
    let table: BTreeSet<String> = table_after(&read("docs/protocol.md"), "## Timers")
        .into_iter()
        .map(|row| row[0].trim_matches('`').to_owned())
        .collect();
    assert_eq!(variants, table, "WakeReason (left) and the timer table of docs/protocol.md (right)");
}

#[test]
fn the_documented_timing_is_the_default_timing() {
    let Timing {
        member_timeout,
        heartbeat_interval,
        check_timeout,
        refused_grace,
        heartbeat_recipients,
        crash_detection,
    } = Timing::default();
    let expected: BTreeMap<&str, String> = [
        ("member_timeout", human(member_timeout)),
        ("heartbeat_interval", human(heartbeat_interval)),
        ("check_timeout", human(check_timeout)),
        ("refused_grace", human(refused_grace)),
        ("heartbeat_recipients", format!("`{heartbeat_recipients}`")),
        ("crash_detection", format!("`{crash_detection}`")),
    ]
    .into();
    let rows = table_after(&read("docs/protocol.md"), "## Timing");
    let found: BTreeMap<&str, String> =
        rows.iter().map(|row| (row[0].trim_end_matches(" (T)").trim_matches('`'), row[2].clone())).collect();
    assert_eq!(found, expected, "docs/protocol.md (left) and Timing::default() (right)");
}

#[test]
fn the_documented_bounds_are_those_of_the_code() {
    let default = human(Timing::default().member_timeout);
    let bounds = format!("{} to {} min", human(MEMBER_TIMEOUT_MIN), MEMBER_TIMEOUT_MAX.as_secs() / 60);
    let expected = [
        ("docs/protocol.md", format!("| {default} | {default} | {bounds} |")),
        ("docs/protocol.md", format!("views of up to {AUTO_RECIPIENTS_VIEW_MAX};")),
    ];
    let missing = expected
        .into_iter()
        .filter(|(document, sentence)| !read(document).contains(sentence.as_str()))
        .map(|(document, sentence)| format!("{document}: {sentence}"));
    expect_none("these should stand there, word for word", missing);
}

#[test]
fn the_documented_log_targets_are_those_of_the_code() {
    let mut logged: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for file in outside(product_files(), &["gms-cli", "gms-bench"]) {
        let name =
            file.name.split('/').find(|part| part.starts_with("gms-")).unwrap_or_default().replace('-', "_");
        for (level, rest) in
            file.product().split("tracing::").skip(1).filter_map(|part| part.split_once("!("))
        {
            let target = rest.trim_start().strip_prefix("target: \"").and_then(|rest| rest.split('"').next());
            logged.entry(target.unwrap_or(&name).to_owned()).or_default().insert(level.to_owned());
        }
    }
    let rows = table_after(&read("docs/reference/logs.md"), "# Log targets");
    let cells =
        |cell: &str| cell.split(", ").map(|word| word.trim_matches('`').to_owned()).collect::<Vec<_>>();
    let documented = rows
        .iter()
        .flat_map(|row| {
            cells(&row[0]).into_iter().map(|target| (target, cells(&row[1]).into_iter().collect()))
        })
        .collect::<BTreeMap<String, BTreeSet<String>>>();
    assert_eq!(documented, logged, "docs/reference/logs.md (left) and the code (right)");
}

#[test]
fn the_readme_names_the_oldest_rust_that_the_manifest_allows() {
    let manifest = read("Cargo.toml");
    let msrv = manifest
        .lines()
        .find_map(|line| line.strip_prefix("rust-version = \""))
        .and_then(|rest| rest.strip_suffix('"'))
        .expect("the workspace has a rust-version");
    let sentence = format!("Rust {msrv} or newer");
    assert!(read("README.md").contains(&sentence), "README.md does not say {sentence:?}");
}

#[test]
fn the_code_map_names_every_crate() {
    let manifest = read("Cargo.toml");
    let members = manifest
        .lines()
        .find_map(|line| line.strip_prefix("members = ["))
        .expect("the workspace lists its members on one line");
    let map = read("ARCHITECTURE.md");
    let crates = members.split(['"', '/']).filter(|part| part.starts_with("gms-"));
    let missing = crates.filter(|name| !map.contains(&format!("| `{name}` |"))).map(str::to_owned);
    expect_none("crates that ARCHITECTURE.md does not list", missing);
}

#[test]
fn bincode_is_pinned_as_its_decision_says() {
    assert!(read("Cargo.toml").contains("bincode = { version = \"=2.0.1\""));
    assert!(read("docs/decisions/0001-bincode.md").contains("pinned to `=2.0.1`"));
    assert!(read("deny.toml").contains("RUSTSEC-2025-0141"));
}

#[test]
fn links_between_documents_lead_somewhere() {
    let mut broken = Vec::new();
    for file in files_ending_in(".md") {
        let here = root().join(&file.name);
        for target in file.text.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
            if target.contains("://") || target.contains(char::is_whitespace) {
                continue;
            }
            let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
            let path = if path.is_empty() { here.clone() } else { here.with_file_name("").join(path) };
            let linked = fs::read_to_string(&path).unwrap_or_default();
            if !path.exists() || !(anchor.is_empty() || anchors_of(&linked).contains(anchor)) {
                broken.push(format!("{}: {target}", file.name));
            }
        }
    }
    expect_none("broken links", broken);
}

#[test]
fn the_index_lists_every_page() {
    let (guides, decisions) = (read("README.md"), read("docs/README.md"));
    let pages =
        inside(text_files(), &["docs"]).filter_map(|file| file.name.strip_prefix("docs/").map(String::from));
    let unlisted = pages
        .filter(|name| name.ends_with(".md") && name != "README.md" && !name.starts_with("benchmarks/"))
        .filter(|name| {
            !guides.contains(&format!("(docs/{name})")) && !decisions.contains(&format!("({name})"))
        });
    expect_none("not listed in README.md or docs/README.md", unlisted);
}

#[test]
fn nothing_waits_to_be_filled_in() {
    let waiting = outside(text_files(), &[SELF])
        .flat_map(|file| lines_with(&file.name, &file.text, &["<!-- PASTE", "TODO", "FIXME", "XXX"]));
    expect_none("to be filled in", waiting);
}

#[test]
fn documents_named_in_code_exist() {
    let mut missing = Vec::new();
    for file in some(text_files().filter(|file| !file.name.ends_with(".md")), "code") {
        let words = file.text.split(|c: char| !is_identifier(c) && !"/.-".contains(c));
        let paths = words.map(|word| word.trim_matches(['.', '/']));
        let pages = paths.filter(|path| path.starts_with("docs/") && path.ends_with(".md"));
        missing.extend(
            pages.filter(|page| !root().join(page).exists()).map(|page| format!("{}: {page}", file.name)),
        );
    }
    expect_none("pages that do not exist", missing);
}

#[test]
fn the_reader_of_sources_sees_code_and_nothing_else() {
    let text = "a(\"HashMap \\\" {\"); // HashMap\nb(r#\"Hash\"Map{\"#); c('{', '\\''); /* x\n{ */ y";
    let code = code_only(text);
    assert_eq!(code.lines().count(), text.lines().count());
    assert!(!code.contains("Hash") && !code.contains('{'), "{code}");
    assert!(code.contains("c(") && code.trim_end().ends_with('y'), "{code}");
    assert_eq!(code_only("fn f<'a>(x: &'a str, r#type: u8) {}"), "fn f<'a>(x: &'a str, r#type: u8) {}");
}

#[test]
fn the_reader_of_functions_counts_their_lines() {
    let text = "fn a() {\n  if x {\n  }\n}\nimpl B {\n  fn b(\n  ) -> u8 {\n    1\n  }\n  fn c();\n  f: fn(u8),\n}\n";
    let seen = functions(tokens(text));
    assert_eq!(seen, [("a".into(), 1, 4), ("b".into(), 6, 4), ("c".into(), 10, 1)]);
}

#[test]
#[should_panic = "no file belongs to gms-core/src/moved"]
fn a_place_without_files_fails_its_rule() {
    inside(product_files(), &["node", "moved"].map(in_core)).for_each(drop);
}

#[test]
fn words_are_found_whole() {
    assert_eq!(hits("f", "InstantaneousInstant Instant;", &["Instant"]), ["f:1: Instant"]);
    assert_eq!(hits("f", "MyInstant x.await", &["Instant", ".await"]), ["f:1: .await"]);
}

/// One file of the repository.
struct File {
    /// Path from the repository's root.
    name: String,
    text: String,
}

impl File {
    /// The part before the inline test module.
    fn product(&self) -> &str {
        self.text.split_once("\n#[cfg(test)]\nmod tests {").map_or(&self.text, |(product, _)| product)
    }

    /// Whether the file has nothing but tests and what only tests use.
    fn is_test(&self) -> bool {
        // The packages in the top folder of this name follow the product's rules.
        let mut parts = self
            .name
            .trim_start_matches("testing/")
            .split('/')
            .map(|part| part.strip_suffix(".rs").unwrap_or(part));
        let names = ["tests", "testing", "models", "benches", "examples"];
        parts.any(|part| names.contains(&part) || part.ends_with("_tests") || part.ends_with("_props"))
    }

    /// Whether it is the file `place`, or belongs to the folder or module of that name.
    fn is_in(&self, place: &str) -> bool {
        self.name.strip_prefix(place).is_some_and(|rest| matches!(rest, "" | ".rs") || rest.starts_with('/'))
    }

    /// Whether the line with this index from 0 is a test's.
    fn is_test_line(&self, number: usize) -> bool {
        self.is_test() || number >= self.product().lines().count()
    }
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the crate lies in the workspace").to_path_buf()
}

fn read(name: &str) -> String {
    fs::read_to_string(root().join(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// Every text of the repository, in the order of its name.
fn text_files() -> impl Iterator<Item = File> {
    let mut paths = Vec::new();
    collect_texts(&root(), &mut paths);
    paths.sort();
    paths.into_iter().map(|path| File {
        name: path.strip_prefix(root()).expect("below the root").to_string_lossy().into_owned(),
        text: fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display())),
    })
}

fn collect_texts(folder: &Path, into: &mut Vec<PathBuf>) {
    let entries = fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    for entry in entries {
        let path = entry.expect("a readable folder").path();
        let name = path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
        if path.is_dir() {
            if name != ".git" && !name.starts_with("target") {
                collect_texts(&path, into);
            }
        } else {
            let is_text = |e: &std::ffi::OsStr| TEXT_EXTENSIONS.contains(&e.to_string_lossy().as_ref());
            if path.extension().is_some_and(is_text) || folder.file_name().is_some_and(|n| n == ".ci") {
                into.push(path);
            }
        }
    }
}

fn rust_files() -> impl Iterator<Item = File> {
    files_ending_in(".rs")
}

/// Sources that are not only tests.
fn product_files() -> impl Iterator<Item = File> {
    some(rust_files().filter(|file| !file.is_test()), "the product")
}

fn files_ending_in(ending: &str) -> IntoIter<File> {
    some(text_files().filter(|file| file.name.ends_with(ending)), ending)
}

/// Fails for an empty selection. Otherwise a rule would pass in silence once its files have moved.
fn some(files: impl Iterator<Item = File>, what: &str) -> IntoIter<File> {
    let files = Vec::from_iter(files);
    assert!(!files.is_empty(), "no file belongs to {what}: correct the rule's paths");
    files.into_iter()
}

/// The files in any of the `places`.
fn inside(files: impl Iterator<Item = File>, places: &[impl AsRef<str>]) -> IntoIter<File> {
    some(partition(files, places).0.into_iter(), "an empty list of places")
}

/// The files in none of the `places`.
fn outside(files: impl Iterator<Item = File>, places: &[impl AsRef<str>]) -> IntoIter<File> {
    some(partition(files, places).1.into_iter(), "what the exceptions leave")
}

/// Separates the files in `places` from the others. Fails if any place has none.
fn partition(files: impl Iterator<Item = File>, places: &[impl AsRef<str>]) -> (Vec<File>, Vec<File>) {
    let places: Vec<&str> = places.iter().map(AsRef::as_ref).collect();
    let (within, others): (Vec<_>, Vec<_>) =
        files.partition(|file| places.iter().any(|place| file.is_in(place)));
    for place in places {
        assert!(
            within.iter().any(|file| file.is_in(place)),
            "no file belongs to {place}: correct the rule's paths"
        );
    }
    (within, others)
}

fn in_core(module: &str) -> String {
    format!("gms-core/src/{module}")
}

fn expect_none(what: &str, found: impl IntoIterator<Item = String>) {
    let report = found.into_iter().fold(String::new(), |report, line| report + "  " + &line + "\n");
    assert!(report.is_empty(), "{what}:\n{report}");
}

/// Places where the product's code has one of `words`. Reading tokens is slow, so it first looks at the text.
fn code_hits(file: &File, words: &[&str]) -> Vec<String> {
    let is_mentioned = words.iter().any(|word| file.product().contains(word));
    if is_mentioned { hits(&file.name, &code_only(file.product()), words) } else { Vec::new() }
}

/// Places where one of `words` stands as a word of its own.
fn hits(name: &str, text: &str, words: &[&str]) -> Vec<String> {
    let mut found = Vec::new();
    for (number, line) in text.lines().enumerate() {
        for word in words {
            let whole = line.match_indices(word).any(|(at, _)| {
                let before = line[..at].chars().next_back();
                let after = line[at + word.len()..].chars().next();
                let joined = word.starts_with(is_identifier) && before.is_some_and(is_identifier);
                !joined && !after.is_some_and(is_identifier)
            });
            if whole {
                found.push(format!("{name}:{}: {word}", number + 1));
            }
        }
    }
    found
}

/// Places where one of `parts` occurs.
fn lines_with(name: &str, text: &str, parts: &[&str]) -> Vec<String> {
    let found = (1..).zip(text.lines()).filter(|(_, line)| parts.iter().any(|part| line.contains(part)));
    found.map(|(number, line)| format!("{name}:{number}: {}", line.trim())).collect()
}

/// The rules of docs/protocol.md by number. Each is an anchor line, then a line that begins like `**fd-1**`.
fn rules() -> BTreeSet<String> {
    let protocol = read("docs/protocol.md");
    let mut lines = protocol.lines();
    let mut rules = BTreeSet::new();
    while let Some(line) = lines.next() {
        let Some(rule) = line.strip_prefix("<a id=\"").and_then(|rest| rest.strip_suffix("\"></a>")) else {
            continue;
        };
        let is_named = lines.next().is_some_and(|next| next.starts_with(&format!("**{rule}** ")));
        assert!(is_named, "docs/protocol.md: the line after the anchor {rule} does not name the rule");
        assert!(rules.insert(rule.to_owned()), "{rule} is there twice");
    }
    rules
}

/// The cells of the first table after `heading`, without its two head lines.
fn table_after(text: &str, heading: &str) -> Vec<Vec<String>> {
    text.lines()
        .skip_while(|line| *line != heading)
        .skip_while(|line| !line.starts_with("| "))
        .take_while(|line| line.starts_with("| "))
        .skip(2)
        .map(|line| line.trim_matches('|').split('|').map(|cell| cell.trim().to_owned()).collect())
        .collect()
}

/// Link targets of a Markdown text: explicit anchors, and headings as GitHub turns them into anchors.
fn anchors_of(text: &str) -> BTreeSet<String> {
    let explicit = text.split("<a id=\"").skip(1).filter_map(|rest| rest.split('"').next());
    let headings = text.lines().filter(|line| line.starts_with('#')).map(|line| {
        let title = line.trim_start_matches('#').trim().to_lowercase();
        let kept = title.chars().filter(|c| c.is_alphanumeric() || [' ', '-', '_'].contains(c));
        kept.map(|c| if c == ' ' { '-' } else { c }).collect::<String>()
    });
    explicit.map(str::to_owned).chain(headings).collect()
}

/// A duration as the documents write it.
fn human(duration: Duration) -> String {
    if duration < Duration::from_secs(1) {
        format!("{} ms", duration.as_millis())
    } else {
        format!("{} s", duration.as_secs_f64())
    }
}

fn is_identifier(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

fn tokens(text: &str) -> TokenStream {
    text.parse().unwrap_or_else(|error| panic!("{error} in {text:.200}"))
}

/// The text with comments and literals blanked. All else keeps its line and column.
fn code_only(text: &str) -> String {
    fn place(span: Span, word: &str, lines: &mut [String]) {
        let LineColumn { line, column } = span.start();
        let line = &mut lines[line - 1];
        *line += &(" ".repeat(column.saturating_sub(line.len())) + word);
    }
    fn write(tokens: TokenStream, lines: &mut [String]) {
        for token in tokens {
            match token {
                TokenTree::Literal(_) => {}
                TokenTree::Group(group) => {
                    let [open, close] = match group.delimiter() {
                        Delimiter::Brace => ["{", "}"],
                        Delimiter::Bracket => ["[", "]"],
                        _ => ["(", ")"],
                    };
                    place(group.span_open(), open, lines);
                    write(group.stream(), lines);
                    place(group.span_close(), close, lines);
                }
                word => place(word.span(), &word.to_string(), lines),
            }
        }
    }
    let mut lines = vec![String::new(); text.lines().count()];
    write(tokens(text), &mut lines);
    lines.join("\n")
}

/// The types and traits that a file defines, outside functions and `impl` blocks.
fn type_names(text: &str) -> Vec<String> {
    let words: Vec<String> = tokens(text)
        .into_iter()
        .map(|token| if let TokenTree::Ident(word) = token { word.to_string() } else { String::new() })
        .collect();
    let defines = |word: &str| ["struct", "enum", "trait", "type"].contains(&word);
    words.array_windows().filter(|[keyword, _]| defines(keyword)).map(|[_, name]| name.clone()).collect()
}

/// The name, the first line and the number of lines of each function, also of those inside macros.
fn functions(tokens: TokenStream) -> Vec<(String, usize, usize)> {
    let ends_it = |token: &&TokenTree| match token {
        TokenTree::Group(group) => group.delimiter() == Delimiter::Brace,
        other => other.to_string() == ";",
    };
    let (tokens, mut found) = (Vec::from_iter(tokens), Vec::new());
    for at in 0..tokens.len() {
        match &tokens[at..] {
            [TokenTree::Group(group), ..] => found.extend(functions(group.stream())),
            [TokenTree::Ident(word), name @ (TokenTree::Ident(_) | TokenTree::Punct(_)), rest @ ..]
                if word == "fn" =>
            {
                let first = word.span().start().line;
                let last = rest.iter().find(ends_it).map_or(first, |end| end.span().end().line);
                found.push((name.to_string(), first, last + 1 - first));
            }
            _ => {}
        }
    }
    found
}
