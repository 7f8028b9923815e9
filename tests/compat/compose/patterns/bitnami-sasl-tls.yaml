# bitnami/kafka with SASL over TLS, and mounted certificates.
x-expect: { isSecured: true }
services:
  kafka:
    image: ${IMAGE}
    hostname: kafka
    environment:
      KAFKA_CFG_NODE_ID: 0
      KAFKA_CFG_PROCESS_ROLES: broker,controller
      KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 0@kafka:9093
      KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CFG_LISTENERS: SASL_SSL://:9092,CONTROLLER://:9093
      KAFKA_CFG_ADVERTISED_LISTENERS: SASL_SSL://:9092
      KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT
      KAFKA_CFG_INTER_BROKER_LISTENER_NAME: SASL_SSL
      KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL: PLAIN
      KAFKA_CONTROLLER_USER: controller
      KAFKA_CONTROLLER_PASSWORD: controller-secret
      KAFKA_INTER_BROKER_USER: broker
      KAFKA_INTER_BROKER_PASSWORD: broker-secret
      KAFKA_CLIENT_USERS: admin,shop
      KAFKA_CLIENT_PASSWORDS: admin-secret,shop-secret
      KAFKA_TLS_TYPE: PEM
    volumes: ["${CERTIFICATES}:/opt/bitnami/kafka/config/certs:ro"]
    configs:
      - { source: client, target: /client.properties }
configs:
  client:
    content: |
      security.protocol=SASL_SSL
      sasl.mechanism=PLAIN
      sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="shop" password="shop-secret";
      ssl.truststore.type=PEM
      ssl.truststore.location=/opt/bitnami/kafka/config/certs/kafka.truststore.pem
