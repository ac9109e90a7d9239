// The script of the page in browser.cjs. It is checked against the package's types, and bundled.
import { Cluster, HoldfastError, IndexedDbProfile, type SharedWallet } from "holdfast";

const text = (body: Uint8Array) => new TextDecoder().decode(body);
const record = (name: string, body: string) => ({ name, body: new TextEncoder().encode(body) });
let wallet: SharedWallet;
let profile: IndexedDbProfile;

const app = {
  /** Returns the device's id, or the code of the error. */
  async open(endpoints: string[], recoveryCode?: string): Promise<string> {
    try {
      profile = await IndexedDbProfile.open("user");
    } catch (error) {
      return (error as HoldfastError).code;
    }
    const [cluster, { storage, protection }] = [new Cluster({ endpoints }), profile];
    wallet = profile.isEmpty
      ? await cluster.recovery(recoveryCode!).run(storage, protection, { deviceName: "browser", keep: { all: true } })
      : await cluster.open(storage, protection);
    return wallet.device();
  },

  async approve(invitation: string): Promise<string> {
    const request = await wallet.pairingRequest(invitation);
    await wallet.pair(request);
    return request.name();
  },

  async awaitRecord(name: string): Promise<void> {
    if (app.records()[name]) return;
    for await (const event of wallet.watch()) if (event.changed.includes(name)) return;
  },

  put: (name: string, body: string) => wallet.put(record(name, body)),

  async append(name: string, more: string): Promise<string> {
    await wallet.push();
    const value: string = await wallet.transact((tx) => {
      const next = text(tx.get(name)!.body) + more;
      tx.put(record(name, next));
      return next;
    });
    return value;
  },

  records: () => Object.fromEntries(wallet.list().map(({ record }) => [record!.name, text(record!.body)])),

  async erase(): Promise<void> {
    await wallet.close();
    await profile.close();
    await IndexedDbProfile.delete("user");
  },

  async changedClaims(): Promise<string[] | undefined> {
    for await (const update of wallet.holder().updates()) return update.changedClaims;
  },

  // @ts-expect-error: the types refuse what the method refuses.
  putBuffer: () => wallet.put({ name: "a", body: new ArrayBuffer(1) }).catch((error) => error.name),
};

Object.assign(globalThis, { app });
