# Repeats the rotation of docs/operating/keys.md after its erasure, and checks that the erasure is final then.
holdfast admin keys rotate
holdfast admin status --wait rewrapped
holdfast admin backup --to backups
holdfast admin keys destroy 2 2>&1 | grep 'second person'
holdfast admin keys destroy 2 --cert new-cluster/operator-second.pem --key new-cluster/operator-second.key
holdfast wallet certificate --profile leaver > certificate
holdfast audit verify-receipt certificate > verified
grep '^final  *2.*Z' verified
grep EpochDestroyed verified
