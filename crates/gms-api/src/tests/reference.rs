//! Generates the reference page from the OpenAPI document.

use serde_json::Value;

use crate::testing::{document, event_name, items, resolve};

const UPDATE: &str = "GMS_UPDATE_SNAPSHOTS=1 cargo test -p gms-api --lib reference";
const INTRODUCTION: &str = "\
This page lists the [requests](#requests), [errors](#errors), [events](#events) and [types](#types) of
the [HTTP API](api.md#http). Members serve the same as OpenAPI at `/v1/openapi.json`. A field marked
with `?` may be missing, and also null unless its type says otherwise. Success is status 200, unless
another is given.
";
/// Shared rows that are shorter than this, in bytes, are quicker to read again than to look up.
const WORTH_A_LINK: usize = 150;

/// Table rows, with the name of their event or type.
type Shown = Vec<(String, Vec<String>)>;

#[test]
fn the_reference_page_is_current() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/http.md");
    if std::env::var_os("GMS_UPDATE_SNAPSHOTS").is_some() {
        std::fs::write(path, page()).unwrap();
    }
    assert!(std::fs::read_to_string(path).unwrap() == page(), "{path} is out of date: run {UPDATE}");
}

fn page() -> String {
    let mut page =
        format!("# HTTP reference\n\n<!-- Generated from gms-api by: {UPDATE} -->\n\n{INTRODUCTION}");
    page += &requests();
    let schemas = &document()["components"]["schemas"];
    page += "\n## Events\n\nEach [event](#event) has `at` and `me`, its name in `event`, and these fields.\n";
    let (mut earlier, mut shown) = (Shown::new(), Shown::new());
    for event in items(&schemas["EventKind"]["oneOf"]) {
        let (name, rows) = (event_name(event).unwrap().to_owned(), fields(event));
        page += &match earlier.iter().find(|(_, same)| *same == rows && !rows.is_empty()) {
            Some((first, _)) => {
                format!("\n### `{name}`\n\n{} It has the fields of {}.\n", description(event), link(first))
            }
            None => section(&format!("`{name}`"), event, &mut shown),
        };
        earlier.push((name, rows));
    }
    page += "\n## Types\n";
    // Types that only lend their fields to others need no section.
    let links = entries(schemas).fold(page.clone(), |all, (_, schema)| all + &fields(schema).concat());
    for (name, schema) in entries(schemas).filter(|(name, _)| links.contains(&link(name))) {
        page += &section(name, schema, &mut shown);
    }
    page
}

fn requests() -> String {
    let mut out =
        String::from("\n## Requests\n\n| request | takes | returns | meaning |\n| --- | --- | --- | --- |\n");
    let mut errors = std::collections::BTreeMap::new();
    for (path, methods) in entries(&document()["paths"]) {
        for (method, operation) in entries(methods) {
            let body = &operation["requestBody"]["content"]["application/json"]["schema"];
            let parameters = items(&operation["parameters"]).filter(|it| it["in"] != "path");
            let takes: Vec<_> =
                parameters.map(parameter).chain(body.get("$ref").map(|_| body_of(body))).collect();
            let mut responses = entries(&operation["responses"]);
            let (status, success) = responses.next().unwrap();
            let (media, content) = entries(&success["content"]).next().unwrap();
            let returns = if content["schema"]["type"] == "string" {
                format!("`{media}`")
            } else {
                body_of(&content["schema"])
            };
            let (method, takes, meaning) =
                (method.to_uppercase(), takes.join(" "), text(&operation["summary"]));
            let status = if status == "200" { String::new() } else { format!("{status}, ") };
            out += &format!("| `{method} {path}` | {takes} | {status}{returns} | {meaning} |\n");
            errors.extend(responses.map(|(status, error)| (status, description(error))));
        }
    }
    out += "\n## Errors\n\nThe body is a [Problem](#problem).\n\n| status | meaning |\n| --- | --- |\n";
    out.extend(errors.iter().map(|(status, meaning)| format!("| {status} | {meaning} |\n")));
    out
}

