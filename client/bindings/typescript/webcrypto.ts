// Keys of a device that stay in WebCrypto.

import { Protection } from "./facade.js";

const SIGNING = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
const AGREEMENT = { name: "ECDH", namedCurve: "P-256" };

/** IndexedDB can store them, although the private keys are not extractable. */
export interface KeyPairs {
  signing: CryptoKeyPair;
  encryption: CryptoKeyPair;
}

export async function generateKeys(): Promise<KeyPairs> {
  return {
    signing: await crypto.subtle.generateKey(SIGNING, false, ["sign", "verify"]),
    encryption: await crypto.subtle.generateKey(AGREEMENT, false, ["deriveBits"]),
  };
}

export async function protect({ signing, encryption }: KeyPairs): Promise<Protection> {
  const { subtle } = crypto;
  const point = async (pair: CryptoKeyPair) => new Uint8Array(await subtle.exportKey("raw", pair.publicKey));
  const sign = async (message: Uint8Array<ArrayBuffer>) => new Uint8Array(await subtle.sign(SIGNING, signing.privateKey, message));
  const agree = async (peer: Uint8Array<ArrayBuffer>) => {
    const key = await subtle.importKey("raw", peer, AGREEMENT, false, []);
    return new Uint8Array(await subtle.deriveBits({ name: "ECDH", public: key }, encryption.privateKey, 256));
  };
  return Protection.outside({ sign, agree }, await point(signing), await point(encryption));
}
