//! A token of SoftHSM2 that all nodes of a cluster share.

use crate::custody::{secret_file, text};
use std::{
    fs,
    path::{Path, PathBuf},
};
use tests::{ClusterPlan, Finished, run, tools::tool};

pub(crate) const MODULE: &str = "/usr/lib/softhsm/libsofthsm2.so";
pub(crate) const PIN: &str = "planted-pin-4711";

pub(crate) struct Token {
    pub(crate) dir: PathBuf,
}

impl Token {
    /// Creates the token, and lets the nodes of a plan find it.
    pub(crate) async fn create(plan: ClusterPlan) -> Option<(Token, ClusterPlan)> {
        let token = Token { dir: plan.scratch().to_owned() };
        fs::create_dir(token.dir.join("tokens")).unwrap();
        let settings = format!("directories.tokendir = {}/tokens\n", text(&token.dir));
        fs::write(token.dir.join("softhsm.conf"), settings).unwrap();
        secret_file(&token.dir, "pin", PIN);
        let init = format!("--init-token --free --label wallets --so-pin 12345678 --pin {PIN}");
        token.run("softhsm2-util", &init).await?.succeeded();
        let prefix = format!("SOFTHSM2_CONF={}/softhsm.conf exec", text(&token.dir));
        Some((token, plan.shell_prefix(&prefix)))
    }

    async fn run(&self, program: &str, arguments: &str) -> Option<Finished> {
        let mut command = tool(program)?;
        command
            .env("SOFTHSM2_CONF", self.dir.join("softhsm.conf"))
            .args(arguments.split_whitespace());
        Some(run(command).await)
    }

    /// Runs OpenSC's `pkcs11-tool` as the token's user.
    pub(crate) async fn ask(&self, arguments: &str) -> Finished {
        let login = format!("--module {MODULE} --token-label wallets --pin {PIN}");
        self.run("pkcs11-tool", &format!("{login} {arguments}")).await.unwrap()
    }

    /// Compiles a library that adds the faults of real tokens.
    pub(crate) async fn faulty_module(&self) -> PathBuf {
        let (mut compile, module) = (tool("gcc").unwrap(), self.dir.join("faulty.so"));
        compile.args(["-shared", "-fPIC"]).arg(format!("-DDIR=\"{}\"", text(&self.dir)));
        compile.arg(format!("-DMODULE=\"{MODULE}\"")).arg("-o");
        compile.arg(&module).arg(tests::tools::repository("tests/interop/faulty_token.c"));
        run(compile).await.succeeded();
        module
    }

    /// The settings of a seal with this token.
    pub(crate) fn settings(&self, module: &Path) -> toml::Table {
        let (module, pin) = (text(module), self.dir.join("pin"));
        let source = "source = 'pkcs11'\ntoken = 'wallets'";
        format!("{source}\nmodule = '{module}'\nfile = '{}'", text(&pin)).parse().unwrap()
    }

    /// Makes the token the only seal of a plan.
    pub(crate) fn seal(&self, plan: ClusterPlan, module: &Path) -> ClusterPlan {
        self.settings(module)
            .into_iter()
            .fold(plan, |plan, (key, value)| plan.setting(&format!("epoch_key.{key}"), value))
    }
}
