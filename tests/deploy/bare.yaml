# An open cluster without the optional parts. Most tests of the chart start from these values.
open: true
zones: {enabled: false}
console: {enabled: false}
proxy: {replicas: 0}
