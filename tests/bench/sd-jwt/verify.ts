// Verifies one presentation again and again with @sd-jwt/sd-jwt-vc, and prints the number per second of CPU time.
// The issuer's key is cached. Arguments: presentation, nonce, audience, seconds.
import { X509Certificate, createHash, createPublicKey, verify } from "node:crypto";
import type { JsonWebKey, KeyObject } from "node:crypto";
import { SDJwtVcInstance } from "@sd-jwt/sd-jwt-vc";

/** Verifications before the measurement, for the just-in-time compiler. */
const WARM_UP = 2_000;

const [presentation, nonce, audience, seconds] = process.argv.slice(2);
const header: { x5c: string[] } = JSON.parse(Buffer.from(presentation.split(".")[0], "base64url").toString());
const issuerKey: KeyObject = new X509Certificate(Buffer.from(header.x5c[0], "base64")).publicKey;

function isSigned(key: KeyObject, data: string, signature: string): boolean {
  return verify("sha256", Buffer.from(data), { key, dsaEncoding: "ieee-p1363" }, Buffer.from(signature, "base64url"));
}

const library = new SDJwtVcInstance({
  hasher: (data) => createHash("sha256").update(typeof data === "string" ? data : Buffer.from(data)).digest(),
  verifier: (data, signature) => isSigned(issuerKey, data, signature),
  kbVerifier: (data, signature, payload) =>
    isSigned(createPublicKey({ key: payload.cnf?.jwk as JsonWebKey, format: "jwk" }), data, signature),
});

async function verifyOnce(): Promise<void> {
  const result = await library.verify(presentation, { keyBindingNonce: nonce, expectedKeyBindingAudience: audience });
  if (!result.kb) throw new Error("the key binding was not verified");
}

for (let done = 0; done < WARM_UP; done++) await verifyOnce();
const before = process.cpuUsage();
const end = performance.now() + Number(seconds) * 1e3;
let count = 0;
for (; performance.now() < end; count++) await verifyOnce();
const { user, system } = process.cpuUsage(before);
console.log(count / ((user + system) / 1e6));
