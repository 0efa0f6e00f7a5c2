//! Puts one part's report into a page that it shares with other parts and with prose.
//!
//! Two HTML comments enclose each part's section, and a run replaces only what is between them.
//! A report first loses what the page says elsewhere, such as its method, machine and chart.

use super::origin;

/// The name of the section that says where the others come from.
const ORIGIN: &str = "origin";

/// Returns `page` with `section` as the section of `part`, and with its origin brought up to date.
pub(super) fn renew(page: &str, part: &str, section: &str) -> String {
    let mut page = with_section(page, part, section);
    if !page.contains(&format!("<!--{ORIGIN}-->")) {
        let (title, rest) = page.split_once('\n').unwrap_or((&page, ""));
        page = format!("{title}\n\n<!--{ORIGIN}--><!--/{ORIGIN}-->\n{rest}");
    }
    let names = page.split("<!--/").skip(1).filter_map(|rest| Some(rest.split_once("-->")?.0));
    let sections = names.filter(|name| *name != ORIGIN).filter_map(|name| {
        let (_, rest) = page.split_once(&format!("<!--{name}-->"))?;
        Some((name, rest.split_once(&format!("<!--/{name}-->"))?.0))
    });
    with_section(&page, ORIGIN, &origin::paragraph(&Vec::from_iter(sections)))
}

/// Returns `page` with `section` as the section of `part`. A page without one gets it at the end.
fn with_section(page: &str, part: &str, section: &str) -> String {
    let (open, close) = (format!("<!--{part}-->"), format!("<!--/{part}-->"));
    let section = format!("{open}\n\n{}\n\n{close}", section.trim_end().replace("\n## ", "\n### "));
    match (page.split_once(&open), page.split_once(&close)) {
        (Some((before, _)), Some((_, after))) => format!("{before}{section}{after}"),
        _ => format!("{page}\n## {part}\n\n{section}\n"),
    }
}

/// Removes what never belongs in a section: the report's title, machine and charts, and any line
/// that names the temporary folder `scratch`.
pub(super) fn body(report: &str, scratch: &str) -> String {
    let is_kept = |line: &&str| {
        let is_elsewhere = ["# ", "Measured by gms-bench ", "!["].iter().any(|start| line.starts_with(start));
        !is_elsewhere && !line.contains(scratch) && !line.contains("index.html")
    };
    let blocks = report.split("\n\n").map(|block| Vec::from_iter(block.lines().filter(is_kept)).join("\n"));
    let blocks = blocks.map(|block| block.trim_matches('\n').to_owned());
    Vec::from_iter(blocks.filter(|block| !block.is_empty())).join("\n\n")
}

/// Removes each paragraph, table, row, column and list item whose text starts with one of `omitted`.
pub(super) fn abridge(report: &str, omitted: &[&str]) -> String {
    let is_kept = |text: &str| !omitted.iter().any(|start| text.starts_with(*start));
    let mut kept = String::new();
    // A list is judged item by item, because a warning may follow a legend.
    for block in report.split("\n\n").filter(|block| block.starts_with("- ") || is_kept(block)) {
        let head = block.lines().next().filter(|line| line.starts_with('|'));
        let head: Vec<&str> = head.unwrap_or_default().split('|').collect();
        let is_shown = |column: usize| head.get(column).is_none_or(|title| is_kept(title.trim()));
        for line in block.lines().filter(|line| is_kept(line)) {
            let cells = line.split('|').enumerate().filter(|(column, _)| is_shown(*column));
            kept += &Vec::from_iter(cells.map(|(_, cell)| cell)).join("|");
            kept.push('\n');
        }
        if !kept.is_empty() && !kept.ends_with("\n\n") {
            kept.push('\n');
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_replaces_only_its_own_section() {
        let page = with_section("# speed\n", "reaction-100", "other") + "\nA method.\n";
        let page = with_section(&page, "reaction", "old") + "\nA limit.\n";
        assert!(page.contains("\nother\n") && page.contains("\nold\n"), "{page}");
        assert_eq!(with_section(&page, "reaction", "new\n"), page.replace("old", "new"));
    }

    #[test]
    fn the_origin_covers_all_sections() {
        let section = |commit: &str| {
            let (commit, machine) = (commit.into(), "a Xeon".into());
            let (seconds, busy_percent, stolen_percent) = (1, 0, 0);
            origin::Origin { commit, machine, seconds, busy_percent, stolen_percent, is_optimised: true }
                .comment()
        };
        let mixed = renew(&renew("# speed\n", "a", &section("one")), "b", &section("two"));
        assert!(mixed.starts_with("# speed\n\n<!--origin-->\n\n**These sections were not"), "{mixed}");
        let whole = renew(&mixed, "a", &section("two"));
        assert!(whole.starts_with("# speed\n\n<!--origin-->\n\nMeasured at two on a Xeon."), "{whole}");
    }

    #[test]
    fn titles_charts_and_paths_never_reach_a_page() {
        let report =
            "# Title\n\nMeasured by gms-bench 1.\n\n## Times\n\n| a |\nPlots: /tmp/x/report\n\n![b](b.svg)\n";
        assert_eq!(body(report, "/tmp/x"), "## Times\n\n| a |");
    }

    #[test]
    fn paragraphs_rows_and_columns_are_omitted() {
        let report = "Note: a\nb\n\nTimes.\n\n| after | min | max |\n| kill | 1 | 2 |\n| leave | 3 | 4 |\n";
        let abridged = abridge(report, &["Note:", "| kill |", "min"]);
        assert_eq!(abridged, "Times.\n\n| after | max |\n| leave | 4 |\n\n");
        assert_eq!(abridge("- legend\n- doubt\n\n- legend", &["- legend"]), "- doubt\n\n");
    }
}
