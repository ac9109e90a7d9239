"""An issuer that shares no code with Holdfast: issuer.py DIRECTORY.

Writes credentials named `STATUS CASE` into the directory, prints its origin, and serves their status lists.
Each request is a line in `requests`. Once the file `revoke` exists, entry 0 is revoked too.
"""

import datetime, gzip, hashlib, json, sys, zlib
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from base64 import b64encode

import cbor2
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519
from jwcrypto import jwa, jwk
from jwcrypto.common import base64url_encode as b64

directory, lists = Path(sys.argv[1]), {}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        with open(directory / "requests", "a") as log:
            print(self.path, *sorted(self.headers.keys()), file=log)
        self.send_response_only(200 if self.path in lists else 302)
        self.send_header("location", f"{unlisted}/redirected")
        if self.path == "/packed":
            self.send_header("content-encoding", "gzip")
        self.end_headers()
        self.wfile.write(lists.get(self.path, bytes)())


server = HTTPServer(("127.0.0.1", 0), Handler)
origin, unlisted = (f"http://{host}:{server.server_port}" for host in ("127.0.0.1", "localhost"))


class Signer:
    def __init__(self, alg, authority=None, is_authority=False, name="Issuer"):
        curve = {"ES256": ec.SECP256R1(), "ES384": ec.SECP384R1()}.get(alg)
        self.alg, self.key = alg, ec.generate_private_key(curve) if curve else ed25519.Ed25519PrivateKey.generate()
        self.jwk, self.name = jwk.JWK.from_pyca(self.key), x509.Name.from_rfc4514_string(f"CN={name}")
        dates = datetime.datetime(2020, 1, 1), datetime.datetime(2099, 1, 1)
        certificate = x509.CertificateBuilder((authority or self).name, self.name, self.key.public_key(), 1, *dates)
        certificate = certificate.add_extension(x509.BasicConstraints(is_authority, None), True)
        der = certificate.sign((authority or self).key, hashes.SHA256()).public_bytes(serialization.Encoding.DER)
        self.chain = [der] + (authority.chain if authority else [])

    def sign(self, message):
        return jwa.JWA.signing_alg(self.alg).sign(self.jwk, message)

    def jwt(self, typ, claims, certified=True):
        header = {"alg": self.alg, "typ": typ} | ({"x5c": [b64encode(c).decode() for c in self.chain]} if certified else {})
        signed = f"{b64(json.dumps(header))}.{b64(json.dumps(claims))}"
        return f"{signed}.{b64(self.sign(signed.encode()))}".encode()

    def cose(self, payload):
        header, payload = cbor2.dumps({1: {"ES256": -7, "ES384": -35, "EdDSA": -8}[self.alg]}), cbor2.dumps(payload)
        return [header, {33: self.chain}, payload, self.sign(cbor2.dumps(["Signature1", header, b"", payload]))]


def publish(path, signer, cwt=False, **claims):
    """Entries 0 to 3 have the values 0 to 3."""

    def token():
        packed = zlib.compress(bytes([0b11_10_01_00 | (directory / "revoke").exists()]))
        if cwt:
            return cbor2.dumps(cbor2.CBORTag(18, signer.cose({2: origin + path, 65533: {"bits": 2, "lst": packed}})))
        return signer.jwt("statuslist+jwt", {"sub": origin + path, "status_list": {"bits": 2, "lst": b64(packed)}} | claims)

    lists[path] = token
    return origin + path


def sd_jwt(name, signer, uri, index=0, certified=True, **claims):
    claims |= {"vct": "urn:test", "status": {"status_list": {"uri": uri, "idx": index}}}
    (directory / name).write_bytes(signer.jwt("dc+sd-jwt", claims, certified) + b"~")


def mdoc(name, signer, uri, index):
    embedded = lambda value: cbor2.CBORTag(24, cbor2.dumps(value))
    item = embedded({"digestID": 0, "random": bytes(16), "elementIdentifier": "a", "elementValue": 1})
    mso = {
        "version": "1.0", "digestAlgorithm": "SHA-256", "docType": "test", "deviceKeyInfo": {"deviceKey": {1: 1}},
        "valueDigests": {"test": {0: hashlib.sha256(cbor2.dumps(item)).digest()}},
        "validityInfo": {k: cbor2.CBORTag(0, f"{y}-01-01T00:00:00Z") for k, y in (("validFrom", 2020), ("validUntil", 2099))},
        "status": {"status_list": {"uri": uri, "idx": index}},
    }
    (directory / name).write_bytes(cbor2.dumps({"nameSpaces": {"test": [item]}, "issuerAuth": signer.cose(embedded(mso))}))


authority = Signer("ES256", is_authority=True, name="Root")
for alg in ("ES256", "ES384", "EdDSA"):
    signer = Signer(alg, authority)
    jwt, cwt = publish(f"/{alg}.jwt", signer), publish(f"/{alg}.cwt", signer, cwt=True)
    for index, status in enumerate(("valid", "revoked", "suspended", "unknown", "unknown")):
        sd_jwt(f"{status} {alg} {index}", signer, jwt, index)
        mdoc(f"{status} {alg} {index} mdoc", signer, cwt, index)
    did = "did:jwk:" + b64(signer.jwk.export_public())
    sd_jwt(f"valid {alg} did", signer, jwt, certified=False, iss=did)
    sd_jwt(f"forged {alg}", Signer(alg, authority), jwt, certified=False, iss=did)
stranger = Signer("ES256", Signer("ES256", is_authority=True, name="Root"))
stranger.chain[1:] = authority.chain
sd_jwt("expired credential", signer, jwt, exp=1)
sd_jwt("valid by the same authority", signer, publish("/sibling", Signer("ES256", authority)))
sd_jwt("unknown signer", signer, publish("/stranger", stranger))
sd_jwt("unknown expired list", signer, publish("/old", signer, exp=1))
sd_jwt("unknown other list", signer, publish("/other", signer, sub=jwt))
sd_jwt("unknown origin", signer, f"{unlisted}/unlisted")
sd_jwt("unknown redirect", signer, f"{origin}/moved")

# HAIP 1.0: no chain has the trust anchor. Names that begin with `unknown until` change with the file `anchor`.
anchor, other = (Signer("ES256", is_authority=True, name="Root") for _ in range(2))
pem = lambda signer: x509.load_der_x509_certificate(signer.chain.pop()).public_bytes(serialization.Encoding.PEM)
anchors = pem(anchor) + pem(other)
issuer, middle = Signer("ES256", anchor), Signer("ES256", anchor, is_authority=True, name="Middle")
sd_jwt("unknown until revoked", issuer, publish("/haip", Signer("ES256", anchor)), 1)
sd_jwt("unknown until valid", issuer, publish("/deep", Signer("ES256", middle)))
sd_jwt("unknown below a leaf", issuer, publish("/leaf", Signer("ES256", Signer("ES256", anchor, name="Leaf"))))
sd_jwt("unknown below another anchor", issuer, publish("/foreign", Signer("ES256", other)))
sd_jwt("revoked by a packed list", issuer, publish("/packed", issuer), 1)
plain = lists["/packed"]
lists["/packed"] = lambda: gzip.compress(plain())
sd_jwt("unknown web page", issuer, publish("/page", issuer))
lists["/page"] = lambda: "<html>Später</html>".encode()
(directory / "anchor").write_bytes(anchors)
print(origin, flush=True)
server.serve_forever()
