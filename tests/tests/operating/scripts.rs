//! The scripts of `deploy/systemd` stop before they do harm.

use crate::operating::{CREATE, page::Block, site::Site};

const RESTART: &str = "deploy/systemd/restart.sh 10.0.0.1=new-cluster/a 10.0.1.1=new-cluster/b";

fn refused(exit_code: i32, commands: &str, reason: &str) -> Block {
    Block { exit_code, ..Block::new(commands).expecting(reason) }
}

#[test]
#[ignore = "make test-faults"]
fn mistakes_leave_the_other_nodes_running() {
    let mut site = Site::new();
    site.follow(&[CREATE]);
    let process_of_b = Block::new("ssh root@10.0.1.1 'systemctl is-active holdfast && cat pid'");
    let before = site.run(&process_of_b);

    site.run(&refused(2, &format!("{RESTART} 10.0.2.1=new-cluster/b"), "node/c, but"));
    site.run(&refused(2, &format!("{RESTART} 10.0.2.1=elsewhere"), "no node was restarted"));
    site.run(&refused(2, &RESTART.replace(".sh", ".sh --copy epoch.key"), "may be newer"));
    site.run(&Block::new("holdfast cluster new --name example --dir other --node a,north,10.0.0.1 --allow-single-dc").expecting("bootstrap --allow-single-dc"));
    site.run(&refused(2, "deploy/systemd/restart.sh 10.0.0.1=other/a", "is not of the cluster"));
    let other = "HOLDFAST_CA=other/ca.pem deploy/systemd/restart.sh --force 10.0.0.1=other/a";
    site.run(&refused(2, other, "on 10.0.0.1 is not of the cluster"));

    site.run(&Block::new("echo 'export SECRET=1' > new-cluster/holdfast.env"));
    site.run(&refused(2, RESTART, "without `export`"));

    let process_of_a = Block::new("ssh root@10.0.0.1 'systemctl is-active holdfast && cat pid'");
    let first = site.run(&process_of_a);
    site.run(&Block::new("rm new-cluster/holdfast.env"));
    site.run(&Block::new("echo 'typo = 1' >> new-cluster/b/config.toml"));
    site.run(&refused(2, RESTART, "typo").expecting("no node was restarted"));
    assert_eq!(site.run(&process_of_a), first);
    site.run(&Block::new("sed -i /^typo/d new-cluster/b/config.toml"));

    // Only a start opens the data directory.
    site.run(&Block::new("sed -i.good 's#/var/lib/#/dev/null/#' new-cluster/a/config.toml"));
    site.run(&refused(1, RESTART, "/dev/null/holdfast").expecting("journalctl"));

    // Node a is down now, so b must stay.
    site.run(&refused(3, "deploy/systemd/restart.sh 10.0.1.1=new-cluster/b", "self_healing"));

    let force = "deploy/systemd/restart.sh --force 10.0.0.1=new-cluster/a";
    site.run(&Block::new("mv new-cluster/a/config.toml.good new-cluster/a/config.toml"));
    site.run(&refused(2, &format!("{force} 10.0.1.1=new-cluster/b"), "takes one node"));
    site.run(&Block::new("ssh root@10.0.0.1 rm /etc/holdfast/node.pem"));
    site.run(&refused(2, other, "on 10.0.0.1 is not of the cluster"));
    site.run(&refused(2, &force.replace("/a", "/b"), "is not for 10.0.0.1"));
    let foreign_ca = force.replace("--force", "--force --copy ../../other/ca.pem");
    site.run(&refused(2, &foreign_ca, "has not signed"));
    site.run(&Block::new("head -n 3 other/ca.pem >> ../machines/10.0.0.1/etc/holdfast/ca.pem"));
    site.run(&Block::new(force.replace("--force", "--force --copy node.pem --copy ca.pem")));
    site.run(&Block::new("holdfast admin status --wait self_healing"));
    assert_eq!(site.run(&process_of_b), before);
}

#[test]
#[ignore = "make test-faults"]
fn an_upgrade_tries_the_new_program_and_keeps_the_old_one() {
    let mut site = Site::new();
    site.follow(&[CREATE]);
    let upgrade = "deploy/systemd/restart.sh --program download --force 10.0.0.1=new-cluster/a";
    let node = Block::new("ssh root@10.0.0.1 'cat pid && /usr/bin/holdfast --version'");
    let before = site.run(&node);

    site.run(&Block::new("echo '#!/no/such/loader' > download"));
    site.run(&refused(2, upgrade, "does not run on"));
    assert_eq!(site.run(&node), before);

    // This program works, but is not executable yet. Its second install must keep the old one too.
    let wrapper = r#"printf '#!/bin/sh\nexec "%s/target/dist/holdfast" "$@"\n' "$PWD" > download"#;
    site.run(&Block::new(wrapper));
    site.run(&Block::new(upgrade));
    site.run(&Block::new(upgrade));
    site.run(&Block::new("cmp download ../machines/10.0.0.1/usr/bin/holdfast"));
    site.run(&Block::new("cmp target/dist/holdfast ../machines/10.0.0.1/usr/bin/holdfast.old"));
}

#[test]
fn an_install_keeps_prepared_files_and_never_replaces_a_key() {
    let mut site = Site::new();
    site.run(&Block::new("ssh root@10.0.1.1 'mkdir /etc/holdfast && touch /etc/holdfast/token'"));
    site.follow(&[CREATE]);
    site.run(&Block::new("ssh root@10.0.1.1 'cd /etc/holdfast && test -f token && test ! -e b'"));

    let install = "deploy/systemd/install.sh 10.0.1.1 new-cluster/b";
    site.run(&refused(2, install, "has a node already"));
    site.run(&Block::new("ssh root@10.0.1.1 rm /etc/holdfast/config.toml"));
    site.run(&refused(2, install, "has a node already"));

    // Only the first connection fails, which is the one that looks for a node.
    let flaky = r#"mkdir flaky && printf '#!/bin/sh\nrm "$0"; exit 255' > flaky/ssh"#;
    site.run(&Block::new(flaky));
    site.run(&Block::new("chmod +x flaky/ssh"));
    site.run(&Block { exit_code: 255, ..Block::new(format!("PATH=flaky:$PATH {install}")) });
}
