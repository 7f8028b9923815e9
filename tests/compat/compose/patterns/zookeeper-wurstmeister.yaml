# wurstmeister/kafka with ZooKeeper, whose own service is omitted.
x-expect:
  {
    refusal: metadata.store=embedded,
    remedy: { KAFKA_METADATA_STORE: embedded, OTTLA_OPTIONS: "--topic orders:3" },
    topics: [orders],
  }
services:
  kafka:
    image: ${IMAGE}
    environment:
      KAFKA_LISTENERS: PLAINTEXT://:9092
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_CREATE_TOPICS: orders:3:1
