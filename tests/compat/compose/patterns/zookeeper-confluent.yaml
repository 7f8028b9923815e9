# cp-kafka with ZooKeeper, whose own service is omitted.
x-expect: { refusal: metadata.store=embedded, remedy: { KAFKA_METADATA_STORE: embedded } }
services:
  kafka:
    image: ${IMAGE}
    environment:
      KAFKA_BROKER_ID: 1
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
    healthcheck:
      test: kafka-topics --bootstrap-server localhost:9092 --list
      interval: 3s
      retries: 30
