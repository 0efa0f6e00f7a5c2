//! Changes this member's tags, and keeps the result of its checks true.
//!
//! The tags `service` and `port` say what the member checks. If they changed alone, one view would give a new port the old
//! one's pass, and followers would remember it as a port that has served. So the result changes in the same step.

use gms_api::convert::{self, HEALTH_TAG};
use gms_api::{TagsAccepted, TagsRequest};
use gms_core::CommandError;
use gms_core::event::State;
use gms_core::member::{CheckResult, RESULT_TAGS, ShortForm, is_services_tag};

use super::call::Call;
use crate::problem::Problem;

pub(super) async fn change(call: Call<TagsRequest>) -> Result<TagsAccepted, Problem> {
    const SHAPE: &str = r#"send {"set": {"KEY": "VALUE"}} or {"remove": ["KEY"]}"#;
    let TagsRequest { set, mut remove, .. } = call.body(SHAPE)?;
    if set.is_empty() && remove.is_empty() {
        return Err(Problem::invalid(format!("no tag is named: {SHAPE}")));
    }
    let (control, extras) = (&call.app.control, &call.app.extras);
    let names_result = set.contains_key(HEALTH_TAG) || remove.iter().any(|key| key == HEALTH_TAG);
    let has_check = extras.config.as_ref().is_some_and(|it| it.has_health_check == Some(true));
    if has_check && names_result {
        return Err(Problem::conflict(format!(
            "the health check sets the tag {HEALTH_TAG}: use another key"
        )));
    }
    let status = call.app.status().await?;
    // The member would keep the tags for later, but a script takes success to mean that others get them.
    if !matches!(status.state, State::Member | State::Resting) {
        return Err(super::own::refusal(CommandError::NotNow));
    }
    let set = Vec::from_iter(set);
    // No view may show the last change yet.
    let old = control.change_tags(Vec::new(), Vec::new()).await?;
    let kept = old.iter().filter(|(key, _)| !remove.contains(key));
    let [old, new] = [&old, &Vec::from_iter(kept.chain(&set).cloned())].map(|tags| ShortForm::new(tags));
    let is_checked = |form: &ShortForm| has_check || extras.watches_port && form.is_whole();
    if is_checked(&new) && names_result {
        return Err(Problem::conflict(format!(
            "the watch of the port sets the tag {HEALTH_TAG}: to set it yourself, restart with watch_port = false"
        )));
    }
    let mut result = Vec::new();
    if is_checked(&new) && (old.port != new.port || !is_checked(&old)) {
        result = CheckResult::Unchecked.tags();
    }
    if !result.is_empty() || is_checked(&old) && !is_checked(&new) {
        remove.extend(RESULT_TAGS.map(String::from));
    }
    let tags = match control.change_tags([set.clone(), result].concat(), remove.clone()).await {
        // Without room for all of the result, the check publishes what fits.
        Err(CommandError::Record(_)) => {
            remove.retain(|key| key != HEALTH_TAG || names_result);
            control.change_tags(set, remove).await?
        }
        changed => changed?,
    };
    let own_tags = tags.into_iter().filter(|(key, _)| !is_services_tag(key));
    Ok(convert::tags_accepted(status.me.name, own_tags.collect()))
}
