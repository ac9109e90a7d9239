"""Another wallet app, with jwcrypto: other_wallet.py FILE PASSWORD.

Prints header and content of a Migration Object, adds a transaction, and encrypts it with the password `their own`.
"""

import json, sys
from pathlib import Path

from jwcrypto import jwa, jwe, jwk

jwa.default_max_pbkdf2_iterations = 1_000_000
file, ours = Path(sys.argv[1]), jwe.JWE()
ours.deserialize(file.read_text(), jwk.JWK.from_password(sys.argv[2]))
data = json.loads(ours.payload)
print(json.dumps(ours.jose_header | data))

data["transactionLog"].append({"transactionType": "OtherTransaction"})
theirs = jwe.JWE(json.dumps(data), {"alg": "PBES2-HS256+A128KW", "enc": "A128GCM"})
theirs.add_recipient(jwk.JWK.from_password("their own"))
file.write_text(theirs.serialize(compact=True) + "\r\n")
