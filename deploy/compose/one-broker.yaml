# One broker without authentication. Clients on the host use localhost:9092, and other services use kafka:19092.
name: ottla-one-broker
services:
  kafka:
    build: { context: ../.., dockerfile: deploy/Dockerfile }
    read_only: true
    stop_grace_period: 60s
    ports: ['127.0.0.1:9092:9092']
    volumes: ['records:/var/lib/kafka/data']
    environment:
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9092,SERVICES://kafka:19092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,SERVICES:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: SERVICES
volumes:
  records:
