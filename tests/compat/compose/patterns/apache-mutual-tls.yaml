# apache/kafka with key stores in /etc/kafka/secrets, and client certificates.
x-expect: { isSecured: true }
services:
  kafka:
    image: ${IMAGE}
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: SSL://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: SSL://kafka:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: SSL:SSL,CONTROLLER:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: SSL
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_SSL_KEYSTORE_FILENAME: kafka.keystore.jks
      KAFKA_SSL_KEYSTORE_CREDENTIALS: password
      KAFKA_SSL_KEY_CREDENTIALS: password
      KAFKA_SSL_TRUSTSTORE_FILENAME: kafka.keystore.jks
      KAFKA_SSL_TRUSTSTORE_CREDENTIALS: password
      KAFKA_SSL_CLIENT_AUTH: required
    volumes: ["${CERTIFICATES}:/etc/kafka/secrets:ro"]
    configs:
      - { source: client, target: /client.properties }
    healthcheck:
      test: nc -z localhost 9092 || exit -1
      interval: 3s
      retries: 30
configs:
  client:
    content: |
      security.protocol=SSL
      ssl.keystore.location=/etc/kafka/secrets/kafka.keystore.jks
      ssl.keystore.password=store-secret
      ssl.truststore.location=/etc/kafka/secrets/kafka.keystore.jks
      ssl.truststore.password=store-secret
