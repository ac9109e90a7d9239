//! Groups the commands in the help of `wallet` and `admin` by task.
//!
//! clap has one heading for all subcommands. So it renders each group as the help of a command of its own, and the
//! results take the place of its list.

use clap::Command;

/// A heading, and its commands in the order of the help.
type Group = (&'static str, &'static [&'static str]);

/// The longest line of all help texts.
pub(crate) const WIDTH_MAX: usize = 100;

const GROUPED: [(&str, &[Group]); 2] = [("wallet", WALLET), ("admin", ADMIN)];

const WALLET: &[Group] = &[
    ("Set up a wallet", &["create", "info", "account", "session"]),
    ("Use credentials", &["receive", "import", "present", "status", "renew", "transactions"]),
    ("Manage records", &["list", "get", "put", "set", "delete", "export", "policy", "scope"]),
    ("Sync with other devices", &["push", "pull", "watch", "settle", "undo"]),
    (
        "Add and revoke devices",
        &["devices", "join", "pair", "add-device", "add-reader", "revoke", "reencrypt"],
    ),
    ("Recover after a loss", &["recover", "restore", "set-passphrase", "new-code"]),
    ("Check and repair what the servers hold", &["history", "compare", "heal", "unreadable"]),
    ("Move or erase a wallet", &["export-wallet", "import-wallet", "erase", "certificate"]),
];

const ADMIN: &[Group] = &[
    ("Inspect the cluster", &["status", "nodes", "groups", "slots"]),
    ("Add and remove nodes", &["bootstrap", "form", "join", "drain", "remove"]),
    (
        "Balance and upgrade",
        &["transfer", "move-slots", "resize-groups", "background", "format-level"],
    ),
    ("Back up and recover", &["backup", "journal", "restore", "force-quorum"]),
    ("Manage keys and access", &["unlock", "keys", "login", "roles", "bar", "unbar", "bars"]),
    ("Manage wallets", &["invite", "limits", "wallet"]),
    ("Get support", &["report", "webhook"]),
];

/// Returns the program with its commands in groups.
pub(crate) fn grouped(mut program: Command) -> Command {
    for (name, groups) in GROUPED {
        program = program.mut_subcommand(name, |command| with_groups(command, groups));
    }
    program
}

fn with_groups(command: Command, groups: &[Group]) -> Command {
    let lists: String = groups.iter().map(|group| render(&command, group)).collect();
    // The usage of clap omits `<COMMAND>` if all commands are hidden.
    let template =
        format!("{{about}}\n\n{{usage-heading}} {{usage}} <COMMAND>\n\n{lists}{{all-args}}");
    command.help_template(template).mut_subcommands(|command| command.hide(true))
}

fn render(parent: &Command, &(heading, names): &Group) -> String {
    let commands = names.iter().filter_map(|name| parent.find_subcommand(name)).cloned();
    let mut group = Command::new(heading)
        .subcommands(commands.enumerate().map(|(place, command)| command.display_order(place)))
        .subcommand_help_heading(heading)
        .disable_help_subcommand(true)
        .disable_help_flag(true)
        .max_term_width(WIDTH_MAX)
        .help_template("{all-args}");
    format!("{}\n", group.render_help().ansi())
}

#[test]
fn every_visible_command_is_in_exactly_one_group() {
    let program = <crate::Args as clap::CommandFactory>::command();
    for (name, groups) in GROUPED {
        let commands = program.find_subcommand(name).unwrap().get_subcommands();
        let mut visible =
            Vec::from_iter(commands.filter(|it| !it.is_hide_set()).map(Command::get_name));
        let mut grouped = Vec::from_iter(groups.iter().flat_map(|(_, names)| *names).copied());
        visible.sort_unstable();
        grouped.sort_unstable();

        assert_eq!(grouped, visible, "the groups of `{name}`");
    }
}
