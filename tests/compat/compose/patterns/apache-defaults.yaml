# apache/kafka without any variable.
x-expect: { bootstrap: "localhost:9092" }
services:
  kafka:
    image: ${IMAGE}
