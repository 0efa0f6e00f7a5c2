//! Reloads keys, certificates, the HTTP secret and the services at SIGHUP, and notes which changes of `gms.toml` need a restart.
//!
//! A signal can't return an error, so the results become [`Remarks`], which `gms status` shows.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use gms_api::convert::warning;
use gms_http::daemon::{Remarks, Secret};
use tokio::signal::unix::Signal;
use tokio::sync::watch;

use super::health::Reloader;
use super::transport::Secrets;
use crate::args::RunArgs;
use crate::args::services::SERVICE;
use crate::args::settings::{self, Settings};
use crate::blocking::off_the_runtime;
use crate::files::read_secret;

/// The files that a member has read.
pub(super) struct Files {
    secrets: Option<Secrets>,
    /// The file of `--http-secret`, and the secret in use.
    http_secret: Option<(PathBuf, Secret)>,
    /// `gms.toml`, and what it said at the start.
    settings: Option<(PathBuf, Settings)>,
    /// Whether the named services are those of that file. A flag or a variable wins over it.
    follows_services: bool,
}

impl Files {
    pub(super) fn new(args: &RunArgs, secrets: Option<Secrets>, http_secret: Option<Secret>) -> Self {
        // A pipe can't be read again.
        let http_secret = args.outside.http_secret.clone().filter(|file| file.is_file()).zip(http_secret);
        let file = args.config.clone().or_else(settings::usual_file).filter(|file| file.is_file());
        let settings = file.map(|file| (file, Settings::of_start(args)));
        Self { secrets, http_secret, settings, follows_services: !args.overrides_services }
    }

    /// Reads them at each SIGHUP. The remarks on that replace those on the last time.
    pub(super) fn reload_at(self, mut hangup: Signal, services: Reloader, remarks: watch::Sender<Remarks>) {
        let files = Arc::new(self);
        tokio::spawn(async move {
            while hangup.recv().await.is_some() {
                let files = Arc::clone(&files);
                let services = services.clone();
                remarks.send_modify(|it| it.is_reloading = true);
                match off_the_runtime(move || files.reload(&services)).await {
                    Some(new) => remarks.send_modify(|Remarks { warnings, notes, is_reloading, .. }| {
                        *is_reloading = false;
                        warnings.retain(|it| it.kind != "reload_refused");
                        warnings.extend(new.warnings);
                        notes.retain(|it| it.kind != "restart_needed");
                        notes.extend(new.notes);
                    }),
                    None => {
                        remarks.send_modify(|it| it.is_reloading = false);
                        tracing::error!("no thread could be started to read the files; those in use stay")
                    }
                }
            }
        });
    }

    fn reload(&self, services: &Reloader) -> Remarks {
        let mut refusals = Vec::new();
        let mut remarks = Remarks::default();
        match &self.secrets {
            Some(secrets) => refusals.extend(secrets.reload().err()),
            None if self.http_secret.is_some() || self.settings.is_some() => {}
            None => {
                tracing::info!("SIGHUP: there is no key or certificate to read again; the member goes on")
            }
        }
        if let Some((file, secret)) = &self.http_secret {
            match read_secret(file) {
                Ok(read) => {
                    secret.replace(read);
                    tracing::info!("the HTTP secret was read again, and is in use");
                }
                Err(failure) => refusals.push(format!("{}; the secret in use stays", failure.sentence)),
            }
        }
        if let Some((file, started)) = &self.settings {
            match Settings::read(file) {
                Ok(now) if has_lost_everything(started, &now) => refusals.push(format!(
                    "{} has lost all its settings; those in use stay, until a restart loses them",
                    file.display()
                )),
                Ok(now) => {
                    let mut changed = started.differences(&now);
                    if self.follows_services {
                        changed.retain(|key| key != SERVICE);
                        refusals.extend(reload_services(file, &now, services).err());
                    }
                    remarks.notes.extend(unapplied(file, &changed));
                }
                Err(failure) => refusals.push(failure.sentence),
            }
        }
        for refusal in refusals {
            tracing::error!("{refusal}");
            let what = format!("The last reload was refused: {refusal}.");
            let next = "fix the file, and send SIGHUP again; with the package, run systemctl reload gms";
            remarks.warnings.push(warning("reload_refused", &what, next));
        }
        remarks
    }
}

/// Whether the file is empty by accident, as after a failed template. One that had only services may lose the last.
fn has_lost_everything(started: &Settings, now: &Settings) -> bool {
    now.flags().next().is_none() && started.flags().any(|flag| flag != SERVICE)
}

fn reload_services(file: &Path, settings: &Settings, reloader: &Reloader) -> Result<(), String> {
    let file = file.display();
    let services = settings.services();
    let names = Vec::from_iter(services.iter().map(|it| it.name.as_str())).join(", ");
    reloader.reload(services).map_err(|why| format!("{file}: {why}; the services in use stay"))?;
    if !names.is_empty() {
        tracing::info!("the services in {file} were read again, and are in use: {names}");
    }
    Ok(())
}

fn unapplied(file: &Path, changed: &[String]) -> Option<gms_api::Warning> {
    if changed.is_empty() {
        return None;
    }
    let what =
        format!("A reload does not apply the changes to {} in {}.", changed.join(", "), file.display());
    tracing::warn!("{what}");
    Some(warning("restart_needed", &what, "restart the member"))
}
