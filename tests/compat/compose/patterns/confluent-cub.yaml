# cp-kafka with a setup service that waits with cub, and then stays.
x-expect: { topics: [orders] }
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
  setup:
    image: ${IMAGE}
    depends_on: [kafka]
    command:
      - bash
      - -c
      - |
        cub kafka-ready -b kafka:9092 1 60 &&
        kafka-topics --bootstrap-server kafka:9092 --create --if-not-exists --topic orders --partitions 3 --replication-factor 1 &&
        sleep infinity
