// An agent of Credo whose keys and records are in memory. Credo's own back ends for both need native downloads.
const crypto = require('node:crypto');
const { EventEmitter } = require('node:events');

const publicKey = (key) => crypto.createPublicKey({ key, format: 'jwk' });
const number = (value) => Buffer.from(value.toString(16).padStart(8, '0'), 'hex');

// P-256 only: ES256, and ECDH-ES with AES-GCM.
class Keys {
  backend = 'memory';
  #keys = new Map();

  isOperationSupported = () => true;
  randomBytes = (_, { length }) => new Uint8Array(crypto.randomBytes(length));
  deleteKey = async (_, { keyId }) => this.#keys.delete(keyId);

  async createKey(_, { keyId = crypto.randomUUID() }) {
    // Node.js 20 can deadlock when a key object is exported right after its generation.
    const jwk = { publicKeyEncoding: { format: 'jwk' }, privateKeyEncoding: { format: 'jwk' } };
    const pair = crypto.generateKeyPairSync('ec', { namedCurve: 'P-256', ...jwk });
    const publicJwk = { ...pair.publicKey, kid: keyId };
    this.#keys.set(keyId, { publicJwk, key: crypto.createPrivateKey({ key: pair.privateKey, format: 'jwk' }) });
    return { keyId, publicJwk };
  }

  async getPublicKey(_, keyId) {
    return this.#keys.get(keyId)?.publicJwk ?? null;
  }

  async sign(_, { keyId, data }) {
    const key = { key: this.#keys.get(keyId).key, dsaEncoding: 'ieee-p1363' };
    return { signature: new Uint8Array(crypto.sign('sha256', data, key)) };
  }

  async verify(_, { key, data, signature }) {
    const publicJwk = key.publicJwk ?? this.#keys.get(key.keyId).publicJwk;
    const verified = crypto.verify('sha256', data, { key: publicKey(publicJwk), dsaEncoding: 'ieee-p1363' }, signature);
    return verified ? { verified, publicJwk } : { verified };
  }

  // The cipher and its key, by RFC 7518, section 4.6.2.
  #agree({ keyId, externalPublicJwk, apu = [], apv = [] }, algorithm) {
    const bits = { A128GCM: 128, A256GCM: 256 }[algorithm];
    const shared = crypto.diffieHellman({ privateKey: this.#keys.get(keyId).key, publicKey: publicKey(externalPublicJwk) });
    const parties = [algorithm, apu, apv].flatMap((part) => [number(part.length), Buffer.from(part)]);
    const hash = crypto.createHash('sha256').update(Buffer.concat([number(1), shared, ...parties, number(bits)]));
    return [`aes-${bits}-gcm`, hash.digest().subarray(0, bits / 8)];
  }

  async encrypt(_, { key, encryption: { algorithm, aad }, data }) {
    const iv = crypto.randomBytes(12);
    const cipher = crypto.createCipheriv(...this.#agree(key.keyAgreement, algorithm), iv).setAAD(aad);
    return { encrypted: Buffer.concat([cipher.update(data), cipher.final()]), iv, tag: cipher.getAuthTag() };
  }

  async decrypt(_, { key, decryption: { algorithm, aad, iv, tag }, encrypted }) {
    const cipher = crypto.createDecipheriv(...this.#agree(key.keyAgreement, algorithm), iv).setAAD(aad).setAuthTag(tag);
    return { data: Buffer.concat([cipher.update(encrypted), cipher.final()]) };
  }
}

function matches(tags, query) {
  return Object.entries(query).every(([name, wanted]) => {
    if (wanted === undefined) return true;
    if (name === '$or') return wanted.some((part) => matches(tags, part));
    if (name === '$and') return wanted.every((part) => matches(tags, part));
    if (name === '$not') return !matches(tags, wanted);
    return Array.isArray(wanted) ? wanted.every((value) => tags[name]?.includes(value)) : tags[name] === wanted;
  });
}

function records({ JsonTransformer, RecordNotFoundError }) {
  const rows = new Map();
  const store = async (_, record) => {
    rows.set(record.type + record.id, { type: record.type, json: JsonTransformer.toJSON(record), tags: record.getTags() });
  };
  const load = (Class, { json, tags }) => {
    const record = JsonTransformer.fromJSON(json, Class);
    record.replaceTags(tags);
    return record;
  };
  const find = async (_, Class, query = {}) =>
    [...rows.values()].filter((row) => row.type === Class.type && matches(row.tags, query)).map((row) => load(Class, row));
  return {
    save: store,
    update: store,
    getAll: find,
    findByQuery: find,
    delete: async (_, record) => rows.delete(record.type + record.id),
    deleteById: async (_, Class, id) => rows.delete(Class.type + id),
    async getById(_, Class, id) {
      if (!rows.has(Class.type + id)) throw new RecordNotFoundError(id, { recordType: Class.type });
      return load(Class, rows.get(Class.type + id));
    },
  };
}

// `core` is the package @credo-ts/core.
exports.startAgent = async (core, openid4vc) => {
  const storage = {
    register: (manager) => manager.registerInstance(core.InjectionSymbols.StorageService, records(core)),
    onInitializeContext: (context) => context.resolve(core.StorageUpdateService).setCurrentStorageVersion(context, '0.5'),
  };
  const agent = new core.Agent({
    config: { allowInsecureHttpUrls: true, logger: new core.ConsoleLogger(core.LogLevel.warn) },
    dependencies: { FileSystem: class {}, WebSocketClass: class {}, EventEmitterClass: EventEmitter, fetch },
    modules: { kms: new core.Kms.KeyManagementModule({ backends: [new Keys()] }), x509: new core.X509Module({}), openid4vc, storage },
  });
  await agent.initialize();
  return agent;
};
