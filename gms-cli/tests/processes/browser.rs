//! The page at `/` in headless Chromium, driven through chromedriver (W3C WebDriver).
//!
//! Run these tests apart from the others, whose members a browser would starve.

mod cuts;

use std::net::TcpStream;

use crate::advice::replicas::replica;
use crate::jobs::{expect, host, seed};
use crate::operate::{SECRET, lone_host};
use crate::support::*;

/// A browser that ends with its test.
struct Browser {
    _driver: Guard,
    addr: String,
    /// The path of the browser's window, as the driver names it.
    window: String,
}

/// Starts chromedriver, and returns it with its address.
fn start_driver() -> (Guard, String) {
    // It draws a port that is free for IPv6, and exits if another test holds that number for IPv4.
    for _ in 0..10 {
        let (driver, lines) = Guard::with_lines(Command::new("chromedriver").arg("--port=0"));
        let mut said = String::new();
        for line in lines {
            if let Some((_, port)) = line.split_once("successfully on port ") {
                return (driver, format!("127.0.0.1:{}", port.trim_end_matches('.')));
            }
            said = line;
        }
        assert!(said.contains("port not available"), "chromedriver has ended: {said}");
    }
    panic!("chromedriver finds no free port");
}

impl Browser {
    fn start() -> Self {
        gms_lab::require(&["chromedriver", "--version"]);
        let (driver, addr) = start_driver();
        let mut browser = Self { _driver: driver, addr, window: String::new() };
        let mut args =
            vec!["--headless", "--disable-gpu", "--disable-background-networking", "--disable-sync"];
        // Chromium refuses to start its sandbox as root.
        if rustix::process::geteuid().is_root() {
            args.push("--no-sandbox");
        }
        let request =
            json!({ "capabilities": { "alwaysMatch": { "goog:chromeOptions": { "args": args } } } });
        let opened = browser.ask("POST /session", &request);
        browser.window = format!("/session/{}", opened["sessionId"].as_str().unwrap());
        browser
    }

    fn ask(&self, request: &str, body: &Value) -> Value {
        let body = body.to_string();
        let mut stream = TcpStream::connect(&self.addr).unwrap();
        stream.set_read_timeout(Some(2 * DEADLINE)).unwrap();
        let head = format!("host: {}\r\nconnection: close\r\ncontent-length: {}", self.addr, body.len());
        write!(stream, "{request} HTTP/1.1\r\n{head}\r\n\r\n{body}").unwrap();
        // The driver leaves the connection open, whatever it was asked.
        let mut reader = BufReader::new(stream);
        let mut length = 0;
        for line in reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()) {
            if let Some(value) = line.to_ascii_lowercase().strip_prefix("content-length:") {
                length = value.trim().parse().unwrap();
            }
        }
        let mut body = vec![0; length];
        reader.read_exact(&mut body).unwrap();
        let value = serde_json::from_slice::<Value>(&body).unwrap()["value"].take();
        assert!(value["error"].is_null(), "{request}: {value}");
        value
    }

    /// Sends a command to the browser's window.
    fn post(&self, path: &str, body: &Value) -> Value {
        self.ask(&format!("POST {}/{path}", self.window), body)
    }

    fn open(&self, url: &str) {
        self.post("url", &json!({ "url": url }));
    }

    /// Sends a command of WebDriver, such as `click`, to the element that `css` selects.
    fn act(&self, css: &str, command: &str, body: &Value) {
        let found = self.post("element", &json!({ "using": "css selector", "value": css }));
        let element = found.as_object().unwrap().values().next().unwrap().as_str().unwrap();
        self.post(&format!("element/{element}/{command}"), body);
    }

    fn click(&self, css: &str) {
        self.act(css, "click", &json!({}));
    }

    /// Sets the size of the page. A window has borders, and can't be as narrow as a phone.
    fn resize(&self, width: u32, height: u32) {
        let params = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
        let command = json!({ "cmd": "Emulation.setDeviceMetricsOverride", "params": params });
        self.post("goog/cdp/execute", &command);
    }

    /// Waits until the text of the element `id` satisfies `test`, an expression over `text`.
    fn wait_text(&self, id: &str, test: &str) {
        self.post("timeouts", &json!({ "script": DEADLINE.as_millis() as u64 }));
        let script = format!(
            "const done = arguments[0]; const look = () => {{
               const text = document.getElementById('{id}').textContent;
               if ({test}) done(text); else setTimeout(look, 20); }}; look();"
        );
        self.post("execute/async", &json!({ "script": script, "args": [] }));
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Ends the browser itself, which is no child of this process. It also does so after a failure, which must not
        // become a second panic.
        let end = format!("DELETE {} HTTP/1.1\r\nhost: {}\r\n\r\n", self.window, self.addr);
        if let Ok(mut stream) = TcpStream::connect(&self.addr) {
            drop(stream.write_all(end.as_bytes()));
            drop(stream.read(&mut [0; 64]));
        }
    }
}

