// `require` gives the package, and its first call is a synchronous load of a save of the first package.
const assert = require("node:assert/strict");
const { readFileSync } = require("node:fs");
const { Wallet } = require("holdfast");

const endpoints = process.argv[2].split(",");
const released = Buffer.from(readFileSync(`${process.env.CLIENT}/tests/formats/v001_typescript.hex`, "ascii").replaceAll("\n", ""), "hex");

const wallet = Wallet.load(endpoints, Wallet.load(endpoints, released).save());

const entries = wallet.entries().map(({ name, conflicts }) => `${name} ${Buffer.from(wallet.get(name))} ${conflicts}`);
assert.deepEqual(entries, ["edited later 0", "kept one 0", "new unsent 0", "note theirs 1"]);
assert.deepEqual(wallet.entries()[1], { name: "kept", kind: "opaque", policy: "", fields: { colour: "blue" }, conflicts: 0 });
assert.throws(() => wallet.put("backup", ""), /exists on other devices only/);
// This cluster does not have that wallet.
assert.rejects(wallet.sync(), { code: "member_inactive" });
