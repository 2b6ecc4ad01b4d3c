//! `synod ca`: a cluster's certificate authority, on files.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::{Args, Subcommand};
use serde::Serialize;
use synod::transport::{
    AUTHORITY_FILE, AUTHORITY_KEY_FILE, Authority, Certificate, PeerName, Role, Validity, pem,
};
use time::OffsetDateTime;

use crate::failure::Failure;
use crate::output::{Form, note, print, print_json};
use crate::table::{Align, Table};

/// Creates a cluster's certificate authority, and issues and shows certificates.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  synod ca init --dir ca --cluster shop
  synod ca issue --dir ca --name node-1 --out node-1")]
pub(crate) struct CaCommand {
    #[command(subcommand)]
    action: CaAction,
}

#[derive(Subcommand, Debug)]
enum CaAction {
    /// Creates an authority: its certificate ca.pem for all nodes, and its secret key ca-key.pem.
    ///
    /// Keep ca-key.pem off the nodes: it can issue certificates for new members.
    Init {
        /// Directory for the two files. Existing files are not replaced.
        #[arg(long, value_name = "DIR")]
        dir: PathBuf,
        /// Name of the cluster: 1 to 63 of a-z, 0-9 and inner hyphens.
        #[arg(long, value_name = "NAME")]
        cluster: String,
        /// Days for which the certificate is valid. Maximum 36,500.
        #[arg(long, default_value_t = 3650, value_parser = clap::value_parser!(u32).range(1..=36500))]
        days: u32,
    },
    /// Issues a certificate and its key: NAME.pem and NAME-key.pem.
    Issue {
        /// Directory of the authority.
        #[arg(long, value_name = "DIR")]
        dir: PathBuf,
        /// Name of the node or client: 1 to 63 of a-z, 0-9 and inner hyphens.
        #[arg(long, value_name = "NODE")]
        name: String,
        /// Issue it for a client, which is no member of the cluster.
        #[arg(long)]
        client: bool,
        /// Days for which the certificate is valid. Maximum 36,500.
        #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=36500))]
        days: u32,
        /// Directory for the two files. Default: the directory of the authority.
        #[arg(long, value_name = "DIR")]
        out: Option<PathBuf>,
    },
    /// Joins the certificates of several authorities in one file, so that nodes trust all of them.
    Bundle {
        /// Certificates of the authorities.
        #[arg(required = true, value_name = "FILE")]
        authorities: Vec<PathBuf>,
        /// File to write. An existing file is not replaced.
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Shows what the certificates in a PEM file contain.
    Inspect {
        /// PEM file.
        file: PathBuf,
    },
}

/// A certificate as programs see it.
#[derive(Debug, Serialize)]
struct Contents {
    name: String,
    role: &'static str,
    cluster: String,
    issuer: String,
    not_before: u64,
    not_after: u64,
    expired: bool,
    serial: String,
    sha256: String,
}

impl CaCommand {
    /// Does it.
    ///
    /// # Errors
    /// The sentence names the file and the reason.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        match self.action {
            CaAction::Init { dir, cluster, days } => {
                Authority::create(&cluster, Validity::days(days))
                    .and_then(|authority| authority.save(&dir))?;
                written(&[dir.join(AUTHORITY_FILE), dir.join(AUTHORITY_KEY_FILE)], form)
            }
            CaAction::Issue { dir, name, client, days, out } => {
                let peer = PeerName::new(&name).ok_or_else(|| {
                    Failure::new(format!(
                        "--name: {name:?} is no name: 1 to 63 of a-z, 0-9 and inner hyphens"
                    ))
                })?;
                let role = if client { Role::Client } else { Role::Member };
                let out = out.unwrap_or_else(|| dir.clone());
                let validity = Validity::days(days);
                let authority = Authority::load(&dir)?;
                let end = end_of(&authority, &dir)?;
                authority.issue(&peer, role, validity)?.save(&out)?;
                if let Some(warning) = outlives(validity.not_after, end) {
                    note(format_args!("synod: {name}.pem {warning}"));
                }
                written(&[out.join(format!("{name}.pem")), out.join(format!("{name}-key.pem"))], form)
            }
            CaAction::Bundle { authorities, out } => {
                bundle(&authorities, &out)?;
                written(&[out], form)
            }
            CaAction::Inspect { file } => {
                let pem = read(&file)?;
                let now = unix_seconds(SystemTime::now());
                let found = Certificate::inspect(&pem, &file.display().to_string())?;
                let contents: Vec<Contents> =
                    found.into_iter().map(|found| Contents::of(found, now)).collect();
                match form {
                    Form::People => print(contents.iter().map(Contents::text).collect::<Vec<_>>().join("\n")),
                    Form::Programs => print_json(&contents),
                }
            }
        }
    }
}