#[test]
#[ignore = "needs chromedriver"]
fn the_page_shows_a_death_without_a_reload() {
    let browser = Browser::start();
    let members = cluster(3);
    browser.open(&format!("http://{}/", members[0].http));
    browser.wait_text("verdict", "text === 'Healthy: 3 members, and any one host may fail.'");
    browser.wait_text("events", "text.includes('view 1')");
    members[2].signal(Signal::KILL);
    browser.wait_text("members", "!text.includes('m3')");
    browser.wait_text("events", "text.includes('crashed: m3')");
    browser.wait_text("deaths", "text.startsWith('m3') && !document.querySelector('#deaths button').click()");
    browser.wait_text("chosen", "text.startsWith('m3 does not serve: it was removed')");
    browser.wait_text("verdict", "text.startsWith('Degraded: m3 (')");

    members[1].signal(Signal::STOP);
    browser.wait_text("verdict", "text.startsWith('No majority: 2 of 3 voters are down')");
    let green = "document.querySelectorAll('#members .alive, #marks .alive').length";
    browser.wait_text("members", &format!("text.includes('m2quiet') && {green} === 2"));
    members[0].signal(Signal::KILL);
    browser.wait_text("verdict", &format!("text.includes('does not answer') && {green} === 0"));
}

#[test]
#[ignore = "needs chromedriver"]
fn a_heard_peer_is_not_silent_without_a_majority() {
    let (browser, hosts) = (Browser::start(), Cluster::new(3));
    let members = [0, 1, 2].map(|n| hosts.run(n, &format!("--join {}", hosts.addrs[0])));
    wait_one_view(members.iter());
    members[0].signal(Signal::STOP);
    members[1].wait_answer("GET /v1/view", |view| {
        let all = view["members"].as_array().unwrap();
        let silence =
            |name: &str| all.iter().find(|it| it["name"] == name).unwrap()["silent_for_ms"].as_u64();
        silence("m0") > Some(3000)
    });
    browser.open(&format!("http://{}/", members[1].http));
    let orange = "document.querySelectorAll('#watches .doubt').length";
    browser.wait_text(
        "members",
        &format!("text.includes('m0quiet') && text.includes('m2alive') && {orange} === 1"),
    );
}

#[test]
#[ignore = "needs chromedriver"]
fn the_page_opens_with_members_in_fixed_places() {
    let browser = Browser::start();
    let members = cluster_with(3, &["--tag", "zone=<b>eu</b>"]);
    let mut last = Member::start("last", &[&seeds(&members)]);
    last.wait_lease();
    browser.resize(1280, 900);
    browser.open(&format!("http://{}/", last.http));
    let first = "document.querySelector('section:not([hidden]) tbody').id === 'members' && $('jobs').hidden";
    browser.wait_text("members", &format!("text.includes('m2alivezone=<b>eu</b>') && {first}"));
    let places = "[...$('marks').querySelectorAll('text')].map((it) => it.outerHTML).sort().join()";
    browser.wait_text("marks", &format!("window.before = {places}"));

    members[1].signal(Signal::KILL);
    browser.wait_text("deaths", "/^m2.*Its process ended/.test(text)");
    browser.wait_text("marks", &format!("text.includes('m2: gone') && window.before === {places}"));
    let _again = Member::start_at("m2", &members[1].addr, &[&seeds(&members)], &[]);
    browser.wait_text("marks", &format!("text.includes('m2: alive') && window.before === {places}"));
    browser.wait_text("ring", "$('ring').getBoundingClientRect().bottom <= 900");
    browser.post("refresh", &json!({}));
    browser.wait_text("deaths", "text.endsWith('It is back.') && $('deaths').rows.length === 1");
}

