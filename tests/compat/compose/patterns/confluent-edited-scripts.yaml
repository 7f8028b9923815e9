# An older cp-kafka, whose scripts the service edits to run without ZooKeeper.
x-expect: { topics: [] }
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
      KAFKA_BROKER_ID: 1
    command:
      - bash
      - -c
      - |
        set -e
        sed -i /ZOOKEEPER/d /etc/confluent/docker/configure
        id=$$(kafka-storage random-uuid)
        echo "kafka-storage format -t $$id -c /etc/kafka/kafka.properties" >> /etc/confluent/docker/ensure
        /etc/confluent/docker/run
