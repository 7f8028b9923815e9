# apache/kafka with a volume at its default directory, and a setup service that runs a mounted script.
x-expect: { topics: [orders, stock], persists: true }
services:
  kafka:
    image: ${IMAGE}
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
    volumes: ["records:/tmp/kraft-combined-logs"]
    healthcheck:
      test: [CMD, /opt/kafka/bin/kafka-topics.sh, --bootstrap-server, "kafka:9092", --list]
      interval: 3s
      retries: 30
  setup:
    image: ${IMAGE}
    depends_on:
      kafka: { condition: service_healthy }
    configs:
      - { source: setup, target: /setup.sh }
    entrypoint: [/bin/bash, /setup.sh]
configs:
  setup:
    content: |
      set -euo pipefail
      /opt/kafka/bin/kafka-topics.sh --bootstrap-server kafka:9092 --create --if-not-exists --topic orders --partitions 3 --replication-factor 1
      /opt/kafka/bin/kafka-topics.sh --bootstrap-server kafka:9092 --create --if-not-exists --topic stock --partitions 3 --replication-factor 1 --config cleanup.policy=compact
      /opt/kafka/bin/kafka-configs.sh --bootstrap-server kafka:9092 --alter --entity-type topics --entity-name orders --add-config retention.ms=60000
volumes:
  records:
