# cp-kafka with a setup service that creates topics in a loop.
x-expect: { topics: [orders.placed, orders.paid] }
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
      CLUSTER_ID: b3R0bGEtb3JhY2xlLW9uZQ
    healthcheck:
      test: [CMD, kafka-broker-api-versions, --bootstrap-server, "localhost:9092"]
      interval: 3s
      retries: 30
  setup:
    image: ${IMAGE}
    depends_on:
      kafka: { condition: service_healthy }
    entrypoint: [/bin/sh, -c]
    command:
      - |
        for topic in orders.{placed,paid}; do
          kafka-topics --bootstrap-server kafka:9092 --create --if-not-exists --topic "$$topic" --partitions 3 --replication-factor 1
        done
