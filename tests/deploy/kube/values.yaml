# The values that differ from the chart's defaults in the test.
outside:
  host: 10.244.0.1 # The nodes' address.
  nodePorts: {broker-b: 30910}
proxy:
  replicas: 2
broker:
  config:
    mappedFileSizeCommitLog: 16777216
    maxHashSlotNum: 10000
    maxIndexNum: 40000
