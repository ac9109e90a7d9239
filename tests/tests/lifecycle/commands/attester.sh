#!/usr/bin/env bash
# An attester for tests. Files beside it have its one key, and the claims and the frame of its attestation.
set -euo pipefail
key=$0.key
request=$(cat)

member() { sed -E "s/.*\"$1\":\"([^\"]*)\".*/\1/" <<<"$request"; }

case $1 in
attest-wallet) ;;
attest-keys)
    claims=$(sed "s/NONCE/$(member nonce)/" "$0.claims" | basenc --base64url -w0 | tr -d =)
    sed -E "s/\..*\./.$claims./" "$0.jwt"
    ;;
sign)
    message=$(member message)
    while ((${#message} % 4)); do message+='='; done
    basenc --base64url -d <<<"$message" | openssl dgst -sha256 -sign "$key" | basenc --base64url -w0
    ;;
esac
