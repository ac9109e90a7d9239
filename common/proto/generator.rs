//! Compiles the schema with protox, so that no protoc is needed.

use protox::prost::Message;
use std::{env, error::Error, fs, path::PathBuf};

const PUBLIC: [&str; 10] = [
    "accounts.proto",
    "audit.proto",
    "approvals.proto",
    "healing.proto",
    "passphrases.proto",
    "status.proto",
    "wallets.proto",
    "devices.proto",
    "recovery.proto",
    "errors.proto",
];
const ADMIN: &str = "admin.proto";
const PEER: &str = "peer.proto";

/// Messages that carry a secret: `src/secret.rs` says how they are shown.
const SECRET: [&str; 10] = [
    ".holdfast.v1.Invitation",
    ".holdfast.v1.BindRequest",
    ".holdfast.peer.v1.RevokeTask",
    ".holdfast.admin.v1.InviteReply",
    ".holdfast.admin.v1.UnlockShareRequest",
    ".holdfast.v1.HealRequest",
    ".holdfast.peer.v1.ReadRequest",
    ".holdfast.v1.Session",
    ".holdfast.v1.CreateRequest",
    ".holdfast.admin.v1.UnlockRequest",
];

pub(crate) fn compile() -> Result<(), Box<dyn Error>> {
    let root = PathBuf::from(env::var("CARGO_MANIFEST_DIR")?).join("proto");
    let out = PathBuf::from(env::var("OUT_DIR")?);
    let generator = || {
        tonic_prost_build::configure()
            // Shared buffers where bulk travels. Admin's fields own theirs: a passphrase must be wipeable.
            .bytes(".holdfast.v1")
            .bytes(".holdfast.peer.v1")
            .skip_debug(SECRET)
    };

    // Reflection lists the public services only.
    let public = protox::compile(PUBLIC, [&root])?;
    fs::write(out.join("public.bin"), public.encode_to_vec())?;

    // A test compares these messages with those in `generated/`.
    let messages = out.join("messages");
    fs::create_dir_all(&messages)?;
    generator().build_client(false).build_server(false).out_dir(messages).compile_fds(public)?;

    let admin = protox::compile([ADMIN], [&root])?;
    fs::write(out.join("admin.bin"), admin.encode_to_vec())?;

    generator().compile_fds(protox::compile(PUBLIC.iter().chain([&ADMIN, &PEER]), [&root])?)?;
    Ok(())
}
