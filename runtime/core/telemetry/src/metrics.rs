//! The registry of one node's metrics and its text form.
//!
//! Names follow the Prometheus conventions: `synod_` first, unit last; counters get their `_total` when printed.

use std::fmt;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use prometheus_client::encoding::text::{encode, encode_registry};
pub use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
pub use prometheus_client::metrics::gauge::Gauge;
pub use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use synod_transport::Transport;

use super::batched_histogram::BatchedHistograms;
use super::certificates::{Certificates, Wall};
use super::transport::TransportMeters;

/// The labels of one member of a family.
pub type Labels = Vec<(&'static str, String)>;
/// Counters that differ by labels.
pub type CounterFamily = Family<Labels, Counter>;
/// Gauges that differ by labels.
pub type GaugeFamily = Family<Labels, Gauge>;
/// The same with fractions.
pub type FloatGaugeFamily = Family<Labels, Gauge<f64, AtomicU64>>;
/// Histograms that differ by labels.
#[doc(hidden)]
pub type HistogramFamily = Family<Labels, Histogram>;

/// The metrics of one node; clones share them.
#[derive(Clone, Default)]
pub struct Metrics {
    /// A registry for each name, so that a few can be printed without the others.
    named: Arc<Mutex<Vec<(String, Registry)>>>,
    /// The collectors.
    registry: Arc<Mutex<Registry>>,
    certificates: Arc<OnceLock<Certificates>>,
    /// What has to be asked for before it can be printed.
    sources: Arc<Mutex<Vec<GaugeSource>>>,
}

/// Brings some gauges up to date.
type GaugeSource = Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;

impl Metrics {
    /// A new counter. Register each name once and keep the handle. It is shown with the suffix `_total`, which `name` may have.
    #[must_use]
    pub fn counter(&self, name: &str, help: &str) -> Counter {
        self.register(without_total(name), help, Counter::default())
    }

    /// A new family of counters.
    #[must_use]
    pub fn counters(&self, name: &str, help: &str) -> CounterFamily {
        self.register(without_total(name), help, CounterFamily::default())
    }

    /// A new gauge.
    #[must_use]
    pub fn gauge(&self, name: &str, help: &str) -> Gauge {
        self.register(name, help, Gauge::default())
    }

    /// A new family of gauges.
    #[must_use]
    pub fn gauges(&self, name: &str, help: &str) -> GaugeFamily {
        self.register(name, help, GaugeFamily::default())
    }

    #[doc(hidden)]
    pub fn float_gauge(&self, name: &str, help: &str) -> Gauge<f64, AtomicU64> {
        self.register(name, help, Gauge::<f64, AtomicU64>::default())
    }

    #[doc(hidden)]
    pub fn float_gauges(&self, name: &str, help: &str) -> FloatGaugeFamily {
        self.register(name, help, FloatGaugeFamily::default())
    }

    /// A new histogram with the given upper bounds.
    #[must_use]
    pub fn histogram(&self, name: &str, help: &str, bounds: &[f64]) -> Histogram {
        self.register(name, help, Histogram::new(bounds.iter().copied()))
    }

    /// A new family of histograms, each of which `make` creates.
    #[doc(hidden)]
    #[must_use]
    pub fn histograms(&self, name: &str, help: &str, make: fn() -> Histogram) -> HistogramFamily {
        self.register(name, help, HistogramFamily::new_with_constructor(make))
    }

    /// A new family of histograms for a hot path.
    #[doc(hidden)]
    pub fn batched_histograms(&self, name: &str, help: &str) -> BatchedHistograms<Labels> {
        self.register(name, help, BatchedHistograms::default())
    }

    /// Shows what a transport counts besides, for as long as it lives.
    #[doc(hidden)]
    pub fn show(&self, transport: &Arc<dyn Transport>) {
        let meters = Box::new(TransportMeters::new(transport));
        self.registry.lock().register_collector(meters);
    }

    /// Shows how long certificates last from here on, by this clock.
    #[doc(hidden)]
    pub fn show_certificates(&self, wall: Wall) -> Certificates {
        let mut made = false;
        let certificates = self.certificates.get_or_init(|| {
            made = true;
            Certificates::new(wall)
        });
        if made {
            let collector = Box::new(certificates.clone());
            self.registry.lock().register_collector(collector);
        }
        certificates.clone()
    }

    /// The certificates whose end is watched; `None` in simulation, where none is used.
    #[must_use]
    pub fn certificates(&self) -> Option<&Certificates> {
        self.certificates.get()
    }

    /// Lets [`Metrics::refresh`] call this.
    #[doc(hidden)]
    pub fn source(&self, source: impl Fn() -> BoxFuture<'static, ()> + Send + Sync + 'static) {
        self.sources.lock().push(Arc::new(source));
    }

    /// Brings up to date what is not counted as it happens: how services, links and disk stand. Call it before [`Metrics::render`].
    pub async fn refresh(&self) {
        let sources = self.sources.lock().clone();
        for source in sources {
            source().await;
        }
    }

    /// Every metric in the Prometheus text format.
    #[must_use]
    pub fn render(&self) -> String {
        let mut text = self.render_only(|_| true);
        let registry = self.registry.lock();
        encode(&mut text, &registry).expect("writing to a String does not fail");
        text
    }

    /// The same for the metrics with these names, as they were registered.
    #[doc(hidden)]
    #[must_use]
    pub fn render_only(&self, is_wanted: impl Fn(&str) -> bool) -> String {
        let mut text = String::new();
        for (_, registry) in self.named.lock().iter().filter(|(name, _)| is_wanted(name)) {
            encode_registry(&mut text, registry).expect("writing to a String does not fail");
        }
        text
    }

    fn register<M>(&self, name: &str, help: &str, metric: M) -> M
    where
        M: prometheus_client::registry::Metric + Clone,
    {
        let mut registry = Registry::default();
        registry.register(name, help, metric.clone());
        self.named.lock().push((name.to_owned(), registry));
        metric
    }
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Metrics")
    }
}

/// The encoder appends the suffix to the name of each counter.
fn without_total(name: &str) -> &str {
    name.trim_end_matches("_total")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_counted_is_printed() {
        let metrics = Metrics::default();
        metrics
            .counters("synod_refusals", "Refused peers")
            .get_or_create(&vec![("reason", "expired".into())])
            .inc();
        assert!(metrics.render().contains("synod_refusals_total{reason=\"expired\"} 1"));
    }

    #[test]
    fn a_counter_has_its_suffix_once() {
        let metrics = Metrics::default();
        metrics.counter("orders_total", "Orders").inc();
        metrics.counters("refunds_total", "Refunds").get_or_create(&vec![("reason", "late".into())]).inc();
        let text = metrics.render();
        assert!(text.contains("\norders_total 1\n") && text.contains("\nrefunds_total{"), "{text}");
    }
}
