//! Renders line charts as SVG, using the page's CSS colour variables.

use plotters::{
    coord::Shift,
    prelude::*,
    style::{
        RGBColor,
        text_anchor::{HPos, Pos, VPos},
    },
};

use crate::{
    stalls::Span,
    units::{format_number, format_seconds},
};

/// Width and height in SVG user units. The page scales the image.
pub(crate) const SIZE: (u32, u32) = (560, 240);
/// Margin on all sides, right margin (wide enough for half a tick label), and sizes of the axis label areas.
const MARGIN: u32 = 6;
const RIGHT_MARGIN: u32 = 24;
const LABEL_AREA_SIZE: (u32, u32) = (64, 24);
/// Left and right edges of the plot area.
pub(crate) const PLOT_AREA: [u32; 2] = [MARGIN + LABEL_AREA_SIZE.0, SIZE.0 - RIGHT_MARGIN];
/// Placeholder colours, replaced by CSS variables after rendering.
const TEXT_COLOUR: RGBColor = RGBColor(1, 0, 100);
const GRID_COLOUR: RGBColor = RGBColor(1, 0, 101);
const MARKER_COLOUR: RGBColor = RGBColor(1, 0, 102);
/// Number of line colours that the page defines.
pub(crate) const COLOUR_COUNT: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    Seconds,
    Number,
    /// Each value is an index into this list of labels.
    Categories(&'static [&'static str]),
}

