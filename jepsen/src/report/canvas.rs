//! An SVG drawing that grows downwards. All its bands share one time axis.

use super::period::{Period, SECOND_NS, round_up, seconds};
use maud::{Markup, PreEscaped, html};

const WIDTH: f64 = 1_200.0;
/// The edges of the bands. Labels stand to the left, and notes to the right.
const LEFT: f64 = 170.0;
const RIGHT: f64 = 1_135.0;
const ROW_HEIGHT: f64 = 18.0;
/// A generous width of a character.
const CHARACTER_WIDTH: f64 = 6.2;
const TICKS_MAX: u64 = 14;

/// A named period in a row.
pub(super) struct Bar {
    pub(super) period: Period,
    pub(super) name: String,
    pub(super) class: String,
}

/// A horizontal part of the drawing.
#[derive(Clone, Copy)]
pub(super) struct Band {
    top: f64,
    height: f64,
}

impl Band {
    /// The vertical position of a value, from 0 at the bottom to 1 at the top.
    pub(super) fn y(self, share: f64) -> f64 {
        self.top + self.height * (1.0 - share)
    }
}

pub(super) struct Canvas {
    /// The time that the axis shows.
    pub(super) period: Period,
    /// These periods are shaded in every band.
    shaded: Vec<Period>,
    height: f64,
    shapes: String,
}

impl Canvas {
    pub(super) fn new(period: Period, shaded: Vec<Period>) -> Canvas {
        Canvas { period, shaded, height: 0.0, shapes: String::new() }
    }

    /// The horizontal position of a moment.
    pub(super) fn x(&self, time_ns: u64) -> f64 {
        (LEFT + (RIGHT - LEFT) * self.period.share(time_ns)).round()
    }

    /// Draws an SVG path.
    pub(super) fn path(&mut self, class: &str, commands: &str) {
        if !commands.is_empty() {
            self.draw(html! { path class=(class) d=(commands) {} });
        }
    }

    pub(super) fn title(&mut self, title: &str) {
        self.height += 28.0;
        self.draw(html! { text.title x=(LEFT) y=(self.height - 8.0) { (title) } });
    }

    /// Adds a band with the grid of the time axis and the shaded periods.
    pub(super) fn band(&mut self, height: f64) -> Band {
        let top = self.height;
        self.height += height;

        let mut shades = String::new();
        for period in &self.shaded {
            let (from, to) = (self.x(period.from_ns), self.x(period.to_ns));
            shades += &format!("M{from} {top}H{to}v{height}H{from}z");
        }
        self.path("shade", &shades);

        let mut grid = format!("M{LEFT} {}H{RIGHT}", self.height);
        for tick_ns in self.ticks_ns() {
            grid += &format!("M{} {top}v{height}", self.x(tick_ns));
        }
        self.path("grid", &grid);
        Band { top, height }
    }

    /// Writes a label to the left of the bands. `y` is its middle.
    pub(super) fn label(&mut self, y: f64, label: &str) {
        let label = fitted(label, LEFT - 6.0);
        self.draw(html! { text x=(LEFT - 6.0) y=(y.round() + 4.0) text-anchor="end" { (label) } });
    }

    /// Writes a note to the right of the bands.
    pub(super) fn note(&mut self, y: f64, note: &str) {
        self.draw(html! { text x=(RIGHT + 6.0) y=(y.round() + 4.0) { (note) } });
    }

    /// Draws a horizontal line of the grid with its label.
    pub(super) fn level(&mut self, y: f64, label: &str) {
        self.path("grid", &format!("M{LEFT} {y:.0}H{RIGHT}"));
        self.label(y, label);
    }

    /// Adds a row of bars, which are sorted by their starts. A name may use the room up to the next bar.
    pub(super) fn row(&mut self, label: &str, bars: &[Bar]) {
        let band = self.band(ROW_HEIGHT);
        self.label(band.y(0.5), label);
        for (place, bar) in bars.iter().enumerate() {
            let left = self.x(bar.period.from_ns);
            let width = (self.x(bar.period.to_ns) - left).max(2.0);
            let next_left = bars.get(place + 1).map_or(WIDTH, |next| self.x(next.period.from_ns));
            let name = fitted(&bar.name, next_left - left - 2.0);
            let (from_s, to_s) = (seconds(bar.period.from_ns), seconds(bar.period.to_ns));
            self.draw(html! {
                g {
                    title { (format!("{}: {from_s:.1} to {to_s:.1} s", bar.name)) }
                    rect class={ "bar " (bar.class) } x=(left) y=(band.top + 2.0) width=(width) height=(ROW_HEIGHT - 4.0) {}
                    text x=(left + 3.0) y=(band.y(0.5) + 4.0) { (name) }
                }
            });
        }
    }

    /// Adds the labels of the time axis.
    pub(super) fn time_labels(&mut self) {
        self.height += ROW_HEIGHT;
        let decimals = SECOND_NS.ilog10().saturating_sub(self.tick_step_ns().ilog10()) as usize;
        for tick_ns in self.ticks_ns() {
            let label = format!("{:.decimals$} s", seconds(tick_ns));
            let (x, y) = (self.x(tick_ns), self.height - 4.0);
            self.draw(html! { text x=(x) y=(y) text-anchor="middle" { (label) } });
        }
    }

    /// The whole drawing. Screen readers read the description.
    pub(super) fn finish(self, description: &str) -> Markup {
        html! {
            div.scroll {
                svg viewBox={ "0 0 " (WIDTH) " " (self.height) } role="img" aria-label=(description) {
                    (PreEscaped(&self.shapes))
                }
            }
        }
    }

    fn draw(&mut self, shape: Markup) {
        self.shapes += &shape.into_string();
    }

    fn tick_step_ns(&self) -> u64 {
        round_up(self.period.length_ns() / TICKS_MAX)
    }

    fn ticks_ns(&self) -> Vec<u64> {
        let step_ns = self.tick_step_ns();
        let numbers = self.period.from_ns.div_ceil(step_ns)..=self.period.to_ns / step_ns;
        numbers.map(|number| number * step_ns).collect()
    }
}

/// The text, cut to a width. It is empty if too little of it would be left.
fn fitted(text: &str, width: f64) -> String {
    let characters_max = (width / CHARACTER_WIDTH) as usize;
    if characters_max < 4 && text.chars().count() > characters_max {
        return String::new();
    }
    shortened(text, characters_max)
}

/// The text, with an ellipsis in place of its end if it has more than `characters_max`.
pub(super) fn shortened(text: &str, characters_max: usize) -> String {
    if text.chars().nth(characters_max).is_none() {
        return text.to_owned();
    }
    text.chars().take(characters_max.saturating_sub(1)).chain(['…']).collect()
}
