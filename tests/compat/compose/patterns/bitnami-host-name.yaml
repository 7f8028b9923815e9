# bitnami/kafka with a volume at /bitnami and no advertised host. The setup service relies on the script to wait.
x-expect: { topics: [orders], persists: true }
services:
  kafka:
    image: ${IMAGE}
    environment:
      KAFKA_CFG_NODE_ID: 0
      KAFKA_CFG_PROCESS_ROLES: broker,controller
      KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 0@kafka:9093
      KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CFG_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://:9092
    volumes: ["records:/bitnami"]
  setup:
    image: ${IMAGE}
    depends_on: [kafka]
    entrypoint: [/bin/sh, -c]
    command:
      - |
        kafka-topics.sh --bootstrap-server kafka:9092 --list
        kafka-topics.sh --bootstrap-server kafka:9092 --create --if-not-exists --topic orders --partitions 3 --replication-factor 1
volumes:
  records:
