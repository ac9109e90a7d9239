# Creates the wallet that docs/operating/keys.md erases, and keeps its recovery code.
umask 077
holdfast wallet create --profile leaver --no-passphrase --ca new-cluster/ca.pem --endpoints "$HOLDFAST_ENDPOINTS" \
    --registration-token-file new-cluster/a/registration.token | sed -n 's/^recovery code: //p' > code
