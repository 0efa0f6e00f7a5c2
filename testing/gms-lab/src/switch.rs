//! Disconnects a test host at a known moment, through an `ip -batch` that is already running. Starting `ip` or
//! `nft` takes milliseconds, which a measurement would count.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::process::{Child, Command, Stdio};

use crate::{Lab, LabError};

/// A running `ip` that turns the ports of the bridge off and on. A host keeps its carrier, so it notices nothing.
#[derive(Debug)]
pub struct Switch(Child);

impl Lab {
    /// Returns the switch, once it is ready for commands.
    ///
    /// # Errors
    ///
    /// `ip` failed.
    pub fn switch(&self) -> Result<Switch, LabError> {
        let mut command = Command::new("ip");
        command.args(["-n", &self.bridge(), "-oneline", "-batch", "-"]);
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut switch = Switch(child.map_err(|error| failed(&error))?);
        switch.run("").map(|()| switch)
    }
}

impl Switch {
    /// Drops everything from and to a host.
    ///
    /// # Errors
    ///
    /// `ip` failed.
    pub fn disconnect(&mut self, host: usize) -> Result<(), LabError> {
        // State 1 is "listening". The kernel would enable a disabled port again at once.
        self.run(&format!("link set v{host} type bridge_slave state 1\n"))
    }

    /// Forwards a host's packets again.
    ///
    /// # Errors
    ///
    /// `ip` failed.
    pub fn connect(&mut self, host: usize) -> Result<(), LabError> {
        self.run(&format!("link set v{host} type bridge_slave state 3\n"))
    }

    fn run(&mut self, line: &str) -> Result<(), LabError> {
        let (input, output) = self.0.stdin.as_mut().zip(self.0.stdout.as_mut()).expect("both are piped");
        // `ip` ends at its first error, so an answer to the second command confirms the first.
        let asked = input.write_all(format!("{line}link show lo\n").as_bytes());
        match asked.and_then(|()| BufReader::new(output).read_line(&mut String::new())) {
            Ok(0) => Err(failed(&io::ErrorKind::UnexpectedEof.into())),
            Ok(_) => Ok(()),
            Err(error) => Err(failed(&error)),
        }
    }
}

impl Drop for Switch {
    fn drop(&mut self) {
        // Waiting closes its input, which ends it.
        drop(self.0.wait());
    }
}

fn failed(error: &io::Error) -> LabError {
    LabError { command: "ip -batch".into(), said: error.to_string() }
}
