//! The scripts of `deploy/systemd` stop before they do harm.

use crate::{CREATE, page::Block, site::Site};

const RESTART: &str = "deploy/systemd/restart.sh 10.0.0.1=new-cluster/a 10.0.1.1=new-cluster/b";

fn refused(exit_code: i32, commands: &str, reason: &str) -> Block {
    Block { exit_code, ..Block::new(commands).expecting(reason) }
}

#[test]
fn mistakes_leave_the_other_nodes_running() {
    let mut site = Site::new();
    site.follow(&[CREATE]);
    let process_of_b = Block::new("ssh root@10.0.1.1 'systemctl is-active holdfast && cat pid'");
    let before = site.run(&process_of_b);

    site.run(&refused(2, "deploy/systemd/install.sh 10.0.1.1 new-cluster/b", "has a node already"));
    site.run(&refused(2, &format!("{RESTART} 10.0.2.1=elsewhere"), "no node was restarted"));

    site.run(&Block::new("echo 'export SECRET=1' > new-cluster/holdfast.env"));
    site.run(&refused(2, RESTART, "without `export`"));

    site.run(&Block::new(
        "rm new-cluster/holdfast.env && echo 'typo = 1' >> new-cluster/a/config.toml",
    ));
    site.run(&refused(1, RESTART, "typo"));

    // Node a is down now, so b must stay.
    site.run(&refused(3, "deploy/systemd/restart.sh 10.0.1.1=new-cluster/b", "self_healing"));
    assert_eq!(site.run(&process_of_b), before);
}
