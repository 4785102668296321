#!/bin/bash
# Creates the user and the folders of the apache/rocketmq image.
set -eu
groupadd --gid 3000 rocketmq
useradd --uid 3000 --gid 3000 --no-create-home --home-dir /home/rocketmq rocketmq
cd /home/rocketmq
# A new named volume takes its owner from these folders.
mkdir -p store logs namesrv controller DLedgerController
# Existing deployments mount files below the folder of their RocketMQ version.
for version in 4.9.{0..8} 5.0.0 5.1.{0..4} 5.2.0 5.3.{0..4} 5.4.0 5.5.0; do
  [ -e "rocketmq-$version" ] || ln -s "rocketmq-$ROCKETMQ_VERSION" "rocketmq-$version"
done
# A container's loopback leads nowhere. Its network and its published ports decide who reaches it.
conf=rocketmq-$ROCKETMQ_VERSION/conf
sed -i -E '/^# .*(loopback|you remove)|bindAddress|^brokerIP1=/d' "$conf"/{broker.conf,namesrv.conf,rmq-proxy.json}
# The tools find the profile of a whole server here.
mkdir .castor
ln -s ../store/server/profile .castor/profile
chown -h rocketmq:rocketmq . ./* .castor
