# RabbitMQ 3.10 with its default partition handling. The image is Debian 12 with rabbitmq-server. Replaying the
# recording does not need it.
x-node: &node
  image: ${IMAGE_PREFIX:-locks}-rabbitmq
  entrypoint: [/etc/rabbitmq/entrypoint.sh]
  user: rabbitmq
  restart: unless-stopped
  environment:
    HOME: /var/lib/rabbitmq
    CLUSTER_COOKIE: examplecookie
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: +sbwt none +sbwtdcpu none +sbwtdio none
  healthcheck:
    test: [CMD, bash, -c, ": </dev/tcp/127.0.0.1/5672"]
    interval: 5s
    retries: 40

services:
  mq1:
    <<: *node
    hostname: mq1
    ports: ["127.0.0.1:15671:5672"]
    volumes:
      - mq1:/var/lib/rabbitmq
      - ./rabbitmq.conf:/etc/rabbitmq/rabbitmq.conf:ro
      - ./entrypoint.sh:/etc/rabbitmq/entrypoint.sh:ro
  mq2:
    <<: *node
    hostname: mq2
    ports: ["127.0.0.1:15672:5672"]
    volumes:
      - mq2:/var/lib/rabbitmq
      - ./rabbitmq.conf:/etc/rabbitmq/rabbitmq.conf:ro
      - ./entrypoint.sh:/etc/rabbitmq/entrypoint.sh:ro
    depends_on:
      mq1: {condition: service_healthy}
  mq3:
    <<: *node
    hostname: mq3
    ports: ["127.0.0.1:15673:5672"]
    volumes:
      - mq3:/var/lib/rabbitmq
      - ./rabbitmq.conf:/etc/rabbitmq/rabbitmq.conf:ro
      - ./entrypoint.sh:/etc/rabbitmq/entrypoint.sh:ro
    depends_on:
      mq1: {condition: service_healthy}

volumes: {mq1: {}, mq2: {}, mq3: {}}
