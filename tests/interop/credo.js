// Credo, of the OpenWallet Foundation, as issuer, verifier and wallet on loopback.
//
// Prints its URL and the certificate of its authority as one line of JSON, and ends with its standard input.
// `POST /control/NAME` calls the function NAME of `controls` with the JSON body.
const { once } = require('node:events');
const express = require('express');
const { startAgent } = require('./credo-agent.js');

const [VCT, DOC_TYPE, NAME_SPACE] = ['urn:eudi:pid:1', 'org.iso.18013.5.1.mDL', 'org.iso.18013.5.1'];
const PERSON = { given_name: 'Erika', family_name: 'Mustermann', age_over_18: true };
const [BATCH, P256] = [3, { kty: 'EC', crv: 'P-256' }];
const inDays = (days) => new Date(Date.now() + days * 86_400_000);

async function main() {
  const core = await import(require.resolve('@credo-ts/core'));
  const { OpenId4VcModule } = await import(require.resolve('@credo-ts/openid4vc'));
  const newKey = async (agent) => core.Kms.PublicJwk.fromPublicJwk((await agent.kms.createKey({ type: P256 })).publicJwk);
  const app = express();
  const listener = app.listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const url = `http://127.0.0.1:${listener.address().port}`;

  const sdJwt = ({ jwk }) => ({
    holder: { method: 'jwk', jwk },
    issuer: { method: 'x5c', x5c: [signer], issuer: 'https://issuer.example' },
    payload: { vct: VCT, exp: Math.floor(inDays(30) / 1000), ...PERSON, address: { locality: 'Köln', country: 'DE' } },
    disclosureFrame: { _sd: Object.keys(PERSON), address: { _sd: ['locality', 'country'] } },
  });
  const mdoc = ({ jwk }) => ({
    docType: DOC_TYPE,
    holderKey: jwk,
    issuerCertificate: signer,
    validityInfo: { validUntil: inDays(30) },
    namespaces: { [NAME_SPACE]: PERSON },
  });
  const server = await startAgent(core, new OpenId4VcModule({
    app,
    verifier: { baseUrl: `${url}/verifier` },
    issuer: {
      baseUrl: `${url}/issuer`,
      dpopRequired: true,
      credentialRequestToCredentialMapper: ({ holderBinding, credentialConfiguration: { format } }) =>
        ({ type: 'credentials', format, credentials: holderBinding.keys.map(format === 'mso_mdoc' ? mdoc : sdJwt) }),
    },
  }));

  const authority = {
    authorityKey: await newKey(server),
    issuer: { commonName: 'Credo authority', countryName: 'DE' },
    validity: { notBefore: inDays(-1), notAfter: inDays(365) },
  };
  const root = await server.x509.createCertificate({
    ...authority,
    extensions: {
      basicConstraints: { ca: true, markAsCritical: true },
      subjectKeyIdentifier: { include: true },
      keyUsage: { usages: [core.X509KeyUsage.KeyCertSign, core.X509KeyUsage.CrlSign] },
    },
  });
  async function certify(commonName, extensions) {
    const subjectPublicKey = await newKey(server);
    const certificate = await server.x509.createCertificate({
      ...authority,
      subjectPublicKey,
      subject: { commonName, countryName: 'DE' },
      extensions: { authorityKeyIdentifier: { include: true }, keyUsage: { usages: [core.X509KeyUsage.DigitalSignature] }, ...extensions },
    });
    return Object.assign(certificate, { keyId: subjectPublicKey.keyId });
  }
  const named = (value) => ({ subjectAlternativeName: { name: [{ type: 'dns', value }] } });
  const signsDocuments = { extendedKeyUsage: { usages: [core.X509ExtendedKeyUsage.MdlDs], markAsCritical: true } };
  const signer = await certify('Credo issuer', { ...named('issuer.example'), ...signsDocuments });
  const access = await certify('Credo verifier', {});
  const anchor = root.toString('pem');
  server.x509.config.addTrustedCertificate(anchor);

  const { issuer, verifier } = server.openid4vc;
  const proofs = { proof_types_supported: { jwt: { proof_signing_alg_values_supported: ['ES256'] } } };
  const { issuerId } = await issuer.createIssuer({
    accessTokenSignerKeyType: P256,
    dpopSigningAlgValuesSupported: ['ES256'],
    batchCredentialIssuance: { batchSize: BATCH },
    credentialConfigurationsSupported: {
      'dc+sd-jwt': { format: 'dc+sd-jwt', vct: VCT, cryptographic_binding_methods_supported: ['jwk'], ...proofs },
      mso_mdoc: { format: 'mso_mdoc', doctype: DOC_TYPE, cryptographic_binding_methods_supported: ['cose_key'], ...proofs },
    },
  });
  const { verifierId } = await verifier.createVerifier();

  const controls = {
    // Returns an offer of one credential for each format.
    async offer({ formats, transactionCode }) {
      const { credentialOffer, issuanceSession } = await issuer.createCredentialOffer({
        issuerId,
        version: 'v1',
        credentialConfigurationIds: formats,
        preAuthorizedCodeFlowConfig: transactionCode ? { txCode: { input_mode: 'numeric', length: 6 } } : {},
      });
      return { offer: credentialOffer, transactionCode: issuanceSession.userPin };
    },

    // Returns a request for a presentation.
    async ask({ query, responseMode, signed }) {
      const requestSigner = signed ? { method: 'x5c', x5c: [access], clientIdPrefix: 'x509_hash' } : { method: 'none' };
      const asked = await verifier.createAuthorizationRequest({ verifierId, version: 'v1', requestSigner, responseMode, dcql: { query } });
      return { link: asked.authorizationRequest, id: asked.verificationSession.id };
    },

    // Returns all claims that the verifier has got, by the ids of the query. Fails unless it has accepted them.
    async result({ id }) {
      const { dcql } = await verifier.getVerifiedAuthorizationResponse(id);
      const claims = ([one]) => one.prettyClaims ?? one.documents[0].issuerSignedNamespaces;
      return Object.fromEntries(Object.entries(dcql.presentations).map(([id, all]) => [id, claims(all)]));
    },

    // A new wallet, which also trusts `trusted`, accepts an offer and answers a request.
    async present({ offer, link, trusted }) {
      const wallet = await startAgent(core, new OpenId4VcModule());
      wallet.x509.config.setTrustedCertificates([anchor, trusted]);
      const { holder } = wallet.openid4vc;
      const resolvedCredentialOffer = await holder.resolveCredentialOffer(offer);
      const { credentials } = await holder.requestCredentials({
        resolvedCredentialOffer,
        ...(await holder.requestToken({ resolvedCredentialOffer })),
        credentialBindingResolver: async () => ({ method: 'jwk', keys: [await newKey(wallet)] }),
      });
      for (const { record } of credentials) await (record instanceof core.MdocRecord ? wallet.mdoc : wallet.sdJwtVc).store({ record });
      const { authorizationRequestPayload, dcql } = await holder.resolveOpenId4VpAuthorizationRequest(link);
      const chosen = { credentials: holder.selectCredentialsForDcqlRequest(dcql.queryResult) };
      return (await holder.acceptOpenId4VpAuthorizationRequest({ authorizationRequestPayload, dcql: chosen })).serverResponse;
    },
  };
  app.post('/control/:name', express.json({ type: '*/*' }), async ({ params, body }, response) => {
    await controls[params.name](body).then(
      (result) => response.json(result),
      (error) => response.status(500).send(require('node:util').inspect(error)),
    );
  });
  console.log(JSON.stringify({ url, anchor }));
}

process.stdin.on('end', () => process.exit()).resume();
main();
