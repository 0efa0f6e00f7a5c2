//! One member as a process. Threads queue its events and its log, and each wait consumes a part of a queue.

use std::borrow::BorrowMut;
use std::net::TcpStream;
use std::sync::mpsc::{Receiver, channel};

use super::*;

pub(crate) struct Member {
    pub(crate) name: String,
    pub(crate) addr: String,
    pub(crate) http: String,
    process: Guard,
    events: Receiver<Value>,
    log: Receiver<String>,
    pub(crate) seen: Vec<Value>,
}

impl Member {
    /// Starts a member that asks `join` first; without, it founds a cluster.
    pub(crate) fn start(name: &str, join: &[&str]) -> Self {
        Self::start_at(name, &free_addr(), join, &[])
    }

    /// The same at an address and with further flags.
    pub(crate) fn start_at(name: &str, bind: &str, join: &[&str], more: &[&str]) -> Self {
        let join = join.join(",");
        let mut args = vec!["run", "--name", name, "--bind", bind, "--http", "127.0.0.1:0", "--json"];
        if !more.contains(&"--member-timeout") {
            args.extend(["--member-timeout", MEMBER_TIMEOUT]);
        }
        if !more.contains(&"--log") {
            args.extend(["--log", "warn"]);
        }
        if !join.is_empty() {
            args.extend(["--join", &join]);
        }
        args.extend(more);
        Self::spawn(name, gms(&args))
    }

