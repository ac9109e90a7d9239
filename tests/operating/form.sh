# Forms a cluster from the files in new-cluster, for pages that show only how to write them.
deploy/systemd/install.sh 10.0.0.1 new-cluster/a
deploy/systemd/install.sh 10.0.1.1 new-cluster/b
deploy/systemd/install.sh 10.0.2.1 new-cluster/c
export HOLDFAST_ENDPOINTS=https://10.0.0.1:7600,https://10.0.1.1:7600,https://10.0.2.1:7600
export HOLDFAST_CA=new-cluster/ca.pem
export HOLDFAST_CERT=new-cluster/operator.pem HOLDFAST_KEY=new-cluster/operator.key
holdfast admin bootstrap 10.0.0.1:7601 10.0.1.1:7601 10.0.2.1:7601