#[test]
#[ignore = "needs chromedriver"]
fn the_page_marks_quiet_and_unknown_members() {
    let browser = Browser::start();
    // With this timeout, a frozen member stays quiet for seconds before its removal.
    let start = |name: &str, flags: &str| {
        let line = format!("run --json --member-timeout 10s --bind 127.0.0.1:0 --name {name} {flags}");
        Member::spawn(name, gms(&words(&line)))
    };
    let http = free_addr();
    let mut seed = start("seed", &format!("--http {http}"));
    let other = start("other", &format!("--http 127.0.0.1:0 --join {}", seed.addr));
    browser.open(&format!("http://{http}/"));
    browser.wait_text("verdict", "text === 'Healthy: 2 members, but no voter may fail.'");
    other.http("POST /v1/tags", r#"{"set": {"gms.health": "failing"}}"#);
    browser.wait_text(
        "verdict",
        "text === 'Healthy: GMS works, but the health check fails on 1 of 2 members, and no voter may fail.'",
    );
    browser.wait_text("events", "text.includes('other fails its health check') && !text.includes('token')");
    other.http("POST /v1/tags", r#"{"remove": ["gms.health"]}"#);
    for (route, line) in [("drain", "other drains"), ("undrain", "other no longer drains")] {
        other.http(&format!("POST /v1/{route}"), "{}");
        browser.wait_text("events", &format!("text.includes('{line}')"));
    }
    browser.wait_text("verdict", "text === 'Healthy: 2 members, but no voter may fail.'");
    other.signal(Signal::STOP);
    browser.wait_text("members", "text.startsWith('otherquiet') && document.querySelector('#marks .quiet')");
    browser.wait_text("verdict", "text.startsWith('other is quiet')");

    seed.end_by(Signal::KILL);
    let _joining = start("joining", &format!("--http {http} --join {}", other.addr));
    browser.wait_text("cluster", "text.includes('as joining sees it')");
    browser.wait_text("members", "text.includes('otherunknown') && !document.querySelector('.cross')");
    browser.post("refresh", &json!({}));
    browser.wait_text("more", "text.includes('unknown') && $('count').textContent === 'members unknown'");
}

#[test]
#[ignore = "needs chromedriver"]
fn the_page_shows_jobs_and_their_owners() {
    let browser = Browser::start();
    let seed = seed("seed", &[]);
    let hosts = [host("h1", &seed), host("h2", &seed)];
    browser.open(&format!("http://{}/", seed.http));
    browser.wait_text("roles", "text.startsWith('webrunningh1') && !document.getElementById('jobs').hidden");
    assert_eq!(seed.http("POST /v1/roles/web/move", r#"{"to": "h2"}"#).0, 202);
    browser.wait_text("timeline", "text.startsWith('webh1h2')");
    for list in ["moves", "events"] {
        browser.wait_text(list, "text.includes('web moved from h1 to h2, because an operator moved it')");
    }
    hosts.iter().for_each(|host| host.signal(Signal::KILL));
    browser.wait_text("verdict", "text.startsWith('Degraded: web has no owner')");
    browser.wait_text("timeline", "text.includes('nobody')");
}

#[test]
#[ignore = "needs chromedriver"]
fn a_job_is_operated_from_a_phone() {
    let browser = Browser::start();
    let cluster = lone_host("@yearly", "--http-secret secret");
    cluster.dir.write("job", "echo '<b id=bold>disk full</b>'; printf '%0300d' 0; exit 3");
    browser.resize(360, 740);
    browser.open(&format!("http://{}/", cluster[0].http));
    browser.wait_text(
        "roles",
        "text.startsWith('backup') && (location.hash = document.querySelector('#roles a').hash)",
    );
    browser.wait_text("facts", "text.includes('0 0 1 1 *')");
    browser.click("#run");
    browser.wait_text("done", "text.startsWith('Enter the member')");
    browser.act("#secret", "value", &json!({ "text": "wrong" }));
    browser.click("#run");
    browser.wait_text("done", "text.includes('the secret is wrong')");
    browser.act("#secret", "clear", &json!({}));
    browser.act("#secret", "value", &json!({ "text": SECRET }));
    browser.click("#run");
    browser.wait_text("runs", "text.includes('exit 3') && text.includes('Show')");
    browser.wait_text("chart", "document.querySelectorAll('#chart .run.gone').length === 1");
    browser.click("#runs button");
    browser
        .wait_text("output", "text.includes('<b id=bold>disk full</b>') && !document.getElementById('bold')");
    browser.wait_text("job", "innerWidth === 360 && document.documentElement.scrollWidth <= innerWidth");

    cluster
        .dir
        .write("job", "echo begun; until test ! -s job; do sleep 0.1; done; echo later; exec sleep 1000");
    browser.click("#run");
    let button = "document.querySelector('#runs button')";
    // The table is redrawn while the run goes on.
    browser.wait_text("runs", &format!("{button}.textContent === 'Follow' && !{button}.click()"));
    browser.wait_text("output", "text.includes('begun')");
    browser.wait_text("facts", "text.includes('Running for')");
    cluster.dir.write("job", "");
    browser.wait_text("output", "text.includes('later')");
    browser.click("#stop");
    browser.wait_text("runs", "text.includes('cancelled')");
    browser.wait_text("output-title", "!text.includes('still running')");
    browser.wait_text("verdict", "text.includes('an operator stopped it')");

    browser.click("#ack");
    browser.wait_text("verdict", "text.startsWith('Healthy: ')");
    browser.click("#pause");
    browser.wait_text("job-title", "text === 'backup paused'");
    browser.click("#resume");
    browser.wait_text("job-title", "text === 'backup scheduled'");
}

#[test]
#[ignore = "needs chromedriver"]
fn the_page_lists_every_problem_worst_first() {
    let browser = Browser::start();
    let members = cluster(3);
    let at = &members[0].http;
    assert_eq!(members[0].http("POST /v1/drain", "").0, 202);
    let _job = Guard(gms(&["lead", "web", "--at", at, "--log", "off", "--", "true"]).spawn().unwrap());
    browser.open(&format!("http://{at}/"));
    browser.wait_text("verdict", "text.startsWith('Degraded: web has no owner')");
    members[2].signal(Signal::KILL);
    browser.wait_text("verdict", "text.startsWith('Degraded: m3 (')");
    browser.wait_text("problems", "text.startsWith('web has no owner')");
}

#[gms_lab::test(flavor = "multi_thread")]
#[ignore = "needs chromedriver"]
async fn the_page_works_below_a_path() {
    let browser = Browser::start();
    let (_gms, at) = crate::embedded::mounted(gms_http::Options::new()).await;
    browser.open(&format!("http://{at}"));
    browser.wait_text("verdict", "text.startsWith('Healthy: ')");
    browser.wait_text("events", "text.includes('view 1')");
}

#[test]
#[ignore = "needs chromedriver"]
fn the_page_shows_voters_and_spares() {
    let (browser, addrs) = (Browser::start(), [(); 2].map(|()| free_addr()));
    let all = [0, 1].map(|n| replica(n, &addrs, &addrs, "--voters 1"));
    browser.open(&format!("http://{}/", all[0].http));
    browser.wait_text("advice", "text.includes('gms bootstrap')");
    expect(&all[0].http, "bootstrap", 0, "");
    browser.wait_text("voters", "text === 'Voters: r0 (1 wanted, 1 spare).' && !$('voters').hidden");
}

#[test]
#[ignore = "needs chromedriver"]
fn the_page_shows_the_services() {
    let browser = Browser::start();
    let services =
        ["--service", "web = { port = 80, watch_port = false }", "--service", "redis.health_cmd = 'false'"];
    let member = Member::start_at("a", &free_addr(), &[], &services);
    browser.open(&format!("http://{}/", member.http));
    browser.wait_text("verdict", "text.startsWith('Degraded: redis serves nowhere')");
    browser.wait_text("services", "text === 'redisdown0 of 1failing on awebserving1 of 1a'");
    browser.wait_text("marks", "document.querySelector('#marks .member.doubt')");
    browser.click("[data-service=redis]");
    browser.wait_text("chosen-service", "text.startsWith('redis serves nowhere')");

    let other = Member::start_at("b", &free_addr(), &[&member.addr], &["--tag", "service=<b>mail"]);
    browser.wait_text("services", "text.includes('<b>mailserving1 of 1b')");
    drop(other);
    browser.wait_text(
        "services",
        "text.includes('<b>maildown0 of 0') && text.includes('its last host, b, failed')",
    );
    browser.wait_text("members", "text.includes('redis (failing)') && !text.includes('gms.services')");
    member.http("POST /v1/services/web/drain", "{}");
    browser.wait_text("events", "text.includes('web on a drains')");
}
