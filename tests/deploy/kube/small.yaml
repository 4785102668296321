# Values with which two broker groups fit on the nodes of a small machine.
proxy:
  resources: {requests: {cpu: 300m}}
broker:
  resources: {requests: {cpu: 400m}}
  config:
    mappedFileSizeCommitLog: 16777216
    maxHashSlotNum: 10000
    maxIndexNum: 40000
