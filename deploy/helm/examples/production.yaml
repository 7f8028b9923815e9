# Add this to three-brokers.yaml. Needs zone labels on the nodes, the Prometheus Operator, and the Secrets "admin" and "shop".
zones: { enabled: true }
monitoring: { enabled: true }
sasl: { superUsers: [admin] }
external:
  enabled: true
  brokers: [{ host: kafka-0.example.com }, { host: kafka-1.example.com }, { host: kafka-2.example.com }]
apply:
  topics:
    - { name: orders, partitions: 6, settings: { retention.ms: 604800000 } }
  users:
    - { name: admin, passwordSecret: { name: admin } }
    - { name: shop, passwordSecret: { name: shop } }
  acls:
    - { principal: 'User:shop', allow: [read, write], topic: orders }