    /// Starts a command that runs a member with `--json`.
    pub(crate) fn spawn(name: &str, mut command: impl BorrowMut<Command>) -> Self {
        let mut process = Guard::piped(command.borrow_mut());
        let (logged, log) = channel();
        let (send, events) = channel();
        let send_too = send.clone();
        let stderr = process.0.stderr.take().unwrap();
        std::thread::spawn(move || {
            for line in BufReader::new(stderr).lines().map_while(Result::ok) {
                // `gms lead` leaves stdout to its program.
                if let Some(event) =
                    serde_json::from_str(&line).ok().filter(|it: &Value| it["event"].is_string())
                {
                    drop(send_too.send(event));
                    continue;
                }
                // The log helps to explain a failed test.
                say(&line);
                if logged.send(line).is_err() {
                    break;
                }
            }
        });
        let stdout = process.0.stdout.take().unwrap();
        std::thread::spawn(move || {
            for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                if send.send(serde_json::from_str(&line).unwrap_or(Value::Null)).is_err() {
                    break;
                }
            }
        });
        let (addr, http, seen) = Default::default();
        let mut member = Self { name: name.into(), addr, http, process, events, log, seen };
        let started = member.wait(|e| e["event"] == "started");
        member.addr = started["addr"].as_str().unwrap().to_owned();
        member.http = started["http"].as_str().unwrap().to_owned();
        member
    }

    /// The first event, from now on, for which `is` holds.
    pub(crate) fn wait(&mut self, is: impl Fn(&Value) -> bool) -> Value {
        let deadline = Instant::now() + DEADLINE;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            match self.events.recv_timeout(left) {
                Ok(event) => {
                    self.seen.push(event.clone());
                    if is(&event) {
                        return event;
                    }
                }
                Err(error) => panic!("{}: {error} after {:#?}", self.name, self.seen),
            }
        }
    }

    /// Waits for a line of its log that contains `text`.
    pub(crate) fn wait_log(&self, text: &str) -> String {
        self.wait_log_until(text).pop().unwrap()
    }

    /// The same, with all lines before it that were not waited for yet.
    pub(crate) fn wait_log_until(&self, text: &str) -> Vec<String> {
        let deadline = Instant::now() + DEADLINE;
        let mut lines = Vec::new();
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            match self.log.recv_timeout(left) {
                Ok(line) => lines.push(line),
                Err(error) => panic!("{}: {error} while waiting for {text}", self.name),
            }
            if lines.last().is_some_and(|line| line.contains(text)) {
                return lines;
            }
        }
    }

    /// Whether its log has such a line by now. Like a wait, it consumes the lines up to that one.
    pub(crate) fn has_logged(&self, text: &str) -> bool {
        self.log.try_iter().any(|line| line.contains(text))
    }

    /// Waits for a lease, unless the events so far have left it with one.
    pub(crate) fn wait_lease(&mut self) {
        let last = |name: &str| self.seen.iter().rposition(|event| event["event"] == name);
        if last("lease_started") <= last("lease_ended") {
            self.wait_event("lease_started");
        }
    }

    /// Consumes the events that have led to a lease in this view.
    pub(crate) fn catch_up(&mut self, view: &Value) {
        let is_it = |event: &Value| event["event"] == "view_installed" && event["digest"] == view["digest"];
        self.seen.extend(self.events.try_iter());
        if !self.seen.iter().any(is_it) {
            self.wait(is_it);
        }
        self.wait_lease();
    }

    pub(crate) fn wait_event(&mut self, name: &str) -> Value {
        self.wait(|e| e["event"] == name)
    }

    /// Waits for a view of exactly these members, in any order.
    pub(crate) fn wait_view(&mut self, members: &[&str]) -> Value {
        let mut wanted: Vec<&str> = members.to_vec();
        wanted.sort_unstable();
        self.wait(|e| {
            let mut got: Vec<&str> =
                e["members"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
            got.sort_unstable();
            got == wanted
        })
    }

    /// Waits for a view that lists `name` under `kind` (`left`, `crashed`, …).
    pub(crate) fn wait_gone(&mut self, kind: &str, name: &str) -> Value {
        self.wait(|e| e[kind].as_array().is_some_and(|list| list.iter().any(|n| n == name)))
    }

    pub(crate) fn signal(&self, signal: Signal) {
        self.process.signal(signal);
    }

    /// Sends a signal, and waits for the exit code.
    pub(crate) fn end_by(&mut self, signal: Signal) -> Option<i32> {
        self.process.end_by(signal).code()
    }

    /// Exit code.
    pub(crate) fn ended(&mut self) -> Option<i32> {
        self.process.ended().code()
    }

    pub(crate) fn pid(&self) -> u32 {
        self.process.0.id()
    }

    pub(crate) fn is_running(&mut self) -> bool {
        self.process.0.try_wait().unwrap().is_none()
    }

    /// Status and body of an HTTP request.
    pub(crate) fn http(&self, request: &str, body: &str) -> (u16, Value) {
        let (status, body) = self.exchange(request, body);
        (status, serde_json::from_str(&body).unwrap_or(Value::Null))
    }

    /// The answer to a `GET`, whatever its status.
    pub(crate) fn get(&self, path: &str) -> Value {
        self.http(&format!("GET {path}"), "").1
    }

    /// Repeats a request until `is` holds for the answer.
    #[track_caller]
    pub(crate) fn wait_answer(&self, request: &str, is: impl Fn(&Value) -> bool) {
        until(&format!("{request} at {}", self.name), || self.http(request, "").1, is);
    }

    /// Waits for a warning with this text, and checks that `gms status` reports it.
    pub(crate) fn wait_warning(&self, text: &str) {
        self.wait_answer("GET /v1/view", |view| view["warnings"].to_string().contains(text));
        let status = || streams(&mut gms(&["status", "--at", &self.http]));
        until(text, status, |(code, said, _)| *code == 1 && said.contains(text));
    }

    /// The body of an answer that is no JSON.
    pub(crate) fn http_text(&self, request: &str) -> String {
        self.exchange(request, "").1
    }

    fn exchange(&self, request: &str, body: &str) -> (u16, String) {
        let mut stream = TcpStream::connect(&self.http).unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        let length = body.len();
        let head = "host: localhost\r\nconnection: close\r\ncontent-type: application/json";
        write!(stream, "{request} HTTP/1.1\r\n{head}\r\ncontent-length: {length}\r\n\r\n{body}").unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        (status, body.to_owned())
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.seen.extend(self.events.try_iter());
            self.seen.iter().for_each(|event| gms_lab::stalls::scan(&event.to_string()));
        }
    }
}
