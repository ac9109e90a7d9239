// `oidc-provider` as an issuer of SD-JWT VCs on loopback. It demands PAR, PKCE and DPoP with nonces. It rotates refresh
// tokens, and ends a grant if one is used twice. Only the signing of credentials is ours.
//
//   issuing-provider.js KEY CERTIFICATE    both in PEM; prints its URL as JSON, and ends with its standard input
//
// `POST /control/NAME` calls the function NAME of `controls` with the JSON body. `provider.js browse` logs in.
const crypto = require('node:crypto');
const { once } = require('node:events');
const fs = require('node:fs');
const http = require('node:http');
const { json } = require('node:stream/consumers');

const PRE_AUTHORIZED = 'urn:ietf:params:oauth:grant-type:pre-authorized_code';
const [VCT, clientId, accountId, scope] = ['urn:example:pid', 'wallet', 'erika', 'pid'];
const encode = (value) => Buffer.from(JSON.stringify(value)).toString('base64url');

// The claim `edition` counts the batches.
function sign(iss, proof, edition) {
  const [key, certificate] = process.argv.slice(2).map((file) => fs.readFileSync(file));
  const { jwk } = JSON.parse(Buffer.from(proof.split('.')[0], 'base64url'));
  const disclosures = Object.entries({ given_name: 'Erika', edition }).map((claim) => encode([crypto.randomUUID(), ...claim]));
  const _sd = disclosures.map((text) => crypto.createHash('sha256').update(text).digest('base64url')).sort();
  const iat = Math.floor(Date.now() / 1000);
  const header = { alg: 'ES256', typ: 'dc+sd-jwt', x5c: [new crypto.X509Certificate(certificate).raw.toString('base64')] };
  const signed = `${encode(header)}.${encode({ iss, vct: VCT, iat, exp: iat + 30 * 86_400, cnf: { jwk }, _sd, _sd_alg: 'sha-256' })}`;
  const signature = crypto.sign('sha256', Buffer.from(signed), { key, dsaEncoding: 'ieee-p1363' }).toString('base64url');
  return [`${signed}.${signature}`, ...disclosures, ''].join('~');
}

async function main() {
  const { default: Provider } = await import(require.resolve('oidc-provider'));
  const server = http.createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const url = `http://127.0.0.1:${server.address().port}`;
  const resource = `${url}/credential`;
  const [events, grants] = [[], []];
  let [editions, gate, openGate] = [0];

  const provider = new Provider(url, {
    cookies: { keys: [crypto.randomUUID()] },
    clients: [{
      client_id: clientId,
      application_type: 'native',
      token_endpoint_auth_method: 'none',
      grant_types: [PRE_AUTHORIZED, 'authorization_code', 'refresh_token'],
      redirect_uris: ['http://127.0.0.1/callback'],
      dpop_bound_access_tokens: true,
    }],
    findAccount: () => ({ accountId, claims: () => ({ sub: accountId }) }),
    pkce: { required: () => true },
    issueRefreshToken: () => true,
    rotateRefreshToken: true,
    expiresWithSession: () => false,
    features: {
      devInteractions: { enabled: false },
      revocation: { enabled: true },
      pushedAuthorizationRequests: { enabled: true, requirePushedAuthorizationRequests: true },
      dPoP: { enabled: true, nonceSecret: crypto.randomBytes(32), requireNonce: () => true },
      resourceIndicators: {
        defaultResource: () => resource,
        useGrantedResource: () => true,
        getResourceServerInfo: () => ({ scope, audience: resource, accessTokenFormat: 'opaque' }),
      },
      openid4vci: {
        enabled: true,
        ack: 'experimental-01',
        nonceSecret: crypto.randomBytes(32),
        preAuthorizedCodeGrant: true,
        metadata: { batch_credential_issuance: { batch_size: 4 } },
        credentialConfigurationsSupported: {
          pid: {
            format: 'dc+sd-jwt',
            vct: VCT,
            scope,
            cryptographic_binding_methods_supported: ['jwk'],
            proof_types_supported: { jwt: { proof_signing_alg_values_supported: ['ES256'] } },
          },
        },
        issueCredential(_, { proofs }) {
          events.push(`edition ${++editions}`);
          return { credentials: proofs.jwt.map((proof) => ({ credential: sign(url, proof, editions) })) };
        },
      },
    },
  });
  provider.on('pushed_authorization_request.success', () => events.push('pushed request'));
  provider.on('grant.success', ({ oidc }) => events.push(oidc.params.grant_type.split(':').pop()));
  provider.on('grant.error', (_, { error }) => error === 'use_dpop_nonce' || events.push(error));
  provider.on('server_error', (_, error) => console.error(error));

  async function newGrant() {
    const grant = new provider.Grant({ accountId, clientId });
    grant.addResourceScope(resource, scope);
    grants.push(grant);
    return grant.save();
  }

  const controls = {
    async offer({ login }) {
      const code = async () => new provider.PreAuthorizedCode({ accountId, clientId, scope, resource, grantId: await newGrant() }).save();
      const grant = login ? { authorization_code: {} } : { [PRE_AUTHORIZED]: { 'pre-authorized_code': await code() } };
      const offer = JSON.stringify({ credential_issuer: url, credential_configuration_ids: ['pid'], grants: grant });
      return `openid-credential-offer://?credential_offer=${encodeURIComponent(offer)}`;
    },
    // Requests for tokens wait between these two calls.
    hold: () => void (gate = new Promise((resolve) => (openGate = resolve))),
    release: () => openGate(),
    revoke: () => Promise.all(grants.map((grant) => grant.destroy())),
    // Returns the grants, refusals and batches since the last call.
    events: () => events.splice(0),
  };

  const callback = provider.callback();
  server.on('request', async (request, response) => {
    const [, first, name] = request.url.split('/');
    if (first === 'control') return response.end(JSON.stringify((await controls[name](await json(request))) ?? null));
    if (first === 'token') await gate;
    if (first !== 'interaction') return callback(request, response);
    await provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await newGrant() } });
  });
  console.log(JSON.stringify({ url }));
}

process.stdin.on('end', () => process.exit()).resume();
main();