impl Contents {
    fn of(certificate: Certificate, now: u64) -> Self {
        let (name, role, cluster) = match (certificate.subject, certificate.authority_of) {
            (Some(subject), _) => {
                let role = match subject.role {
                    Role::Member => "member",
                    Role::Client => "client",
                };
                (subject.name.to_string(), role, subject.cluster)
            }
            (None, Some(cluster)) => (cluster.clone(), "authority", cluster),
            (None, None) => (certificate.dns_names.join(", "), "none of a synod cluster", String::new()),
        };
        let not_after = unix_seconds(certificate.not_after);
        Self {
            name,
            role,
            cluster,
            issuer: certificate.issuer,
            not_before: unix_seconds(certificate.not_before),
            not_after,
            expired: not_after < now,
            serial: certificate.serial,
            sha256: certificate.fingerprint,
        }
    }

    fn text(&self) -> String {
        let mut table = Table::new(&[("certificate", Align::Left), ("", Align::Left)]);
        let until = if self.expired { "expired" } else { "valid until" };
        for (name, value) in [
            ("name", self.name.clone()),
            ("role", self.role.to_owned()),
            ("cluster", self.cluster.clone()),
            ("issuer", self.issuer.clone()),
            ("valid from", date(self.not_before)),
            (until, date(self.not_after)),
            ("serial", self.serial.clone()),
            ("sha256", self.sha256.clone()),
        ] {
            table.row(vec![name.to_owned(), value]);
        }
        table.render()
    }
}

/// When an authority that may issue ends.
fn end_of(authority: &Authority, dir: &Path) -> Result<SystemTime, Failure> {
    let file = dir.join(AUTHORITY_FILE);
    let contents = Certificate::inspect(authority.certificate_pem(), &file.display().to_string())?.remove(0);
    if contents.not_after >= SystemTime::now() {
        return Ok(contents.not_after);
    }
    Err(Failure::new(format!(
        "{}: the authority expired on {}, and no node accepts what it issues: make another one with `synod ca init --dir NEW --cluster {}`, \
         and issue every certificate from it",
        file.display(),
        date(unix_seconds(contents.not_after)),
        authority.cluster()
    )))
}

/// What is wrong with a certificate that is valid longer than its authority, by a day at least.
fn outlives(end: SystemTime, authority: SystemTime) -> Option<String> {
    let day = Duration::from_secs(86_400);
    end.duration_since(authority).ok().filter(|longer| *longer >= day)?;
    let (end, authority) = (date(unix_seconds(end)), date(unix_seconds(authority)));
    Some(format!(
        "is valid until {end}, but its authority until {authority} only: nodes refuse it from then on, unless `synod ca init` has made another one before"
    ))
}

/// Writes the certificates of authorities of one cluster to a file that was not there.
fn bundle(authorities: &[PathBuf], out: &Path) -> Result<(), Failure> {
    let (mut text, mut cluster) = (String::new(), None);
    for file in authorities {
        let pem = read(file)?;
        for certificate in Certificate::inspect(&pem, &file.display().to_string())? {
            let of = certificate.authority_of.ok_or_else(|| {
                Failure::new(format!("{} holds a certificate that is no authority's", file.display()))
            })?;
            if certificate.not_after < SystemTime::now() {
                note(format_args!(
                    "synod: {}: this authority has expired, and nodes accept nothing from it",
                    file.display()
                ));
            }
            let first = cluster.get_or_insert_with(|| of.clone());
            if *first != of {
                return Err(Failure::new(format!(
                    "{} is of the cluster {of:?}, the one before of {first:?}",
                    file.display()
                )));
            }
        }
        text.push_str(pem.trim_end());
        text.push('\n');
    }
    let mut file = fs::OpenOptions::new()
        .write(true)
        .create_new(true)
        .open(out)
        .map_err(|error| Failure::at(out, "make it", error))?;
    file.write_all(text.as_bytes()).map_err(|error| Failure::at(out, "write it", error))
}

fn read(file: &Path) -> Result<String, Failure> {
    pem::read(file).map_err(|error| Failure::at(file, "read it", error))
}

fn written(files: &[PathBuf], form: Form) -> Result<(), Failure> {
    match form {
        Form::People => {
            print(files.iter().map(|file| format!("wrote {}\n", file.display())).collect::<String>())
        }
        Form::Programs => print_json(&serde_json::json!({ "written": files })),
    }
}

fn unix_seconds(instant: SystemTime) -> u64 {
    instant.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

/// The day and minute in UTC.
fn date(seconds: u64) -> String {
    match OffsetDateTime::from_unix_timestamp(i64::try_from(seconds).unwrap_or(i64::MAX)) {
        Ok(time) => format!("{} {:02}:{:02} UTC", time.date(), time.hour(), time.minute()),
        Err(_) => "after the year 9999".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_those_of_the_calendar() {
        for (seconds, text) in [
            (0, "1970-01-01 00:00 UTC"),
            (951_782_400, "2000-02-29 00:00 UTC"),
            (1_709_251_199, "2024-02-29 23:59 UTC"),
            (4_107_542_400, "2100-03-01 00:00 UTC"),
        ] {
            assert_eq!(date(seconds), text);
        }
    }

    #[test]
    fn an_authority_issues_what_inspect_reads() {
        let authority = Authority::create("shop", Validity::days(10)).unwrap();
        let name = PeerName::new("till-1").unwrap();
        let credential = authority.issue(&name, Role::Client, Validity::days(1)).unwrap();
        let found = Certificate::inspect(&credential.certificate_pem, "test").unwrap().remove(0);
        let expiry = unix_seconds(found.not_after);
        let contents = Contents::of(found.clone(), expiry);
        assert_eq!(
            (contents.name.as_str(), contents.role, contents.cluster.as_str()),
            ("till-1", "client", "shop")
        );
        assert!(!contents.expired && contents.text().contains("valid until"));
        assert!(Contents::of(found, expiry + 1).text().contains("expired"));
    }

    #[test]
    fn an_authority_that_has_expired_issues_nothing_and_one_that_expires_first_is_told() {
        let (directory, now) = (tempfile::tempdir().unwrap(), SystemTime::now());
        let day = Duration::from_secs(86_400);
        let expired = Validity { not_before: now - 2 * day, not_after: now - day };
        Authority::create("shop", expired).unwrap().save(directory.path()).unwrap();
        let issue = CaAction::Issue {
            dir: directory.path().to_owned(),
            name: "a".into(),
            client: false,
            days: 1,
            out: None,
        };
        let refusal = CaCommand { action: issue }.run(Form::Programs).unwrap_err().to_string();
        assert!(refusal.contains("ca init --dir NEW --cluster shop"), "{refusal}");
        assert!(!directory.path().join("a.pem").exists());
        assert_eq!(outlives(now + day - Duration::from_secs(1), now), None);
        assert_eq!(outlives(now, now + day), None);
        assert!(outlives(now + day, now).unwrap().contains("its authority until"));
    }

    #[test]
    fn a_bundle_holds_authorities_of_one_cluster_and_nothing_else() {
        let directory = tempfile::tempdir().unwrap();
        let file = |name: &str| directory.path().join(name);
        for (sub, cluster) in [("old", "shop"), ("new", "shop"), ("other", "bank")] {
            Authority::create(cluster, Validity::days(1)).unwrap().save(&file(sub)).unwrap();
        }
        let name = PeerName::new("a").unwrap();
        let authority = Authority::load(&file("old")).unwrap();
        authority.issue(&name, Role::Member, Validity::days(1)).unwrap().save(&file("old")).unwrap();
        let out = file("both.pem");
        bundle(&[file("old/ca.pem"), file("new/ca.pem")], &out).unwrap();
        let found = Certificate::inspect(&read(&out).unwrap(), "test").unwrap();
        assert_eq!(found.iter().filter(|found| found.authority_of.as_deref() == Some("shop")).count(), 2);
        for (files, words) in [
            (["old/ca.pem", "other/ca.pem"], "bank"),
            (["old/ca.pem", "old/a.pem"], "no authority"),
            (["old/ca.pem", "new/ca.pem"], "both.pem"),
        ] {
            let refusal = bundle(&files.map(file), &out).unwrap_err().to_string();
            assert!(refusal.contains(words), "{refusal}");
        }
    }

    #[test]
    fn nothing_is_overwritten_and_the_file_is_named() {
        let directory = tempfile::tempdir().unwrap();
        let init = || CaCommand {
            action: CaAction::Init { dir: directory.path().to_owned(), cluster: "shop".into(), days: 1 },
        };
        init().run(Form::Programs).unwrap();
        let refusal = init().run(Form::Programs).unwrap_err().to_string();
        assert!(refusal.contains("ca-key.pem") && refusal.contains("exists"), "{refusal}");
    }
}
