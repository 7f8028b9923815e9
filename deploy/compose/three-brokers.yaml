# Three brokers and one etcd member on one machine, without authentication, for development. Clients on the host use localhost:9092 to
# localhost:9094, and other services use kafka-1:19092 to kafka-3:19092.
name: ottla-three-brokers

x-broker: &broker
  build: { context: ../.., dockerfile: deploy/Dockerfile }
  read_only: true
  stop_grace_period: 60s
  depends_on:
    etcd: { condition: service_healthy }

x-settings: &settings
  KAFKA_METADATA_STORE: etcd://etcd:2379/ottla
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,SERVICES:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: SERVICES
  # On one machine, the default is one replica.
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_MIN_INSYNC_REPLICAS: 2
  # For `docker exec … ottla`. Inside a container, the addresses for the host do not lead to the other brokers.
  OTTLA_BOOTSTRAP: localhost:19092

services:
  etcd:
    image: quay.io/coreos/etcd:v3.6.11
    command:
      - etcd
      - --data-dir=/var/lib/etcd
      - --listen-client-urls=http://0.0.0.0:2379
      - --advertise-client-urls=http://etcd:2379
      - --auto-compaction-mode=revision
      - --auto-compaction-retention=10000
    volumes: ['metadata:/var/lib/etcd']
    healthcheck: { test: [CMD, etcdctl, endpoint, health], interval: 5s, start_period: 30s }
  kafka-1:
    <<: *broker
    ports: ['127.0.0.1:9092:9092']
    volumes: ['records-1:/var/lib/kafka/data']
    environment:
      <<: *settings
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9092,SERVICES://kafka-1:19092
  kafka-2:
    <<: *broker
    ports: ['127.0.0.1:9093:9093']
    volumes: ['records-2:/var/lib/kafka/data']
    environment:
      <<: *settings
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9093,SERVICES://kafka-2:19092
  kafka-3:
    <<: *broker
    ports: ['127.0.0.1:9094:9094']
    volumes: ['records-3:/var/lib/kafka/data']
    environment:
      <<: *settings
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9094,SERVICES://kafka-3:19092

volumes:
  metadata:
  records-1:
  records-2:
  records-3:
