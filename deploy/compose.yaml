# Three nodes on one machine, with TLS and authentication, at 127.0.0.1:7070-7072.
# Create ./secrets and the image first; see docs/operations/deployment.md.
name: tapedeck

x-node: &node
  image: tapedeck:local
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 60s
  read_only: true
  cap_drop: [ALL]
  mem_limit: 2g
  ulimits:
    nofile: 65536
  environment:
    TAPEDECK_DATA: /var/lib/tapedeck/data
    TAPEDECK_LISTEN: ":7070"
    TAPEDECK_PEERS: n1=n1:7070,n2=n2:7070,n3=n3:7070
    TAPEDECK_TLS_CA: /run/secrets/ca.crt
    TAPEDECK_ADMIN_TOKEN_FILE: /run/secrets/admin.token
    TAPEDECK_MONITOR_TOKEN_FILE: /run/secrets/monitor.token
  healthcheck:
    test: [CMD, curl, -fsS, --cacert, /run/secrets/ca.crt, "https://localhost:7070/readyz"]
    interval: 10s
    timeout: 30s # includes the start of curl, which is slow on a busy machine
    start_period: 5m

# Do not add depends_on between nodes: a new cluster is not ready until all of them run.
services:
  n1:
    <<: *node
    command:
      - serve
      - --id=n1
      - --advertise=127.0.0.1:7070
      - --tls-cert=/run/secrets/node-n1.crt
      - --tls-key=/run/secrets/node-n1.key
    ports: ["127.0.0.1:7070:7070"]
    volumes: ["n1:/var/lib/tapedeck"]
    secrets: [ca.crt, admin.token, monitor.token, node-n1.crt, node-n1.key]
  n2:
    <<: *node
    command:
      - serve
      - --id=n2
      - --advertise=127.0.0.1:7071
      - --tls-cert=/run/secrets/node-n2.crt
      - --tls-key=/run/secrets/node-n2.key
    ports: ["127.0.0.1:7071:7070"]
    volumes: ["n2:/var/lib/tapedeck"]
    secrets: [ca.crt, admin.token, monitor.token, node-n2.crt, node-n2.key]
  n3:
    <<: *node
    command:
      - serve
      - --id=n3
      - --advertise=127.0.0.1:7072
      - --tls-cert=/run/secrets/node-n3.crt
      - --tls-key=/run/secrets/node-n3.key
    ports: ["127.0.0.1:7072:7070"]
    volumes: ["n3:/var/lib/tapedeck"]
    secrets: [ca.crt, admin.token, monitor.token, node-n3.crt, node-n3.key]

volumes:
  n1:
  n2:
  n3:

secrets:
  ca.crt: {file: secrets/ca.crt}
  admin.token: {file: secrets/admin.token}
  monitor.token: {file: secrets/monitor.token}
  node-n1.crt: {file: secrets/node-n1.crt}
  node-n1.key: {file: secrets/node-n1.key}
  node-n2.crt: {file: secrets/node-n2.crt}
  node-n2.key: {file: secrets/node-n2.key}
  node-n3.crt: {file: secrets/node-n3.crt}
  node-n3.key: {file: secrets/node-n3.key}
