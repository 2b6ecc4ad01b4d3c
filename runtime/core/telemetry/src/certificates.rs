//! Reports the expiry of a node's certificates, as a metric and as warnings in its log.
//!
//! Judges nobody: that is done when a connection begins.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use parking_lot::Mutex;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use synod_transport::Certificate;

/// How long before its end a certificate is warned of.
const WARNED: i64 = 30 * DAY;
/// How often.
pub const PERIOD: Duration = Duration::from_secs(DAY.unsigned_abs());
const DAY: i64 = 86_400;
const RESTART: &str = "put another one there, and start the node again";

/// What a certificate is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The node shows it to its peers.
    Node,
    /// It is that of an authority whose certificates the node accepts.
    Authority,
    /// The node shows it to HTTP clients.
    Http,
}

/// The time since the Unix epoch.
pub(super) type Wall = Arc<dyn Fn() -> Duration + Send + Sync>;

/// The certificates by which a node lives. Clones share them.
#[derive(Clone)]
pub struct Certificates {
    wall: Wall,
    held: Arc<Mutex<Vec<HeldCertificate>>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct HeldCertificate {
    usage: Usage,
    serial: String,
    /// In seconds since the Unix epoch.
    end: i64,
    /// From when it is a problem. Issuers renew earlier, usually with a third of the validity left.
    overdue: i64,
}

/// What a held certificate is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Usage {
    Purpose(Purpose),
    /// It is in the file that a key of the node's configuration names.
    Setting {
        key: &'static str,
        label: &'static str,
        advice: &'static str,
    },
}

impl Certificates {
    pub(super) fn new(wall: Wall) -> Self {
        Self { wall, held: Arc::default() }
    }

    /// Lets these certificates take the place of those for the same purpose, and warns of those that end soon.
    pub fn hold<'a>(&self, purpose: Purpose, certificates: impl IntoIterator<Item = &'a Certificate>) {
        self.replace(Usage::Purpose(purpose), certificates);
    }

    /// As [`Certificates::hold`], for a file that the node reads only at its start. Warnings name the setting `key`, and the metric has
    /// `label` as its purpose.
    pub fn hold_setting<'a>(
        &self,
        key: &'static str,
        label: &'static str,
        certificates: impl IntoIterator<Item = &'a Certificate>,
    ) {
        self.replace(Usage::Setting { key, label, advice: RESTART }, certificates);
    }

    /// The same for a file that the node reads again when it changes.
    #[doc(hidden)]
    pub fn hold_reloaded(&self, key: &'static str, label: &'static str, certificate: &Certificate) {
        self.hold_all_reloaded(key, label, std::slice::from_ref(certificate));
    }

    /// The same for a file with several certificates.
    #[doc(hidden)]
    pub fn hold_all_reloaded(&self, key: &'static str, label: &'static str, certificates: &[Certificate]) {
        self.replace(Usage::Setting { key, label, advice: "put another one there" }, certificates);
    }

    fn replace<'a>(&self, usage: Usage, certificates: impl IntoIterator<Item = &'a Certificate>) {
        let hold = |certificate: &Certificate| {
            let end = seconds(certificate.not_after.duration_since(UNIX_EPOCH).unwrap_or_default());
            let validity = certificate.not_after.duration_since(certificate.not_before).unwrap_or_default();
            let overdue = end - WARNED.min(seconds(validity) / 4);
            HeldCertificate { usage, serial: certificate.serial.clone(), end, overdue }
        };
        let new: Vec<HeldCertificate> = certificates.into_iter().map(hold).collect();
        self.warn_of(&new);
        let mut held = self.held.lock();
        held.retain(|held| held.usage != usage);
        held.extend(new);
    }

    /// The warnings of the certificates that should have been renewed by now.
    #[doc(hidden)]
    pub fn overdue(&self) -> Vec<String> {
        let now = self.now();
        self.held().iter().filter(|it| now >= it.overdue).filter_map(|it| it.warning(now)).collect()
    }

    /// The warning about the node's own certificate, once peers refuse it.
    #[doc(hidden)]
    #[must_use]
    pub fn expired_identity(&self) -> Option<String> {
        let now = self.now();
        self.held().iter().find(|it| it.usage == Usage::Purpose(Purpose::Node) && it.end < now)?.warning(now)
    }

    /// Warns of every certificate that ends soon or has ended.
    #[doc(hidden)]
    pub fn warn(&self) {
        self.warn_of(&self.held());
    }

    fn warn_of(&self, held: &[HeldCertificate]) {
        for certificate in held {
            if let Some(warning) = certificate.warning(self.now()) {
                tracing::warn!(serial = certificate.serial, "{warning}");
            }
        }
    }

    fn held(&self) -> Vec<HeldCertificate> {
        self.held.lock().clone()
    }

    fn now(&self) -> i64 {
        seconds((self.wall)())
    }
}

fn seconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_secs()).unwrap_or(i64::MAX)
}

