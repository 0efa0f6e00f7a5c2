//! `gms roles`, `gms drain`, `gms undrain` and `gms tag`.

use gms_core::roles::label;
use serde_json::{Map, Value, json};

use super::http::{Client, segment};
use crate::args::{At, DrainArgs, RolesArgs, RolesCommand, Secret, TagArgs, TagCommand};
use crate::exit::{Code, Failure};
use crate::output;
use crate::render::{Paint, roles_table};

/// `gms roles`
pub(crate) fn roles(args: &RolesArgs) -> Result<Code, Failure> {
    if let Some(RolesCommand::Move { role, to, at, secret }) = &args.command {
        let path = format!("/v1/roles/{}/move", segment(role));
        let answer = writer(at, secret)?.post(&path, Some(&json!({ "to": to })))?;
        let owner = answer["owner"].as_str().unwrap_or("its owner");
        let role = label(role);
        output::line(&format!("{owner} finishes its work on {role}, then {to} gets it (see gms roles)"))?;
        return Ok(Code::Success);
    }
    let roles = Client::new(&args.at, None)?.get("/v1/roles")?;
    output::line(&if args.json { roles.to_string() } else { roles_table(&roles, Paint(output::colour())) })?;
    Ok(Code::Success)
}

/// `gms drain`
pub(crate) fn drain(args: &DrainArgs) -> Result<Code, Failure> {
    let answer = writer(&args.at, &args.secret)?.post("/v1/drain", None)?;
    let name = answer["member"].as_str().unwrap_or("the member");
    output::line(&format!("{name} hands its roles over and gets no new ones; gms roles shows who has them"))?;
    Ok(Code::Success)
}

/// `gms undrain`
pub(crate) fn undrain(args: &DrainArgs) -> Result<Code, Failure> {
    let answer = writer(&args.at, &args.secret)?.post("/v1/undrain", None)?;
    output::line(&format!("{} can have roles again", answer["member"].as_str().unwrap_or("the member")))?;
    Ok(Code::Success)
}

/// `gms tag`
pub(crate) fn tag(args: &TagArgs) -> Result<Code, Failure> {
    let (client, change) = match &args.command {
        TagCommand::Set { tags, at, secret } => {
            let tags: Map<String, Value> = tags.iter().map(|(k, v)| (k.clone(), json!(v))).collect();
            (writer(at, secret)?, json!({ "set": tags }))
        }
        TagCommand::Remove { keys, at, secret } => (writer(at, secret)?, json!({ "remove": keys })),
    };
    let answer = client.post("/v1/tags", Some(&change))?;
    let tags = answer["tags"].as_object().into_iter().flatten();
    let tags: Vec<String> =
        tags.map(|(key, value)| format!("{key}={}", value.as_str().unwrap_or_default())).collect();
    let tags = if tags.is_empty() { String::from("none") } else { tags.join(" ") };
    output::line(&format!("tags of {}: {tags}", answer["member"].as_str().unwrap_or("the member")))?;
    Ok(Code::Success)
}

fn writer(at: &At, secret: &Secret) -> Result<Client, Failure> {
    Client::new(at, secret.http_secret.as_deref())
}
