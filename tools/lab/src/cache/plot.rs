//! The hit ratios of policies over cache sizes as a picture (SVG).

use std::error::Error;

use plotters::prelude::*;

/// One policy: its name, and the percentage of hits for each size.
pub(super) struct Curve {
    pub(super) name: &'static str,
    pub(super) points: Vec<(u64, f64)>,
}

const SIZE: (u32, u32) = (900, 560);

/// Draws a curve for each policy. Sizes are on a logarithmic axis.
///
/// # Errors
/// When there is nothing to draw.
pub(super) fn draw(curves: &[Curve]) -> Result<String, Box<dyn Error>> {
    let points = || curves.iter().flat_map(|curve| &curve.points);
    let smallest = points().map(|(size, _)| *size).min().ok_or("there are no sizes")?;
    let largest = points().map(|(size, _)| *size).max().unwrap_or(smallest);
    let highest = points().map(|(_, hits)| *hits).fold(1.0, f64::max);
    let mut svg = String::new();
    {
        let area = SVGBackend::with_string(&mut svg, SIZE).into_drawing_area();
        area.fill(&WHITE)?;
        let mut chart = ChartBuilder::on(&area)
            .margin(20)
            .x_label_area_size(45)
            .y_label_area_size(55)
            .build_cartesian_2d((smallest..largest.max(smallest + 1)).log_scale(), 0.0..highest * 1.05)?;
        chart
            .configure_mesh()
            .light_line_style(TRANSPARENT)
            .x_labels(8)
            .x_desc("entries")
            .y_desc("hits, percent")
            .draw()?;
        for (place, curve) in curves.iter().enumerate() {
            let style = Palette99::pick(place).stroke_width(2);
            let series = LineSeries::new(curve.points.iter().copied(), style);
            let line = move |(x, y)| PathElement::new([(x, y), (x + 20, y)], style);
            chart.draw_series(series)?.label(curve.name).legend(line);
        }
        let mut labels = chart.configure_series_labels();
        labels.position(SeriesLabelPosition::LowerRight).background_style(WHITE);
        labels.border_style(BLACK.mix(0.3)).draw()?;
        area.present()?;
    }
    Ok(svg)
}
