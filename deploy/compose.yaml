# Three name servers with embedded controllers, one group of three replicas, a proxy and the console.
# They require no user, so the ports are published only on loopback.
#   docker build -t castor . && docker compose -f deploy/compose.yaml up --wait
name: castor

x-daemon: &daemon
  image: ${CASTOR_IMAGE:-castor}
  pull_policy: ${CASTOR_PULL_POLICY:-never}
  restart: unless-stopped
  healthcheck:
    test: [CMD, docker-healthcheck.sh]
    interval: 5s
    start_period: 1m

x-namesrv-environment: &namesrv-environment
  ROCKETMQ_ENABLE_CONTROLLER_IN_NAMESRV: "true"
  ROCKETMQ_CONTROLLER_D_LEGER_GROUP: castor
  ROCKETMQ_CONTROLLER_D_LEGER_PEERS: n0-namesrv0:9878;n1-namesrv1:9878;n2-namesrv2:9878
  ROCKETMQ_CONTROLLER_STORE_PATH: /home/rocketmq/store/controller
  ROCKETMQ_KV_CONFIG_PATH: /home/rocketmq/store/kvConfig.json
  ROCKETMQ_METRICS_EXPORTER_TYPE: PROM

x-broker: &broker
  <<: *daemon
  command: sh mqbroker
  stop_grace_period: 60s # The port keeper relays clients for up to 40 s.
  depends_on: [namesrv0, namesrv1, namesrv2]
  environment:
    NAMESRV_ADDR: namesrv0:9876;namesrv1:9876;namesrv2:9876
    ROCKETMQ_BROKER_NAME: broker-a
    ROCKETMQ_ENABLE_CONTROLLER_MODE: "true"
    ROCKETMQ_CONTROLLER_ADDR: namesrv0:9878;namesrv1:9878;namesrv2:9878
    ROCKETMQ_METRICS_EXPORTER_TYPE: PROM

services:
  namesrv0:
    <<: *daemon
    command: sh mqnamesrv
    environment:
      <<: *namesrv-environment
      ROCKETMQ_CONTROLLER_D_LEGER_SELF_ID: n0
    volumes: ["namesrv0:/home/rocketmq/store"]
    ports: ["127.0.0.1:9876:9876"]
  namesrv1:
    <<: *daemon
    command: sh mqnamesrv
    environment:
      <<: *namesrv-environment
      ROCKETMQ_CONTROLLER_D_LEGER_SELF_ID: n1
    volumes: ["namesrv1:/home/rocketmq/store"]
  namesrv2:
    <<: *daemon
    command: sh mqnamesrv
    environment:
      <<: *namesrv-environment
      ROCKETMQ_CONTROLLER_D_LEGER_SELF_ID: n2
    volumes: ["namesrv2:/home/rocketmq/store"]
  broker0:
    <<: *broker
    volumes: ["broker0:/home/rocketmq/store"]
  broker1:
    <<: *broker
    volumes: ["broker1:/home/rocketmq/store"]
  broker2:
    <<: *broker
    volumes: ["broker2:/home/rocketmq/store"]
  proxy:
    <<: *daemon
    command: sh mqproxy
    depends_on: [namesrv0, namesrv1, namesrv2]
    environment:
      NAMESRV_ADDR: namesrv0:9876;namesrv1:9876;namesrv2:9876
      ROCKETMQ_REMOTING_ACCESS_ADDR: 127.0.0.1:8081 # For remoting clients that cannot reach the containers.
      ROCKETMQ_METRICS_EXPORTER_TYPE: PROM
    ports: ["127.0.0.1:8081:8081"]
  console:
    <<: *daemon
    command: castor console -listen 0.0.0.0:8082 -open
    depends_on: [namesrv0, namesrv1, namesrv2]
    environment:
      NAMESRV_ADDR: namesrv0:9876;namesrv1:9876;namesrv2:9876
    healthcheck:
      test: [CMD, bash, -c, "exec 3<>/dev/tcp/127.0.0.1/8082"]
      interval: 5s
    ports: ["127.0.0.1:8082:8082"]

volumes:
  namesrv0:
  namesrv1:
  namesrv2:
  broker0:
  broker1:
  broker2:
