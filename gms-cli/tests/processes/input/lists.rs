//! Lists in flags, variables and `gms.toml`.

use super::*;

#[test]
fn lists_take_the_separators_that_people_type() {
    let folder = Folder::new();
    let seeds = [(); 3].map(|()| free_addr());
    for separator in [",", ", ", " ", ";", "\n"] {
        let typed = seeds.join(separator) + separator;
        folder.write("list.toml", format!("join = {typed:?}"));
        let run = || folder.command(RUN);
        for command in
            [run().args(["--join", &typed]), run().env("GMS_JOIN", &typed), run().arg("--config=list.toml")]
        {
            command.args(["--tag", "a=1, b=x y,", "--log", &format!("warn{separator}gms=error{separator}")]);
            let member = Member::spawn("a", command);
            let config = member.get("/v1/config");
            assert_eq!((&config["join"], &config["tags"]), (&json!(seeds), &json!({ "a": "1", "b": "x y" })));
            let at = format!("unix:absent{separator}{}{separator}", member.http);
            says(folder.command("history --at").arg(at), 0, "");
        }
        let hosts = format!("0 - 1{separator}3{separator}");
        folder.write("hosts.toml", format!("[[fault]]\nat = '1s'\ndo = 'crash'\nhosts = {hosts:?}"));
        folder.says("simulate --scenario hosts.toml --print-scenario", 0, "[0, 1, 3]");
    }
}

#[test]
fn a_doubtful_list_is_explained() {
    let folder = Folder::new();
    for (words, cause) in [
        (&[""][..], "an entry is empty"),
        (&["a,,"], "an entry is empty"),
        (&[",b"], "an entry is empty"),
        (&["a 7790"], "the port 7790 has no host"),
        (&["a,b|c"], "\"b|c\" has no valid host name"),
        (&["fe80::1"], "link-local address"),
        (&["fe80::1%eth0"], "link-local address"),
        (&["any:[fe80::1%eth0]:7790"], "link-local address"),
        (&["a,", "b"], "put it in quotes"),
    ] {
        says(folder.command("run --join").args(words), 2, cause);
    }
    let seed = free_addr();
    folder.member(&format!("--join {seed},{seed}")).wait_log("twice, and it counts once");
    folder.member("--tag a=1;b=2").wait_log("the tag a has the value \"1;b=2\"");
}