impl Unit {
    pub(crate) fn format(self, value: f64) -> String {
        match self {
            Self::Seconds => format_seconds(value),
            Self::Number => format_number(value),
            Self::Categories(labels) => {
                let label = labels.get(value.round() as usize).copied();
                label.unwrap_or_default().to_owned()
            }
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Line {
    pub(crate) name: String,
    /// Index of the line's colour. Lines of the same colour belong together.
    pub(crate) colour: usize,
    pub(crate) points: Vec<(f64, f64)>,
}

#[derive(Clone, Debug)]
pub(crate) struct Figure {
    pub(crate) title: &'static str,
    pub(crate) x_title: &'static str,
    pub(crate) x: Unit,
    pub(crate) y: Unit,
    pub(crate) lines: Vec<Line>,
    /// Labelled vertical markers, such as the start of each phase.
    pub(crate) markers: Vec<(f64, String)>,
    /// Highlighted time ranges.
    pub(crate) shaded: Vec<Span>,
}

fn line_colour(index: usize) -> RGBColor {
    RGBColor(1, 0, (index % COLOUR_COUNT) as u8)
}

/// A rendered chart and the range of its x axis.
pub(crate) struct Chart {
    pub(crate) svg: String,
    pub(crate) x_min: f64,
    pub(crate) x_max: f64,
}

/// Renders a figure. Returns `None` if there is nothing to draw.
pub(crate) fn draw_figure(figure: &Figure) -> Option<Chart> {
    let points = || figure.lines.iter().flat_map(|line| &line.points);
    let bounds = |coordinate: fn(&(f64, f64)) -> f64| {
        let values = points().map(coordinate).filter(|value| value.is_finite());
        values.fold(None, |bounds: Option<(f64, f64)>, value| {
            let (min, max) = bounds.unwrap_or((value, value));
            Some((min.min(value), max.max(value)))
        })
    };
    let ((x_min, x_max), (_, y_max)) = (bounds(|point| point.0)?, bounds(|point| point.1)?);
    let x_max = if x_max > x_min { x_max } else { x_min + 1.0 };
    let x_min = if figure.x == Unit::Seconds {
        0.0_f64.min(x_min)
    } else {
        x_min
    };
    let y_max = if y_max > 0.0 { y_max * 1.08 } else { 1.0 };
    let mut svg = String::new();
    {
        let area = SVGBackend::with_string(&mut svg, SIZE).into_drawing_area();
        draw(figure, &area, x_min..x_max, 0.0..y_max).ok()?;
    }
    Some(Chart {
        svg: apply_theme(&svg),
        x_min,
        x_max,
    })
}

type DrawResult<'a> =
    Result<(), DrawingAreaErrorKind<<SVGBackend<'a> as DrawingBackend>::ErrorType>>;

fn draw<'a>(
    figure: &Figure,
    area: &DrawingArea<SVGBackend<'a>, Shift>,
    x: std::ops::Range<f64>,
    y: std::ops::Range<f64>,
) -> DrawResult<'a> {
    let y_max = y.end;
    let mut chart = ChartBuilder::on(area)
        .margin(MARGIN)
        .margin_right(RIGHT_MARGIN)
        .x_label_area_size(LABEL_AREA_SIZE.1)
        .y_label_area_size(LABEL_AREA_SIZE.0)
        .build_cartesian_2d(x, y)?;
    let label_style = ("sans-serif", 16).into_font().color(&TEXT_COLOUR);
    let x_labels = match figure.x {
        Unit::Categories(labels) => labels.len(),
        _ => 7,
    };
    chart
        .configure_mesh()
        .disable_x_mesh()
        .x_labels(x_labels)
        .y_labels(5)
        .label_style(label_style)
        .axis_style(GRID_COLOUR)
        .bold_line_style(GRID_COLOUR)
        .light_line_style(TRANSPARENT)
        .x_label_formatter(&|value| match figure.x {
            // The axis title already gives the unit.
            Unit::Seconds => format_number(*value),
            unit => unit.format(*value),
        })
        // Drop trailing decimal zeros from tick labels.
        .y_label_formatter(&|value| {
            let label = figure.y.format(*value);
            label
                .replace(".00\u{a0}", "\u{a0}")
                .replace(".0\u{a0}", "\u{a0}")
        })
        .draw()?;
    for span in &figure.shaded {
        let corners = [(span.start, 0.0), (span.end, y_max)];
        let shade = Rectangle::new(corners, MARKER_COLOUR.mix(0.3).filled());
        chart.draw_series(std::iter::once(shade))?;
    }
    for (position, name) in &figure.markers {
        chart.draw_series(std::iter::once(PathElement::new(
            vec![(*position, 0.0), (*position, y_max)],
            MARKER_COLOUR.stroke_width(1),
        )))?;
        let style = ("sans-serif", 14)
            .into_font()
            .color(&TEXT_COLOUR)
            .pos(Pos::new(HPos::Left, VPos::Top));
        chart.draw_series(std::iter::once(Text::new(
            format!(" {name}"),
            (*position, y_max),
            style,
        )))?;
    }
    for line in &figure.lines {
        let style = line_colour(line.colour).stroke_width(2);
        let max_gap = if figure.x == Unit::Seconds {
            max_gap(&line.points)
        } else {
            f64::INFINITY
        };
        for segment in line
            .points
            .chunk_by(|point, next| next.0 - point.0 <= max_gap)
        {
            chart.draw_series(LineSeries::new(segment.iter().copied(), style))?;
            // Draw dots if there are few points, because the line alone would not show their positions.
            if line.points.len() <= 24 || segment.len() == 1 {
                let dots = segment
                    .iter()
                    .map(|point| Circle::new(*point, 3, line_colour(line.colour).filled()));
                chart.draw_series(dots)?;
            }
        }
    }
    area.present()
}

/// Returns the largest gap between two points that a line may connect. A larger gap means that data is missing.
fn max_gap(points: &[(f64, f64)]) -> f64 {
    let mut steps: Vec<f64> = points
        .windows(2)
        .map(|pair| pair[1].0 - pair[0].0)
        .collect();
    steps.sort_by(f64::total_cmp);
    let median = steps.get(steps.len() / 2);
    median.map_or(f64::INFINITY, |median| median * 1.8)
}

/// Replaces the placeholder colours with CSS variables, which differ between light and dark mode.
fn apply_theme(svg: &str) -> String {
    let hex = |colour: RGBColor| format!("#{:02X}{:02X}{:02X}", colour.0, colour.1, colour.2);
    let mut text = svg.to_owned();
    for (colour, name) in [
        (TEXT_COLOUR, "ink"),
        (GRID_COLOUR, "grid"),
        (MARKER_COLOUR, "mark"),
    ] {
        text = text.replace(&hex(colour), &format!("var(--{name})"));
    }
    for line in 0..COLOUR_COUNT {
        text = text.replace(&hex(line_colour(line)), &format!("var(--line{line})"));
    }
    text
}
