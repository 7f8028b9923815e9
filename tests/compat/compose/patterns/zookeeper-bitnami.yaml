# bitnami/kafka with ZooKeeper, whose own service is omitted.
x-expect: { refusal: metadata.store=embedded, remedy: { KAFKA_METADATA_STORE: embedded } }
services:
  kafka:
    image: ${IMAGE}
    environment:
      KAFKA_CFG_ZOOKEEPER_CONNECT: zookeeper:2181
      ALLOW_PLAINTEXT_LISTENER: "yes"
    volumes: ["records:/bitnami"]
volumes:
  records:
