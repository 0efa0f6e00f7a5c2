//! Refuses the query parameters that a route does not take.
//!
//! A caller that asks for `/v1/serving?service=web` and gets every member sends requests to all of them. So one
//! table has the parameters of all routes, and every request is checked against it before its handler runs.

use axum::extract::Query;
use axum::http::{StatusCode, Uri};
use gms_api::routes::{self as r, Spec};
use gms_core::member::tags;

use crate::problem::Problem;

const OF_LISTS: &[&str] = &["tag", "after", "wait_ms", "stale_of"];
/// The routes that take parameters.
const KNOWN: [(Spec, &[&str]); 9] = [
    (r::TARGETS.spec, &["tag"]),
    (r::VIEW.spec, &["follows", "held"]),
    (r::MEMBERS.spec, OF_LISTS),
    (r::SERVING.spec, OF_LISTS),
    (r::HISTORY.spec, &["views", "events"]),
    (r::EVENTS.spec, &["quiet", "watcher", "follows"]),
    (r::ROLES.spec, &["candidates"]),
    (r::OPEN_CLAIM.spec, &["renew"]),
    (r::CLAIM.spec, &["after", "wait_ms"]),
];
/// Links add their own to a page, and Prometheus sends those of its scrape job. A refused probe of liveness would
/// restart the member.
const TAKE_ANY: [Spec; 3] = [r::DASHBOARD.spec, r::METRICS.spec, r::HEALTHY.spec];
/// Browsers' libraries add this one to get past caches.
const CACHE_BUSTER: &str = "_";

fn known(path: &str) -> &'static [&'static str] {
    KNOWN.iter().find(|(spec, _)| spec.path == path).map_or(&[], |(_, names)| names)
}

pub(super) fn check(spec: Spec, uri: &Uri) -> Result<(), Problem> {
    if uri.query().is_none() || TAKE_ANY.iter().any(|it| it.path == spec.path) {
        return Ok(());
    }
    let Query(pairs) = Query::<Vec<(String, String)>>::try_from_uri(uri)
        .map_err(|error| Problem::new(error.status(), error.body_text()))?;
    let known = known(spec.path);
    let Some((name, value)) =
        pairs.iter().find(|(name, _)| name != CACHE_BUSTER && !known.contains(&&**name))
    else {
        return Ok(());
    };
    let advice = match known {
        [] => "leave it out".into(),
        ["tag", ..] => format!("it takes {}; for a tag, write tag={name}={value}", known.join(", ")),
        _ => format!("it takes {}", known.join(", ")),
    };
    Err(bad_request(&format!("{} has no parameter {name:?}: {advice}", spec.path)))
}

/// Parses the parameter `tag`.
pub(super) fn filter(tag: Option<&str>) -> Result<Vec<(String, String)>, Problem> {
    tags::parse_filter(tag.unwrap_or_default()).map_err(|why| bad_request(&why))
}

fn bad_request(detail: &str) -> Problem {
    Problem::new(StatusCode::BAD_REQUEST, gms_text::excerpt(detail))
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    #[test]
    fn every_documented_parameter_is_known() {
        let document: Value = gms_api::openapi().parse().unwrap();
        let mut count = 0;
        for (path, methods) in document["paths"].as_object().unwrap() {
            let parameters = methods["get"]["parameters"].as_array().into_iter().flatten();
            for name in parameters.filter(|it| it["in"] == "query").filter_map(|it| it["name"].as_str()) {
                assert!(super::known(path).contains(&name), "{path}?{name}");
                count += 1;
            }
        }
        assert!(count > 10, "{count}");
    }
}
