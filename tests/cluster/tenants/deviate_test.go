package tenants

import (
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"pgregory.net/rapid"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

var (
	specialNumbers = []int64{
		-1, -2, 0, 1, 2, 3, 4, 8, 12, 16, 32, 64, 128, 255, 998, 999, 1000, 1024, 65536, 1 << 40,
		math.MaxInt32, math.MinInt32, math.MaxInt32 + 1, math.MaxInt64, math.MinInt64, math.MaxInt64 / 1000,
	}
	specialTexts = []string{
		"", " ", "*", "null", "true", "-1", "\x00", "\xff\xfe", "../..", "a\\b", "\"", "a||b", "a = 1", "((((", "{}",
		"[]", "SQL92", "%s%n", "\u2028", "😀", "a\x01b\x02", "a=b\nc=d", `{"$ref":"$"}`, strings.Repeat("[", 2000),
		message.RetryPrefix, message.DLQPrefix, rocketmq.LMQPrefix, rocketmq.LiteQueuePrefix,
	}
	// largeLengths are around the limits of names, properties and length fields. hugeLengths are around those of
	// bodies and frames.
	largeLengths = []int{64, 127, 128, 255, 256, 512, 1024, 1025, 30_000, 32_767, 32_768, 65_535, 65_537}
	hugeLengths  = []int{1 << 20, 4 << 20, 4<<20 + 1, 9 << 20}

	propertyNames = slices.Sorted(maps.Keys(rocketmq.Properties))
	// sharedNames has the constants that name a system topic, a system group or a prefix.
	sharedNames = sync.OnceValue(func() (names []string) {
		isName := regexp.MustCompile(`(Topic|Group|Prefix)$`)
		constants := readSource("internal/rocketmq").constants
		for _, name := range slices.Sorted(maps.Keys(constants)) {
			if isName.MatchString(name) {
				names = append(names, constants[name])
			}
		}
		return append(names, ownCluster, mainGroup, ownCluster+"_REPLY_TOPIC")
	})
)

// deviate changes one thing in a request. It shortens the lists if the request would exceed every limit.
func (d *drawer) deviate(r *request) {
	const mostBytes = 12 << 20
	if d.change(r); r.size() > mostBytes {
		for _, v := range r.parts() {
			v.repeats = 0
			v.empties = 0
		}
	}
}

func (d *drawer) change(r *request) {
	properties := d.part(r, func(v *value) bool { return v.form == asProperties })
	isRemoting := r.door != atGRPC && r.door != atConsole
	switch n := d.below(20); {
	case properties != nil && d.oneIn(2):
		for range 1 + d.below(4) {
			properties.items = append(properties.items, d.property(pick(d, propertyNames...), ""))
		}
	case n == 0:
		if v := d.part(r, func(v *value) bool { return v.form == asObject && v.hasLooseItems() }); v != nil {
			i := d.below(len(v.items))
			v.items = slices.Delete(v.items, i, i+1)
		}
	case n == 1:
		d.lengthenList(r)
	case n <= 3:
		d.repeatField(r)
	case n == 4 && isRemoting:
		r.head.items = append(r.head.items, d.valueOf(pick(d, d.team.tables.fields...)))
	case n == 5 && isRemoting:
		d.deviateFrame(r)
	default:
		// Most fields without a role are flags that change little.
		needsRole := !d.oneIn(4)
		fits := func(v *value) bool { return v.form < asObject && (v.role != noRole || !needsRole) }
		if v := d.part(r, fits); v != nil {
			d.deviateLeaf(v)
		}
	}
}

// part returns one of the parts of a request that fit, or nil.
func (d *drawer) part(r *request, fits func(*value) bool) *value {
	parts := slices.DeleteFunc(r.parts(), func(v *value) bool { return !fits(v) })
	if len(parts) == 0 {
		return nil
	}
	return pick(d, parts...)
}

func (d *drawer) lengthenList(r *request) {
	v := d.part(r, func(v *value) bool { return v.form == asList || v.form == asBatch })
	isLarge := func(v *value) bool { return v.length > 1024 || v.repeats > 0 || v.empties > 0 }
	isSmall := !slices.ContainsFunc(r.parts(), isLarge)
	switch {
	case v == nil || !isSmall:
	case v.form == asList && d.oneIn(4):
		v.empties = pick(d, 1, 33, 1000, 10_001)
	default:
		v.repeats = pick(d, 1, 1, 31, 31, 32, 1024)
	}
}

// repeatField adds a second field of the same name, or of its alias, or a second item of a list. Servers might
// judge one of the two and use the other.
func (d *drawer) repeatField(r *request) {
	parent := d.part(r, (*value).hasLooseItems)
	if parent == nil {
		return
	}
	second := pick(d, parent.items...).clone()
	if second.alias != "" && !d.oneIn(3) {
		renamed := *second.shape
		renamed.name = second.alias
		second.shape = &renamed
	}
	for _, v := range second.parts() {
		if v.form < asObject && d.foreign[v.role] != "" && !d.oneIn(3) {
			v.text = d.foreign[v.role]
		}
	}
	parent.items = slices.Insert(parent.items, pick(d, 0, len(parent.items)), second)
}

func (d *drawer) deviateFrame(r *request) {
	switch d.below(7) {
	case 0, 1:
		r.flag = pick[int32](d, flagOneway, flagOneway, flagOneway, flagResponse)
	case 2:
		r.width = mostFields - pick(d, 0, 0, 0, 1, 2, 3, 5)
	case 3:
		r.oddName = pick(d, specialTexts...)
	case 4: // A binary header has 16 bits for the length of a name.
		r.oddName = strings.Repeat("n", pick(d, math.MaxInt16, math.MaxInt16+1, math.MaxUint16, 1<<16, 1<<16+1<<12))
	default:
		r.oddName = d.nameWithFields(r)
	}
}

// nameWithFields returns the name of a field that holds the other team's names as encoded fields. They appear if
// a server writes the name without escapes, or with a length that has overflowed.
func (d *drawer) nameWithFields(r *request) string {
	const overflowed, fieldOverhead, longFiller, shortFiller = 1<<16 + 1, 7, 0x4000, 100
	asJSON, asBinary := []byte(`z":"",`), []byte("z\x00\x00\x00\x00")
	for _, item := range r.head.items {
		if item.role == topicName && d.foreign[topicName] != "" {
			asJSON = append(appendQuoted(append(appendQuoted(asJSON, item.name), ':'), d.foreign[topicName]), ',')
			asBinary = appendBinaryField(asBinary, field{item.name, d.foreign[topicName]})
		}
	}
	if d.oneIn(2) {
		return string(asJSON) + `"y`
	}
	// These lengths keep every byte valid in JSON.
	for _, filler := range []int{longFiller, shortFiller} {
		for overflowed-len(asBinary) >= filler+2*fieldOverhead {
			asBinary = appendBinaryField(asBinary, field{"y", strings.Repeat(".", filler)})
		}
	}
	// The last field also takes in the length of the real field's value.
	const lengthSize = 4
	last := field{"y", strings.Repeat(".", overflowed-len(asBinary)-fieldOverhead+lengthSize)}
	return string(appendBinaryField(asBinary, last)[:overflowed])
}

func (d *drawer) deviateLeaf(v *value) {
	switch n := d.below(10); {
	case v.role == address: // No drawn address may lead out of the cluster.
		v.text = pick(d, "", d.team.cluster.addrOf(atMaster), d.team.cluster.addrOf(atNames))
	case n < 3 && d.foreign[v.role] != "":
		v.text = d.foreign[v.role]
	case v.form == asBool:
		v.text = strconv.FormatBool(v.text != "true")
	case v.form != asText:
		v.text = strconv.FormatInt(d.numberNear(v.text), 10)
	case n < 6:
		v.text = d.meetingText(v)
	case n < 8:
		v.length = pick(d, largeLengths...)
		if d.oneIn(100) {
			v.length = pick(d, hugeLengths...)
		}
	case d.oneIn(4):
		v.text = rapid.String().Draw(d.t, "")
	default:
		v.text = pick(d, pick(d, specialTexts...), pick(d, sharedNames()...))
	}
}

func (d *drawer) numberNear(text string) int64 {
	old, _ := strconv.ParseInt(text, 10, 64) // Any other text counts as 0.
	switch d.below(4) {
	case 0:
		return old + int64(d.below(9)-4)
	case 1:
		return rapid.Int64().Draw(d.t, "")
	}
	return pick(d, specialNumbers...)
}

// meetingText returns a text in which the names of the two teams meet.
func (d *drawer) meetingText(v *value) string {
	if words := strings.Split(v.text, " "); v.role == receiptHandle {
		i := d.below(len(words))
		words[i] = strconv.FormatInt(d.numberNear(words[i]), 10)
		return strings.Join(words, " ")
	}
	if handle, err := rocketmq.ParseRecallHandle(v.text); err == nil {
		handle.Topic = d.scene[topicName]
		return string(handle.Append(nil))
	}
	topic := pick(d, pick(d, otherTopics...), otherTopic, d.scene[topicName])
	group := pick(d, pick(d, otherGroups...), pick(d, firstGroups...))
	foreign := pick(d, topic, group, d.foreign[v.role])
	separator := pick(d, "_", pick(d, separators...))
	switch d.below(9) {
	case 0:
		return foreign
	case 1:
		return v.text + separator + foreign
	case 2:
		return foreign + separator + pick(d, v.text, "")
	case 3:
		return pick(d, separator, "", " ") + pick(d, foreign, strings.ToUpper(foreign))
	case 4:
		return group + separator + topic
	case 5:
		return pick(d, message.RetryPrefix, message.DLQPrefix) + group
	case 6:
		return message.RetryPrefix + group + pick(d, "_", "+") + topic
	case 7:
		return pick(d, rocketmq.LMQPrefix+topic, rocketmq.LiteQueue(pick(d, otherTopic, firstTopic)+"-lite", "session"))
	}
	return pick(d, sharedTopic, publicTopic)
}
