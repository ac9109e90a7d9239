# Lets SoftHSM2 stand in for the HSM of docs/operating/keys.md.
mkdir tokens
echo "directories.tokendir = $PWD/tokens" > softhsm2.conf
export SOFTHSM2_CONF="$PWD/softhsm2.conf"
(umask 077 && printf 648219 > hsm.pin)
softhsm2-util --init-token --free --label holdfast --pin "$(cat hsm.pin)" --so-pin 90517342
