package tenants

import (
	"regexp"
	"strings"
)

// role is what a field means. A field's name gives it its role, so a new field with a usual name gets
// fitting values. A field without a role gets arbitrary ones.
type role int

const (
	noRole role = iota
	namespace
	producerGroup
	liteTopic
	lightQueue
	defaultTopic
	topicName
	groupName
	clientID
	brokerName
	clusterName
	receiptHandle
	recallHandle
	transactionID
	messageID
	shardingKey
	propertyName
	messageKey
	filterType
	filter
	userName
	subject
	address
	attributes
	messageBody
	liteAction
	retrySource
	bitSet
	topicFilterType
	confirmation
	queueID
	position
	queueOffset
	popTime
	dueTime
	endTime
	beginTime
	moment
	pollTime
	duration
	deliveries
	count
	sysFlag
	decision
	permission
	messageType
	priority
	isBatch
	roles
)

// meaning says which fields have a role, and which values an ordinary client gives them if it knows no
// better one. An optional field without such a value is left out.
type meaning struct {
	role    role
	pattern *regexp.Regexp // It matches the end of a field's path, in lower case and without underscores.
	usual   []string
}

func means(r role, pattern string, usual ...string) meaning {
	return meaning{r, regexp.MustCompile(`(` + pattern + `)$`), usual}
}

// The first meaning that matches counts.
var (
	textMeanings = []meaning{
		means(namespace, `\.ns|namespace`),
		means(producerGroup, `producergroup|pgroup|producerdataset\.groupname`),
		means(shardingKey, `shardingkey|messagegroup`),
		means(noRole, `lastkey`),
		means(liteTopic, `litetopic(set)?`),
		means(lightQueue, `multidispatch`),
		means(defaultTopic, `defaulttopic`, "TBW102"),
		means(topicName, `topic(name|list|s)?(\.name)?|statustable\.name`),
		means(groupName, `group(name|list|s)?(\.name)?|\.names|keepfor`),
		means(clientID, `client(id|addr)?|member|consumer`),
		means(brokerName, `bname|broker(\.?name)?|replica`),
		means(clusterName, `cluster(name)?`, ownCluster),
		means(receiptHandle, `extrainfo|receipthandle|popck|poporigin`),
		means(recallHandle, `recallhandle`),
		means(transactionID, `transactionid`),
		means(messageID, `msgid|messageid|uniqkey|correlationid|\.id`),
		means(propertyName, `properties\.(key|name)`),
		means(messageKey, `keys?|\.q`),
		means(filterType, `exp(ression)?type`, "TAG"),
		means(filter, `subscription|substring|\.exp|expression`, "*", "*", "*", "a || b"),
		means(userName, `user(name)?|owner`),
		means(subject, `subject|resource`),
		means(address, `addr(ess|s|list)?|host|hop|ips|peers?|servers|origin`),
		means(attributes, `attributes(\.name)?`, "", "+keep.unread=true", "+message.type=LITE", "+lite.bind.topic"),
		means(messageBody, `\.body`),
		means(liteAction, `\.action`, "PARTIAL_ADD", "PARTIAL_REMOVE", "COMPLETE_ADD", "COMPLETE_REMOVE"),
		means(retrySource, `\.retry`, "0", "0", "1", "2"),
		means(bitSet, `bitset`, "AQ==", "/w=="),
		means(topicFilterType, `topicfiltertype`, "SINGLE_TAG"),
		means(confirmation, `confirmed`, "yes"),
	}
	numberMeanings = []meaning{
		means(queueID, `queueid|qid|queue\.id|\.queue`, "0"),
		means(position, `commitlogoffset|position`),
		means(queueOffset, `offset|index`, "0", "0", "1"),
		means(popTime, `poptime`),
		means(dueTime, `deliverytimestamp|deliver(ms|time)|duems|outms`),
		means(endTime, `end(timestamp|ms)|untilms`, "4000000000000"),
		means(beginTime, `begin(timestamp|ms)|sincems`, "0"),
		means(moment, `timestamp|borntime|version`),
		means(pollTime, `polltime|suspendtimeoutmillis|pollingtimeout`, "0", "0", "20", "1500"),
		means(duration, `invisible(time|duration)|timeout|ttl|delayms`, "1000", "10000", "60000"),
		means(deliveries, `\.reconsumetimes?|attempt`, "0", "0", "1"),
		means(count, `nums?|count|size|limit|bytes|topk|times|attempts|queues`, "1", "2", "16"),
		means(sysFlag, `\.sysflag`, "0", "0", "1", "2", "4", "4", "6"),
		means(decision, `commitorrollback`, "0", "8", "12"),
		means(permission, `perm`, "6"),
		means(messageType, `messagetype`),
		means(priority, `priority`),
	}
	boolMeanings = []meaning{means(isBatch, `batch`)}
)

// usualValues has the usual values of each role.
var usualValues = func() (usual [roles][]string) {
	for _, meanings := range [][]meaning{textMeanings, numberMeanings} {
		for _, m := range meanings {
			usual[m.role] = m.usual
		}
	}
	return usual
}()

func roleOf(path string, meanings []meaning) role {
	path = strings.ToLower(strings.ReplaceAll(path, "_", ""))
	for _, m := range meanings {
		if m.pattern.MatchString(path) {
			return m.role
		}
	}
	return noRole
}

// leaf describes a field that has no parts, unless it holds the properties of a message.
func leaf(f form, path string) *shape {
	switch {
	case f == asText && path == ".Properties":
		return &shape{form: asProperties}
	case f == asText:
		return &shape{role: roleOf(path, textMeanings)}
	case f == asBool:
		return &shape{form: f, role: roleOf(path, boolMeanings)}
	}
	return &shape{form: f, role: roleOf(path, numberMeanings)}
}

// untyped describes an optional field of which only the name is known.
func untyped(name string) *shape {
	described := leaf(asText, "."+name)
	if number := leaf(asNumber, "."+name); described.role == noRole && number.role != noRole {
		described = number
	}
	described.name, described.optional = name, true
	return described
}

// facts holds a value for some roles, such as all that is known about one message.
type facts [roles]string

// with returns f with the values that more has.
func (f facts) with(more facts) facts {
	for r, text := range more {
		if text != "" {
			f[r] = text
		}
	}
	return f
}