/// Describes a body in place if it has one field and one use. Its section would only repeat the request.
fn body_of(body: &'static Value) -> String {
    let schema = resolve(body);
    let is_used_once = document().to_string().matches(&body["$ref"].to_string()).count() == 1;
    match entries(&schema["properties"]).collect::<Vec<_>>()[..] {
        [(name, field)] if is_used_once => {
            let (name, kind) = name_and_type(schema, name, field);
            format!("{name} (JSON field, {kind}): {}", description(field))
        }
        _ => type_of(body),
    }
}

fn parameter(parameter: &Value) -> String {
    let meaning = description(parameter) + &description(&parameter["schema"]);
    format!("`{}` ({}): {meaning}", text(&parameter["name"]), text(&parameter["in"]))
}

fn section(title: &str, schema: &'static Value, shown: &mut Shown) -> String {
    let mut out = format!("\n### {title}\n\n{}\n", description(schema));
    let words: Vec<_> = items(&schema["examples"]).map(|word| format!("`{}`", text(word))).collect();
    if !words.is_empty() {
        out += &format!("Known values: {}.\n", words.join(", "));
    }
    let mut rows = fields(schema);
    for (other, theirs) in shown.iter() {
        if rows.iter().filter(|row| theirs.contains(row)).map(String::len).sum::<usize>() >= WORTH_A_LINK {
            let shared: Vec<_> = rows.extract_if(.., |row| theirs.contains(row)).collect();
            let names: Vec<_> = shared.iter().filter_map(|row| row.split(' ').nth(1)).collect();
            out += &format!("Fields as in {}: {}.\n", link(other), names.join(", "));
        }
    }
    if !rows.is_empty() {
        out += &format!("\n| field | type | meaning |\n| --- | --- | --- |\n{}", rows.concat());
    }
    shown.push((title.replace('`', ""), rows));
    out
}

fn fields(schema: &'static Value) -> Vec<String> {
    let schema = resolve(schema);
    let mut rows: Vec<String> = items(&schema["allOf"]).flat_map(fields).collect();
    // An event's name is its heading.
    for (name, field) in entries(&schema["properties"]).filter(|(_, field)| field.get("enum").is_none()) {
        let (name, kind) = name_and_type(schema, name, field);
        rows.push(format!("| {name} | {kind} | {} |\n", description(field)));
    }
    rows
}

fn name_and_type(parent: &'static Value, name: &str, field: &Value) -> (String, String) {
    let kind = type_of(field);
    if items(&parent["required"]).any(|it| it == name) {
        return (format!("`{name}`"), kind);
    }
    // Most optional fields may be null, which the introduction says once.
    let kind = kind.strip_suffix(" or null").map_or_else(|| format!("non-null {kind}"), String::from);
    (format!("`{name}`?"), kind)
}

fn type_of(schema: &Value) -> String {
    let reference = schema["$ref"].as_str().or_else(|| schema["title"].as_str());
    if let Some(name) = reference.and_then(|path| path.rsplit('/').next()) {
        return link(name);
    }
    let kinds = items(&schema["type"]).chain([&schema["type"]]).filter_map(Value::as_str);
    let kinds = kinds.map(|kind| {
        if kind == "array" { format!("list of {}", type_of(&schema["items"])) } else { kind.into() }
    });
    let mut kinds: Vec<_> = kinds.chain(items(&schema["oneOf"]).map(type_of)).collect();
    kinds.sort_by_key(|kind| kind == "null");
    if kinds.is_empty() { "JSON".into() } else { kinds.join(" or ") }
}

fn description(schema: &Value) -> String {
    let found = [schema].into_iter().chain(items(&schema["oneOf"])).find_map(|it| it.get("description"));
    found.map(text).unwrap_or_default()
}

fn link(name: &str) -> String {
    format!("[{name}](#{})", name.to_lowercase())
}

fn text(value: &Value) -> String {
    value.as_str().unwrap().replace('\n', " ")
}

fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}
