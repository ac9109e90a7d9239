"""Receives, renews and presents a credential, with the issuer and the verifier that parties.json describes."""

import json
from pathlib import Path
from urllib.request import Request, urlopen

import holdfast
from scene import SETTINGS, Test, create, main

PARTIES = json.loads(Path("parties.json").read_text())
ISSUER, VERIFIER = PARTIES["issuer"], PARTIES["verifier"]


def call(url, body=None):
    headers = {"authorization": "Bearer " + Path(VERIFIER["token_file"]).read_text().strip(), "content-type": "application/json"}
    with urlopen(Request(url, None if body is None else json.dumps(body).encode(), headers)) as answer:
        return answer.read().decode()


class LockedAttester:
    def attest_keys(self, request):
        raise OSError(f"no {request.count} keys for {request.issuer}")


class Holder(Test):
    def test_a_credential_is_received_renewed_and_presented(self):
        wallet, _ = create()
        wallet.set_trust_anchors(Path(ISSUER["anchor"]).read_bytes())
        wallet.set_verifier_anchors(Path(ISSUER["anchor"]).read_bytes())
        holder = wallet.holder(holdfast.HolderOptions(edge=VERIFIER["url"]), LockedAttester())
        offer = holder.offer(call(ISSUER["url"] + "/control/offers", {"transaction_code": "4711"}))
        with self.fails("Refused", "invalid_grant"):
            holder.receive(offer, "0000")
        [received] = holder.receive(offer, "4711")

        call(ISSUER["url"] + "/control/holders/erika/update", {"family_name": "Gabler"})
        with holder.updates() as updates:
            renewed = next(update for update in updates if update.kind is holdfast.UpdateKind.RENEWED)
        self.assertEqual(renewed.changed_claims, ["family_name"])

        url = VERIFIER["url"] + "/v1/verifications"
        verification = json.loads(call(url, json.loads(Path(VERIFIER["query_file"]).read_text())))
        presentation = holder.request(verification["link"])
        self.assertTrue(presentation.verifier().is_trusted)
        self.assertIn("family_name", [claim.path for claim in presentation.credentials()[0].claims])
        presentation.allow_borrowed()
        holder.present(presentation)

        result = call(f"{url}/{verification['id']}?wait=50")
        self.assertEqual((json.loads(result)["result"], "Gabler" in result), ("valid", True))
        self.assertEqual(wallet.batch_info(received.name).unused, received.copies - 1)
        self.assertEqual([entry.outcome for entry in wallet.transactions()], [holdfast.Outcome.SENT])
        self.assertEqual(wallet.delete_transactions([entry.id for entry in wallet.transactions()]), 1)
        self.assertEqual((wallet.transactions(), wallet.batch_info(received.name).unused), ([], received.copies - 1))
        with self.fails("Unavailable", "attester_failed") as caught:
            holder.receive(holder.offer(call(ISSUER["url"] + "/control/offers", {"attested_keys": True})))
        self.assertIn(f"no 10 keys for {ISSUER['url']}", str(caught.exception))

    def test_a_wallet_is_in_the_region_that_was_chosen(self):
        regions = holdfast.Regions([holdfast.Region(name=name, id=at, settings=SETTINGS) for at, name in enumerate("AB")])
        wallet, _ = create(holdfast.Cluster(regions.choose("a").settings))

        self.assertEqual(regions.of_wallet(wallet.id()).name, "A")
        self.assertEqual(len(wallet.refresh_residency().data_centres), 3)


main()
