# bitnami/kafka as root, with an explicit data directory, checked by listing the topics.
x-expect: { persists: true }
services:
  kafka:
    image: ${IMAGE}
    user: root
    environment:
      KAFKA_CFG_NODE_ID: 0
      KAFKA_CFG_PROCESS_ROLES: broker,controller
      KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 0@kafka:9093
      KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CFG_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_CFG_LOG_DIRS: /bitnami/kafka/data
      KAFKA_ENABLE_KRAFT: "yes"
      KAFKA_KRAFT_CLUSTER_ID: b3R0bGEtb3JhY2xlLW9uZQ
      ALLOW_PLAINTEXT_LISTENER: "yes"
    volumes: ["records:/bitnami/kafka"]
    healthcheck:
      test: /opt/bitnami/kafka/bin/kafka-topics.sh --bootstrap-server localhost:9092 --list
      interval: 3s
      retries: 30
volumes:
  records:
