# Forms a cluster in two data centres, stores a wallet, and kills the nodes of south, for docs/operating/failures.md.
holdfast cluster new --name example --data-dir /var/lib/holdfast --dir new-cluster \
    --node a,north,10.0.0.1 --node b,north,10.0.0.2 --node c,south,10.0.1.1 --node d,south,10.0.1.2
holdfast cluster operator second --dir new-cluster
mkdir -p offline && mv new-cluster/ca.key offline/
deploy/systemd/install.sh 10.0.0.1 new-cluster/a
deploy/systemd/install.sh 10.0.0.2 new-cluster/b
deploy/systemd/install.sh 10.0.1.1 new-cluster/c
deploy/systemd/install.sh 10.0.1.2 new-cluster/d
export HOLDFAST_ENDPOINTS=https://10.0.0.1:7600,https://10.0.0.2:7600,https://10.0.1.1:7600,https://10.0.1.2:7600
export HOLDFAST_CA=new-cluster/ca.pem
export HOLDFAST_CERT=new-cluster/operator.pem HOLDFAST_KEY=new-cluster/operator.key
holdfast admin bootstrap 10.0.0.1:7601 10.0.0.2:7601 10.0.1.1:7601 10.0.1.2:7601
holdfast admin status --wait zero_loss
holdfast wallet create --profile first --no-passphrase --ca new-cluster/ca.pem \
    --endpoints $HOLDFAST_ENDPOINTS --registration-token-file new-cluster/a/registration.token
holdfast wallet import --profile first deploy/config.example.toml
holdfast wallet push --profile first
for host in 10.0.1.1 10.0.1.2; do ssh root@$host systemctl kill --signal=KILL holdfast; done