impl HeldCertificate {
    /// What operators have to see to, if the end is near.
    fn warning(&self, now: i64) -> Option<String> {
        let left = self.end - now;
        if left > WARNED {
            return None;
        }
        let end = match left {
            ..0 => "has expired".to_owned(),
            0..DAY => "expires within a day".to_owned(),
            DAY.. if left < 2 * DAY => "expires tomorrow".to_owned(),
            _ => format!("expires in {} days", left / DAY),
        };
        let purpose = match self.usage {
            Usage::Purpose(purpose) => purpose,
            Usage::Setting { key, advice, .. } => {
                return Some(format!("a certificate in {key} {end}: {advice}"));
            }
        };
        let (what, way) = match purpose {
            Purpose::Node => (
                "the node's certificate",
                "issue another one with `synod ca issue` or the program's `deploy --renew`, and replace its files",
            ),
            Purpose::Authority if left < 0 => (
                "an authority in tls.authority",
                "peers with its certificates are refused; take it out once all have others",
            ),
            Purpose::Authority => (
                "an authority in tls.authority",
                "make another one with `synod ca init`, and trust both until every node has a certificate of the new one",
            ),
            Purpose::Http => ("the certificate in http.certificate", RESTART),
        };
        Some(format!("{what} {end}: {way}"))
    }
}

impl Usage {
    const fn word(self) -> &'static str {
        match self {
            Self::Purpose(Purpose::Node) => "node",
            Self::Purpose(Purpose::Authority) => "authority",
            Self::Purpose(Purpose::Http) => "http",
            Self::Setting { label, .. } => label,
        }
    }
}

impl Collector for Certificates {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let help = "Time until a certificate expires; below zero when it has";
        let mut left =
            encoder.encode_descriptor("synod_certificate_left_seconds", help, None, MetricType::Gauge)?;
        for HeldCertificate { usage, serial, end, .. } in self.held() {
            let labels = [("purpose", usage.word()), ("serial", serial.as_str())];
            ConstGauge::new(end - self.now()).encode(left.encode_family(&labels)?)?;
        }
        Ok(())
    }
}

impl fmt::Debug for Certificates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Certificates").field(&self.held()).finish()
    }
}

#[cfg(test)]
mod tests {
    use synod_transport::{Authority, Certificate, Validity};

    use super::*;
    use crate::metrics::Metrics;

    #[test]
    fn the_end_of_a_certificate_is_told_a_month_before() {
        let warning = |purpose, left| {
            HeldCertificate {
                usage: Usage::Purpose(purpose),
                serial: "1".into(),
                end: 1_000 * DAY + left,
                overdue: 0,
            }
            .warning(1_000 * DAY)
        };
        assert_eq!(warning(Purpose::Node, 30 * DAY + 1), None);
        for (purpose, left, words) in [
            (Purpose::Node, 30 * DAY, "the node's certificate expires in 30 days: issue another"),
            (Purpose::Node, 2 * DAY - 1, "expires tomorrow"),
            (Purpose::Http, DAY - 1, "http.certificate expires within a day: put another one there"),
            (Purpose::Authority, DAY, "tls.authority expires tomorrow: make another one"),
            (Purpose::Authority, -1, "tls.authority has expired: peers with its certificates are refused"),
            (Purpose::Node, -400 * DAY, "has expired"),
        ] {
            let warning = warning(purpose, left).expect(words);
            assert!(warning.contains(words), "{warning}");
        }
    }

    #[test]
    fn the_time_that_is_left_is_printed_for_those_that_are_held() {
        let certificate = || {
            let authority = Authority::create("shop", Validity::days(10)).unwrap();
            Certificate::inspect(authority.certificate_pem(), "it").unwrap().remove(0)
        };
        let (old, new) = (certificate(), certificate());
        let metrics = Metrics::default();
        assert!(metrics.certificates().is_none());
        let end = old.not_after.duration_since(UNIX_EPOCH).unwrap();
        let certificates = metrics.show_certificates(Arc::new(move || end - Duration::from_secs(60)));
        certificates.hold(Purpose::Node, [&old]);
        metrics.certificates().expect("they are shown").hold(Purpose::Authority, [&old]);
        let line = |purpose, of: &Certificate, left| {
            format!(
                "synod_certificate_left_seconds{{purpose=\"{purpose}\",serial=\"{}\"}} {left}\n",
                of.serial
            )
        };
        let text = metrics.render();
        assert!(
            text.contains(&line("node", &old, 60)) && text.contains(&line("authority", &old, 60)),
            "{text}"
        );
        certificates.hold_setting("redis.certificate", "redis", [&old]);
        assert!(metrics.render().contains(&line("redis", &old, 60)));
        let warning = certificates.held().pop().and_then(|held| held.warning(certificates.now())).unwrap();
        assert!(warning.contains("redis.certificate expires within a day"), "{warning}");
        certificates.hold(Purpose::Node, [&new]);
        let text = metrics.render();
        assert!(!text.contains(&line("node", &old, 60)) && text.contains(&new.serial), "{text}");
    }
}
