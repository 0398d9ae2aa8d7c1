//! The table of `debug-log status`.

use jiff::Timestamp;

use crate::procedures::health::log_levels::{LoggingOnHost, Until};
use crate::ui::Ui;
use crate::ui::paint::Tone;
use crate::ui::table::{Cell, Column, Table};

/// One row for each host, including those that could not be queried.
pub fn render(ui: &Ui, hosts: &[LoggingOnHost], now: Timestamp) -> String {
    let mut table = Table::new([Column::Name("HOST"), Column::Prose("LEVEL"), Column::Name("UNTIL")]);
    for (host, logging) in hosts {
        let (level, end) = match logging {
            Ok(logging) => (Cell::new(logging.level.as_deref().unwrap_or("not running")), logging.until),
            Err(error) if error.is_unreachable() => (Cell::toned("unreachable", Tone::Bad), None),
            Err(_) => (Cell::toned("unknown", Tone::Bad), None),
        };
        table.row([Cell::new(host), level, end.map_or_else(|| Cell::new("-"), |end| build_until_cell(end, now))]);
    }
    table.render(ui.paint(), ui.screen.stdout_columns)
}

fn build_until_cell(until: Until, now: Timestamp) -> Cell {
    let end = match until {
        Until::Time(end) => end,
        Until::Restart => return Cell::new("etcd restarts"),
        Until::TurnedOff => return Cell::toned("turned off (no timer)", Tone::Warning),
        Until::RevertFailed => return Cell::toned("turned off (automatic revert failed)", Tone::Bad),
    };
    let seconds = end.duration_since(now).as_secs();
    let left = match seconds {
        ..=0 => "due now".to_owned(),
        1..60 => format!("in {seconds}s"),
        60..3600 => format!("in {}m", seconds / 60),
        _ => format!("in {}h{}m", seconds / 3600, seconds % 3600 / 60),
    };
    let format = if seconds.abs() < 86_400 { "%H:%M" } else { "%Y-%m-%d %H:%M" };
    Cell::new(format!("{} UTC ({left})", end.strftime(format)))
}
