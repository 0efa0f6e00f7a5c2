//! How commands find their member. Each test has its own mounts, in which it changes the host's files.

use super::*;

/// Runs the script with a hosts file that it may change, no DNS, and an empty `/run/gms`.
pub(super) fn with_own_mounts(host: &Host, script: &str, text: &str) {
    let mounts = "unset GMS_TEST_NO_PACKAGE
        mount -t tmpfs none /run; mkdir /run/gms; touch /run/hosts; echo 'hosts: files' > /run/nss
        mount --bind /run/hosts /etc/hosts; mount --bind /run/nss /etc/nsswitch.conf";
    gms_lab::require(&["unshare", "-rm", "sh", "-ec", mounts]);
    host.dir.write("script", format!("{mounts}\n{script}"));
    host.expect("unshare -rm sh -e script", 0, text);
}

#[test]
#[ignore = "needs user namespaces"]
fn a_claim_keeps_its_member_when_the_name_is_lost() {
    let host = Host::start();
    let at = host.member.http.replace("127.0.0.1", "a.localhost");
    // The program outlasts the member timeout. Only a release frees the lock for the last command.
    let script = format!(
        "echo 127.0.0.1 a.localhost > /etc/hosts
        gms lock x --at {at} -- sh -c ': > /etc/hosts; sleep 3'
        gms lock -n x echo free"
    );
    with_own_mounts(&host, &script, "free");
}

#[test]
#[ignore = "needs user namespaces"]
fn a_refused_write_goes_to_the_socket_of_the_same_member() {
    let host = Host::start();
    host.expect("umask 077; echo word > secret; echo wrong > wrong", 0, "");
    let members = ["b", "c"].map(|name| host.join(name, &["--http-secret", "secret"]));
    let [b, c] = members.each_ref().map(|member| &member.http);
    let script = format!(
        "ln -s $PWD/b.sock /run/gms/gms.sock
        gms drain --at {c} 2>&1 | grep 'writes need'
        gms drain --at {b} --http-secret wrong 2>&1 | grep 'is wrong'
        gms lock x --at {b} true
        gms drain --at {b}"
    );
    with_own_mounts(&host, &script, "b drains, so");
}
