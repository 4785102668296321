"""The one list of the requests that Apache RocketMQ serves, and Castor refuses or serves otherwise.

A reason is followed by its patterns. Each must match the whole of "SCENE VARIANT at SITE".
"""

LACKING = "(absent|null|empty)"
CHANGED = "(spoiled|in another case|as a number)"

LISTED: dict[str, list[str]] = {
    # Rights.
    "Rights, offsets and locks belong to a consumer group, so a request must name its own.": [
        r"\S+ consumerGroup empty at .*",
        "QueryConsumerOffset consumerGroup (absent|null|with a capital) at .*",
        f"LiteSubscriptionCtl subscriptionSet.group {CHANGED} at .*"],

    # Bounds.
    "A lock is stored, so it must be for a queue that exists.": [
        f"LockBatchMQ mqSet.topic ({LACKING}|as a number) at .*",
        "LockBatchMQ mqSet as an empty object at .*"],

    # Data.
    "A queue has one lock, whatever the request calls its broker. Apache would give it to two consumers.": [
        f"LockBatchMQ mqSet.brokerName ({LACKING}|as a number) at .*"],
    "Consumers without an id cannot be told apart, so they would consume the same queues.": [
        "HeartBeat clientID empty at .*",
        "LockBatchMQ clientId empty at .*"],
    "A proxy finds the broker group by this name, as Apache's proxy does. A guess could store or commit elsewhere.": [
        rf"\S+ (bname|n|brokerName|mqSet.brokerName) {CHANGED} at a proxy"],
    "The flags of a message say whether its body is compressed. Apache needs them too, in all sends but replies.": [
        rf"SendReplyMessage\w* (sysFlag|f) ({LACKING}|with a capital|as a fraction|as a word) at .*"],
    "After a loss, another message can lie at the same offset. An id that is stated must name the one that is there.": [
        "EndTransaction transactionId (spoiled|as a number) at .*",
        "ConsumerSendMsgBack originMsgId (spoiled|as a number) at .*"],
    "The expression is the filter. Apache trusts the client's hash codes of the tags, and skips all without them.": [
        rf"HeartBeat \S+\.codeSet ({LACKING}|without elements|as an empty object) at .*",
        rf"HeartBeat \S+\.subString ({LACKING}|{CHANGED}) at .*"],
    "A pull that is newer than its member's filter gets all messages, because that filter could skip some.": [
        rf"HeartBeat \S+\.subVersion {LACKING} at .*"],
    "A proxy keeps a member's filter with this flag, and sends no fingerprint. Ignoring it would drop that filter.": [
        "HeartBeat withoutSub spoiled at .*"],
    "A malformed set of bits could acknowledge other messages than those that were consumed.": [
        "BatchAckMessage acks.b spoiled at .*"],
    "A follower ignores the commit that a pull carries. It could reach the master after a later one.": [
        "PullMessage/commit .* at a follower"],
    "Apache's answer would be wrong or empty, and the client would not notice. Castor names the mistake.": [
        "CheckClientConfig subscriptionData as an empty list at .*",
        "QueryAssignment topic empty at .*",
        "QueryMessage (indexType|lastKey) spoiled at .*"],
}
