# Three brokers and three etcd members, with TLS, SCRAM and ACLs. Needs cert-manager and three nodes.
brokers: 3
etcd: { enabled: true }
tls: { enabled: true }
sasl: { enabled: true }
