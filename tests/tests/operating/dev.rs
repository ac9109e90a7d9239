//! The pages whose addresses `holdfast dev` prints.

use crate::{page::Block, site::Site};

#[test]
#[ignore = "make test"]
fn dev_names_a_console_that_opens_and_a_status_page_that_measures() {
    let mut site = Site::new();
    let dev =
        Block::new("holdfast dev --nodes 1 --dir dev --probe-every 2").expecting("Ctrl-C ends it");
    let output = site.run(&Block { is_background: true, ..dev });
    let line = |label| output.lines().find_map(|line| line.strip_prefix(label)).unwrap().trim();
    let open =
        |label| format!("curl -sS --cacert dev/ca.pem {}", line(label).split(' ').next().unwrap());

    site.run(&Block::new(format!("{} -passout pass:import", line("Its login:"))));
    let console = format!("{} --cert-type P12 --cert operator.p12:import", open("Console:"));
    site.run(&Block::new(console).expecting("<title>Holdfast console</title>"));

    site.run(&Block::new(format!("{} --no-passphrase", line("A wallet:"))));
    site.run(&Block::new(open("Status page:")).expecting("Everything works"));
}
