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
    pauses::Span,
    units::{number, time},
};

/// Width and height in SVG user units. The page scales the image.
pub(crate) const SIZE: (u32, u32) = (560, 240);
/// Margin on all sides, right margin (wide enough for half a tick label), and sizes of the axis label areas.
const MARGIN: u32 = 6;
const RIGHT: u32 = 24;
const LABELS: (u32, u32) = (64, 24);
/// Left and right edges of the plot area.
pub(crate) const AREA: [u32; 2] = [MARGIN + LABELS.0, SIZE.0 - RIGHT];
/// Placeholder colours, replaced by CSS variables after rendering.
const INK: RGBColor = RGBColor(1, 0, 100);
const GRID: RGBColor = RGBColor(1, 0, 101);
const MARK: RGBColor = RGBColor(1, 0, 102);
/// Number of line colours that the page defines.
pub(crate) const COLOURS: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    Seconds,
    Number,
    /// Each value is an index into this list of labels.
    Words(&'static [&'static str]),
}

impl Unit {
    pub(crate) fn show(self, value: f64) -> String {
        match self {
            Self::Seconds => time(value),
            Self::Number => number(value),
            Self::Words(words) => {
                let word = words.get(value.round() as usize).copied();
                word.unwrap_or_default().to_owned()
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
    pub(crate) marks: Vec<(f64, String)>,
    /// Highlighted time ranges.
    pub(crate) shaded: Vec<Span>,
}

fn colour(line: usize) -> RGBColor {
    RGBColor(1, 0, (line % COLOURS) as u8)
}

/// A rendered chart and the range of its x axis.
pub(crate) struct Chart {
    pub(crate) svg: String,
    pub(crate) left: f64,
    pub(crate) right: f64,
}

/// Renders a figure. Returns `None` if there is nothing to draw.
pub(crate) fn draw_figure(figure: &Figure) -> Option<Chart> {
    let points = || figure.lines.iter().flat_map(|line| &line.points);
    let bounds = |of: fn(&(f64, f64)) -> f64| {
        let values = points().map(of).filter(|value| value.is_finite());
        values.fold(None, |found: Option<(f64, f64)>, value| {
            let (least, most) = found.unwrap_or((value, value));
            Some((least.min(value), most.max(value)))
        })
    };
    let ((left, right), (_, top)) = (bounds(|point| point.0)?, bounds(|point| point.1)?);
    let right = if right > left { right } else { left + 1.0 };
    let left = if figure.x == Unit::Seconds {
        0.0_f64.min(left)
    } else {
        left
    };
    let top = if top > 0.0 { top * 1.08 } else { 1.0 };
    let mut text = String::new();
    {
        let area = SVGBackend::with_string(&mut text, SIZE).into_drawing_area();
        draw(figure, &area, left..right, 0.0..top).ok()?;
    }
    Some(Chart {
        svg: themed(&text),
        left,
        right,
    })
}

type Drawn<'a> = Result<(), DrawingAreaErrorKind<<SVGBackend<'a> as DrawingBackend>::ErrorType>>;

fn draw<'a>(
    figure: &Figure,
    area: &DrawingArea<SVGBackend<'a>, Shift>,
    x: std::ops::Range<f64>,
    y: std::ops::Range<f64>,
) -> Drawn<'a> {
    let top = y.end;
    let mut chart = ChartBuilder::on(area)
        .margin(MARGIN)
        .margin_right(RIGHT)
        .x_label_area_size(LABELS.1)
        .y_label_area_size(LABELS.0)
        .build_cartesian_2d(x, y)?;
    let text = ("sans-serif", 16).into_font().color(&INK);
    let x_labels = match figure.x {
        Unit::Words(words) => words.len(),
        _ => 7,
    };
    chart
        .configure_mesh()
        .disable_x_mesh()
        .x_labels(x_labels)
        .y_labels(5)
        .label_style(text)
        .axis_style(GRID)
        .bold_line_style(GRID)
        .light_line_style(TRANSPARENT)
        .x_label_formatter(&|value| match figure.x {
            // The axis title already gives the unit.
            Unit::Seconds => number(*value),
            unit => unit.show(*value),
        })
        // Drop trailing decimal zeros from tick labels.
        .y_label_formatter(&|value| {
            let shown = figure.y.show(*value);
            shown
                .replace(".00\u{a0}", "\u{a0}")
                .replace(".0\u{a0}", "\u{a0}")
        })
        .draw()?;
    for part in &figure.shaded {
        let corners = [(part.begin, 0.0), (part.end, top)];
        let shade = Rectangle::new(corners, MARK.mix(0.3).filled());
        chart.draw_series(std::iter::once(shade))?;
    }
    for (at, name) in &figure.marks {
        chart.draw_series(std::iter::once(PathElement::new(
            vec![(*at, 0.0), (*at, top)],
            MARK.stroke_width(1),
        )))?;
        let style = ("sans-serif", 14)
            .into_font()
            .color(&INK)
            .pos(Pos::new(HPos::Left, VPos::Top));
        chart.draw_series(std::iter::once(Text::new(
            format!(" {name}"),
            (*at, top),
            style,
        )))?;
    }
    for line in &figure.lines {
        let style = colour(line.colour).stroke_width(2);
        let longest = if figure.x == Unit::Seconds {
            longest_step(&line.points)
        } else {
            f64::INFINITY
        };
        for part in line.points.chunk_by(|one, next| next.0 - one.0 <= longest) {
            chart.draw_series(LineSeries::new(part.iter().copied(), style))?;
            // Draw dots if there are few points, because the line alone would not show their positions.
            if line.points.len() <= 24 || part.len() == 1 {
                let dots = part.iter();
                let dots = dots.map(|point| Circle::new(*point, 3, colour(line.colour).filled()));
                chart.draw_series(dots)?;
            }
        }
    }
    area.present()
}

/// Returns the largest gap between two points that a line may connect. A larger gap means that data is missing.
fn longest_step(points: &[(f64, f64)]) -> f64 {
    let mut steps: Vec<f64> = points.windows(2).map(|two| two[1].0 - two[0].0).collect();
    steps.sort_by(f64::total_cmp);
    let usual = steps.get(steps.len() / 2);
    usual.map_or(f64::INFINITY, |usual| usual * 1.8)
}

/// Replaces the placeholder colours with CSS variables, which differ between light and dark mode.
fn themed(svg: &str) -> String {
    let hex = |colour: RGBColor| format!("#{:02X}{:02X}{:02X}", colour.0, colour.1, colour.2);
    let mut text = svg.to_owned();
    for (colour, name) in [(INK, "ink"), (GRID, "grid"), (MARK, "mark")] {
        text = text.replace(&hex(colour), &format!("var(--{name})"));
    }
    for line in 0..COLOURS {
        text = text.replace(&hex(colour(line)), &format!("var(--line{line})"));
    }
    text
}
