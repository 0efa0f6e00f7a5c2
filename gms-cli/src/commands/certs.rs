//! `gms certs`: a CA and certificates of members, for QUIC.

use std::fs::OpenOptions;
use std::io::{IsTerminal as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use gms_api::client::Client;
use gms_quic::certs::{self, CertsError, Pem, Validity};
use gms_text::permissions;
use gms_x509::{Stage, dates};

use crate::args::{CertsArgs, CertsCommand};
use crate::exit::{Code, Failure};
use crate::render::{certificates_table, show};
use crate::{output, remote};

/// Who may read certificates, and who keys.
const CERT_MODE: u32 = 0o644;
const KEY_MODE: u32 = 0o600;

pub(crate) fn command(args: &CertsArgs) -> Result<Code, Failure> {
    match &args.what {
        CertsCommand::Ca { out, valid_for } => {
            let made = certs::authority("gms CA", Validity::for_next(*valid_for)).map_err(refused)?;
            write(out, "ca", &made)?;
        }
        CertsCommand::Member { name, cluster, hosts, ca, out, valid_for } => {
            if name.is_empty() || name == "ca" || name.contains(['/', '\\']) || name.starts_with('.') {
                return Err(Failure::usage(format!("{name:?} can't be a file's name: choose another name")));
            }
            gms_core::config::Config::new(cluster.clone())
                .validate()
                .map_err(|error| Failure::usage(crate::exit::config_sentence(&error)))?;
            let ca_file = ca.join("ca.pem");
            let ca = Pem { cert: read(&ca_file)?, key: read_key(&ca.join("ca.key"))? };
            let made = certs::member_with_hosts(&ca, cluster, name, hosts, Validity::around_now(*valid_for));
            let made = made.map_err(refused)?;
            if let Some(warning) = authority_warning(&made, &ca, &ca_file) {
                output::warn(&warning);
            }
            write(out, name, &made)?;
            if std::io::stdout().is_terminal() {
                output::one_line(&flags_for(&out.join(name), &ca_file, cluster))?;
            }
        }
        CertsCommand::Status { json, at } => {
            let certificates = remote::reader(at)?.ask(Client::certificates)?;
            output::line(&show(&certificates, *json, certificates_table))?;
        }
    }
    Ok(Code::Success)
}

/// Says how a member uses the new files, whose path without the extension is `stem`.
fn flags_for(stem: &Path, ca: &Path, cluster: &str) -> String {
    let files = [stem.with_added_extension("pem"), stem.with_added_extension("key"), ca.into()];
    let [cert, key, ca] = files.map(|file| gms_text::argument(&file.to_string_lossy()));
    let cluster = gms_text::argument(cluster);
    format!(
        "start the member with --transport quic --cluster {cluster} --tls-cert {cert} --tls-key {key} --tls-ca {ca}"
    )
}

/// Returns a warning if the CA does not cover the new certificate's lifetime.
///
/// Even an expired CA is no error, because the members may have a renewed one with the same key.
fn authority_warning(made: &Pem, ca: &Pem, file: &Path) -> Option<String> {
    let (file, now) = (file.display(), dates::now());
    // While a CA is being replaced, its file holds two. Only the one that has signed counts.
    let Some(path) = gms_x509::Path::from_pem(&made.cert, &gms_text::pem(ca.cert.as_bytes()), now) else {
        return Some(format!(
            "no CA in {file} verifies the new certificate: check that the first one belongs to ca.key"
        ));
    };
    let signer = &path.authority;
    let (start, end) = (dates::stamp(signer.not_before), dates::stamp(signer.not_after));
    let trouble = match signer.stage(now) {
        Stage::Expired => format!(
            "expired at {end}, so no member can use the new certificate for QUIC: make a new CA with `gms certs ca`"
        ),
        Stage::NotYetValid => format!("is not valid before {start}: install the certificate after that"),
        _ if signer.not_after < path.leaf.not_after => {
            format!("expires at {end}, before the new certificate: replace the CA by then")
        }
        Stage::Fresh | Stage::Expiring => return None,
    };
    Some(format!("the CA {:?} in {file} {trouble}", signer.subject))
}

fn refused(error: CertsError) -> Failure {
    Failure::fault(error.to_string())
}

fn read(file: &Path) -> Result<String, Failure> {
    crate::files::read_text(file).map_err(|error| {
        Failure::usage(format!(
            "{} can't be read ({error}): name with --ca the folder that `gms certs ca` wrote to",
            file.display()
        ))
    })
}

fn read_key(file: &Path) -> Result<String, Failure> {
    let key = read(file)?;
    permissions::check_secret(file).map_err(|why| Failure::usage(format!("{}: {why}", file.display())))?;
    Ok(key)
}

/// Writes both files. What is there already stays: a lost CA key can't be made again.
fn write(dir: &Path, name: &str, made: &Pem) -> Result<(), Failure> {
    std::fs::create_dir_all(dir).map_err(|error| unwritable(dir, error))?;
    let (cert, key) = (dir.join(format!("{name}.pem")), dir.join(format!("{name}.key")));
    for file in [&cert, &key] {
        if file.exists() {
            return Err(Failure::usage(format!(
                "{} exists: move it away first, or choose another --out",
                file.display()
            )));
        }
    }
    create(&key, KEY_MODE, &made.key)?;
    create(&cert, CERT_MODE, &made.cert)?;
    output::line(&format!("wrote {} and {}", cert.display(), key.display()))
}

fn create(file: &PathBuf, mode: u32, text: &str) -> Result<(), Failure> {
    OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(file)
        .and_then(|mut opened| {
            opened.write_all(text.as_bytes())?;
            gms_text::durable::sync(&opened, file)
        })
        .map_err(|error| unwritable(file, error))
}

fn unwritable(path: &Path, error: std::io::Error) -> Failure {
    let error = permissions::explain(path, error);
    Failure::fault(format!("{} can't be written ({error}): choose another --out", path.display()))
}
