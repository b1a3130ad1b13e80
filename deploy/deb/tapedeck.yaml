# Flags of `tapedeck serve`. As installed, this is a single node that only local clients can reach.
# For a cluster, edit this file BEFORE the first start; see /usr/share/doc/tapedeck/docs/operations/deployment.md.
serve:
  id: n1
  data: /var/lib/tapedeck
  listen: 127.0.0.1:7070
  peers:
    n1: 127.0.0.1:7070

  # The node needs these to listen on another address.
  # tls-ca: /etc/tapedeck/ca.crt
  # tls-cert: /etc/tapedeck/node-n1.crt
  # tls-key: /etc/tapedeck/node-n1.key
  # admin-token-file: /etc/tapedeck/admin.token
  # monitor-token-file: /etc/tapedeck/monitor.token
