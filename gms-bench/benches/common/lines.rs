//! Redraws the line charts of criterion's report, with a logarithmic axis for the cluster's size.
//!
//! Criterion gives both axes the same kind of scale. On a linear one, the small sizes crowd together.
//! A logarithmic one has no labels unless the values span a power of ten, and ours rarely do. It also
//! fits the axis to the values, so that one percent between two transports fills the chart.

use std::error::Error;
use std::path::Path;

use plotters::prelude::*;

/// One colour for each transport, by its position. They also differ for colour-blind readers.
const COLOURS: [RGBColor; 4] =
    [RGBColor(0, 114, 178), RGBColor(213, 94, 0), RGBColor(0, 158, 115), RGBColor(204, 121, 167)];
const FONT: &str = "sans-serif";
/// The room beside the outermost points, as a factor.
const ROOM: f64 = 1.2;

/// A transport's heading, and its value at each size.
pub(super) type Line = (&'static str, Vec<(f64, f64)>);

/// Writes a chart whose vertical axis starts at zero. `axes` has the titles of x and y.
pub(super) fn draw(file: &Path, title: &str, axes: [&str; 2], lines: &[Line]) -> Result<(), Box<dyn Error>> {
    let points = || lines.iter().flat_map(|(_, points)| points);
    let sizes = Vec::from_iter(points().map(|(size, _)| *size));
    let left = sizes.iter().copied().fold(f64::INFINITY, f64::min) / ROOM;
    let right = sizes.iter().copied().fold(0.0, f64::max) * ROOM;
    let top = points().map(|(_, value)| *value).fold(0.0, f64::max) * ROOM;
    let area = SVGBackend::new(file, (960, 540)).into_drawing_area();
    let mut chart = ChartBuilder::on(&area)
        .caption(title, (FONT, 24))
        .margin(20)
        .x_label_area_size(50)
        .y_label_area_size(90)
        .build_cartesian_2d((left..right).log_scale().with_key_points(sizes), 0.0..top)?;
    // Rounding hides the error in a label such as 0.30000000000000004.
    let label = |value: &f64| ((value * 1e6).round() / 1e6).to_string();
    let mut mesh = chart.configure_mesh();
    mesh.max_light_lines(0).label_style((FONT, 16)).x_label_formatter(&label).y_label_formatter(&label);
    mesh.x_desc(axes[0]).y_desc(axes[1]).draw()?;
    for ((heading, points), colour) in lines.iter().zip(COLOURS.into_iter().cycle()) {
        let style = colour.filled().stroke_width(2);
        let series = chart.draw_series(LineSeries::new(points.iter().copied(), style).point_size(4))?;
        series.label(*heading).legend(move |(x, y)| PathElement::new([(x, y), (x + 20, y)], style));
    }
    let mut legend = chart.configure_series_labels();
    legend.position(SeriesLabelPosition::UpperLeft).label_font((FONT, 16)).draw()?;
    Ok(area.present()?)
}
