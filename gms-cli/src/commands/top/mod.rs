//! `gms top`: the cluster live in a terminal, as the page at `/` shows it in a browser.

mod draw;
mod feed;
mod screen;

use std::io::IsTerminal as _;
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use ratatui::DefaultTerminal;

use crate::args::TopArgs;
use crate::exit::{Code, Failure};
use crate::{output, remote, signals};

use feed::News;
use screen::Screen;

/// How often the screen is drawn without news.
const PERIOD: Duration = Duration::from_secs(1);

pub(crate) fn command(args: &TopArgs) -> Result<Code, Failure> {
    let args = &TopArgs { at: remote::located(&args.at) };
    let is_terminal = std::io::stdin().is_terminal() && std::io::stdout().is_terminal();
    if !is_terminal || std::env::var_os("TERM").is_some_and(|term| term == "dumb") {
        let page = args.at.at.split(',').find(|at| !at.starts_with("unix:")).map_or_default(|at| {
            let scheme = if at.contains("://") { "" } else { "http://" };
            // Only a bare host gets a slash: under a path, the dashboard is served without one.
            let slash = if at.replace("://", "").contains('/') { "" } else { "/" };
            format!(", or open {scheme}{at}{slash} in a browser")
        });
        return Err(Failure::usage(format!(
            "gms top needs a terminal: use `gms status --watch` or `gms events` here{page}"
        )));
    }
    // An error about the address must be read before the screen changes.
    let first = feed::ask(&remote::reader(&args.at)?)?;
    let screen = Screen::new(args.at.at.clone(), first, output::colour());
    let (sender, inbox) = mpsc::channel();
    feed::start(&args.at, &sender)?;
    let _signals = signals::watch(move || drop(sender.send(News::Quit)))?;
    // This also has a panic restore the terminal before its message is printed.
    let terminal = ratatui::try_init().map_err(|error| unusable(&error))?;
    let result = show(terminal, screen, &inbox);
    ratatui::restore();
    result
}

fn show(mut terminal: DefaultTerminal, mut screen: Screen, inbox: &Receiver<News>) -> Result<Code, Failure> {
    loop {
        terminal.draw(|frame| draw::draw(&mut screen, frame)).map_err(|error| unusable(&error))?;
        let first = inbox.recv_timeout(PERIOD).ok();
        // What has piled up is drawn once.
        for news in first.into_iter().chain(inbox.try_iter()) {
            if screen.take(news).is_break() {
                return Ok(Code::Success);
            }
        }
    }
}

fn unusable(error: &std::io::Error) -> Failure {
    Failure::fault(format!("the terminal can't be used ({error}): try `gms status --watch`"))
}

#[cfg(test)]
mod tests;
