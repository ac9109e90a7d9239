# Three nodes for a first try, with open registration. docs/operating/install.md has the commands.
name: holdfast

x-node: &node
  image: holdfast
  read_only: true
  cap_drop: [ALL]
  volumes: ["files:/var/lib/holdfast"]

services:
  # Once: writes certificates, keys and configurations.
  files:
    <<: *node
    profiles: [setup]
    command: >-
      cluster new --dir /var/lib/holdfast/cluster --open-registration --alias localhost
      --node a,north,a --node b,south,b --node c,west,c
  # A node exits on damage or a hung disk, and its next start repairs it.
  a:
    <<: *node
    command: node --config /var/lib/holdfast/cluster/a/config.toml
    restart: on-failure
    ports: ["127.0.0.1:7600:7600"]
  b:
    <<: *node
    command: node --config /var/lib/holdfast/cluster/b/config.toml
    restart: on-failure
    ports: ["127.0.0.1:7700:7600"]
  c:
    <<: *node
    command: node --config /var/lib/holdfast/cluster/c/config.toml
    restart: on-failure
    ports: ["127.0.0.1:7800:7600"]
  form:
    <<: *node
    command: admin form a:7601 b:7601 c:7601
    environment:
      HOLDFAST_ENDPOINTS: https://a:7600,https://b:7600,https://c:7600
      HOLDFAST_CA: /var/lib/holdfast/cluster/ca.pem
      HOLDFAST_CERT: /var/lib/holdfast/cluster/operator.pem
      HOLDFAST_KEY: /var/lib/holdfast/cluster/operator.key

volumes:
  files:
