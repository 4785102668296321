apiVersion: v2
name: castor
description: Name servers, controllers and replicated broker groups for RocketMQ clients
type: application
version: 0.9.0
appVersion: 0.9.0
