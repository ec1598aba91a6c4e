//! Checks the links of all Markdown files as GitHub resolves them. `.ci/site` checks the links of the built site.

use std::{
    collections::HashSet,
    path::{Path, PathBuf},
};

use kperf_tests::repo_root;

use super::page_parser::Page;

/// The destinations of a page's links and images, except for URLs.
fn local_links(page: &Page) -> Vec<String> {
    let mut links = Vec::new();
    for paragraph in page.paragraphs() {
        // Every second part is a code span.
        let prose: String = paragraph.split('`').step_by(2).collect();
        let destinations = prose
            .split("](")
            .skip(1)
            .filter_map(|rest| rest.split(')').next());
        links.extend(
            destinations
                .filter(|link| !link.contains(':'))
                .map(str::to_owned),
        );
    }
    links
}

/// Returns the canonical path of the file that a link names, if that file exists.
fn resolve(page: &Page, file: &str) -> Option<PathBuf> {
    let source = repo_root().join(&page.path);
    let target = if file.is_empty() {
        source
    } else {
        source.parent()?.join(file)
    };
    target.canonicalize().ok()
}

/// The anchors that GitHub generates for the headings of a page.
fn anchors(page: &Page) -> HashSet<String> {
    let mut anchors = HashSet::new();
    for paragraph in page.paragraphs() {
        for heading in paragraph.lines().filter(|line| line.starts_with('#')) {
            let slug = heading
                .trim_start_matches('#')
                .trim()
                .to_lowercase()
                .replace(' ', "-")
                .replace(|c: char| !c.is_alphanumeric() && c != '-' && c != '_', "");
            let (mut anchor, mut repeats) = (slug.clone(), 0);
            while !anchors.insert(anchor) {
                repeats += 1;
                anchor = format!("{slug}-{repeats}");
            }
        }
    }
    anchors
}

#[test]
fn links_and_anchors_resolve() {
    let pages = Page::read_all();
    let mut broken = Vec::new();
    for page in &pages {
        for link in local_links(page) {
            let (file, anchor) = link.split_once('#').unwrap_or((&link, ""));
            let has_anchor = |target: PathBuf| {
                let target = pages
                    .iter()
                    .find(|other| resolve(other, "").as_ref() == Some(&target));
                target.is_some_and(|target| anchors(target).contains(anchor))
            };
            if !resolve(page, file).is_some_and(|target| anchor.is_empty() || has_anchor(target)) {
                broken.push(format!("{}: broken link to {link}", page.path.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn table_of_contents_lists_every_page() {
    let pages = Page::read_all();
    let summary_path = Path::new("docs/SUMMARY.md");
    let summary = pages.iter().find(|page| page.path == summary_path).unwrap();
    let listed: HashSet<_> = local_links(summary)
        .iter()
        .map(|link| resolve(summary, link))
        .collect();
    let missing: Vec<_> = pages
        .iter()
        .filter(|page| page.path.starts_with("docs") && page.path != summary_path)
        .filter(|page| !listed.contains(&resolve(page, "")))
        .map(|page| &page.path)
        .collect();
    assert!(missing.is_empty(), "add to docs/SUMMARY.md: {missing:?}");
}
