package adminext

// PerTopicField in GET_BROKER_CONSUME_STATS asks for one row per group and topic, which holds the
// sums over the queues. Other brokers ignore it.
const PerTopicField = "castorPerTopic"
