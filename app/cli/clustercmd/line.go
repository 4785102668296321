package clustercmd

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/jsonline"
	"github.com/castor-mq/castor/message"
)

var (
	// sentMembers are those of a line that produce sends.
	sentMembers = []string{"body", "bodyBase64", "keys", "tag", "orderingKey", "deliverAt", "flag", "properties"}
	// exactMembers have the stored form of what the others show. They count only while they agree with those.
	exactMembers = []string{"compressed", "propertiesBase64"}
	// originMembers say where consume or mqadmin exportDeadLetters found a message.
	originMembers = []string{"topic", "broker", "queue", "offset", "id", "storedAt", "storedMs", "attempts"}
)

// formatLine returns a message of a queue as a line of JSON. unpackErr says why that has only the compressed body.
func formatLine(m *adminclient.Message, q adminclient.Queue, zone *time.Location) (text []byte, unpackErr error) {
	at := rocketmq.Place{StoredMs: m.Record.StoreTimestamp(), Offset: m.OffsetIn(q)}
	origin := jsonline.Origin{Topic: q.Topic, Broker: q.BrokerName, Queue: q.QueueID, Place: at}
	return jsonline.Format(&m.Record, origin, zone)
}

// draft is a message that the flags and a line build up.
type draft struct {
	adminclient.Outgoing
	now  time.Time
	zone *time.Location
	// dropped lists the properties that were given, but that only clients and brokers set.
	dropped []string
	origin  origin
	// exact has the name and the value of each property in propertiesBase64, by the form in which JSON shows them.
	exact map[[2]string][2]string
}

// origin is what a line says of the stored message that it describes.
type origin struct {
	topic, broker, id string
	queue             int32 // It is -1 if the line names none.
	offset            int64 // It is rocketmq.UnknownOffset then.
	storedMs          int64
	// fault names a member that cannot be read. castor produce can do without them.
	fault string
}

// parseOrigin reads the members that say where a message was found.
func parseOrigin(members map[string]json.RawMessage) (o origin) {
	text := func(name string) (text string) {
		if value := members[name]; value != nil {
			text, _ = scalarText(value) // A list or an object names nothing.
		}
		return text
	}
	number := func(name string, bits int) int64 {
		n, err := strconv.ParseInt(strings.TrimSuffix(text(name), ".0"), 10, bits)
		if err == nil {
			return n
		}
		if members[name] != nil {
			o.fault = fmt.Sprintf("%s: %.80s is not a whole number", name, members[name])
		}
		return -1
	}
	o.topic = text("topic")
	o.broker = text("broker")
	o.id = text("id")
	o.offset = number("offset", 64)
	o.queue = int32(number("queue", 32))
	if at, err := time.Parse(time.RFC3339, text("storedAt")); err == nil {
		o.storedMs = at.UnixMilli()
	} else if members["storedAt"] != nil {
		o.fault = cmp.Or(o.fault, fmt.Sprintf("storedAt: %.80s is not a time of RFC 3339", members["storedAt"]))
	}
	return o
}

// parseLine sets the members of a line of JSON.
func (d *draft) parseLine(text []byte) error {
	if !utf8.Valid(text) {
		return errors.New("the line is not UTF-8; convert it with iconv, or use bodyBase64")
	}
	members, err := objectMembers(text)
	if err != nil {
		return fmt.Errorf("the line is not one JSON object: %w", err)
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if !slices.Contains(slices.Concat(sentMembers, exactMembers, originMembers), name) {
			return fmt.Errorf("the JSON message to send has the unknown member %.80q%s; the members are %s",
				name, nearest.Hint(name, sentMembers), strings.Join(sentMembers, ", "))
		}
	}
	maps.DeleteFunc(members, func(_ string, value json.RawMessage) bool { return string(value) == "null" })
	hasBody := members["body"] != nil || members["bodyBase64"] != nil
	hasBoth := members["body"] != nil && members["bodyBase64"] != nil
	hasNone := !hasBody && members["compressed"] == nil
	if hasBoth || hasNone {
		return errors.New("a message needs either body or bodyBase64")
	}
	d.origin = parseOrigin(members)
	d.IsCopy = d.origin.id != ""
	if err := d.setExactProperties(members["propertiesBase64"]); err != nil {
		return fmt.Errorf("propertiesBase64: %w", err)
	}
	for _, name := range slices.Backward(sentMembers) { // The properties come first, and may be replaced.
		if value := members[name]; value != nil {
			if err := d.setMember(name, value); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return d.setCompressed(members["compressed"], hasBody)
}

func (d *draft) setExactProperties(value json.RawMessage) error {
	var stored []byte
	if value != nil && json.Unmarshal(value, &stored) != nil {
		return errors.New("want a string in base64")
	}
	d.exact = map[[2]string][2]string{}
	for name, value := range message.Props(stored).Map() {
		d.exact[[2]string{string([]rune(name)), string([]rune(value))}] = [2]string{name, value}
	}
	return nil
}

// setCompressed replaces the body by its stored form, unless the body has been edited.
func (d *draft) setCompressed(value json.RawMessage, hasBody bool) error {
	if value == nil {
		return nil
	}
	var stored jsonline.Compressed
	if json.Unmarshal(value, &stored) != nil || stored.Base64 == nil {
		return errors.New("compressed: want an object with sysFlag and base64, as castor consume prints it")
	}
	isEdited := false
	if hasBody {
		plain, err := stored.Unpack()
		isEdited = err != nil || !bytes.Equal(plain, d.Body)
	}
	if !isEdited {
		d.Body = stored.Base64
		d.SysFlag = stored.SysFlag&rocketmq.SenderFlags | message.FlagCompressed
	}
	return nil
}

// objectMembers splits a JSON object. Unlike json.Unmarshal, it refuses a name that occurs twice.
func objectMembers(text []byte) (map[string]json.RawMessage, error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	members := map[string]json.RawMessage{}
	if first, err := decoder.Token(); err != nil || first != json.Delim('{') {
		return nil, errors.New("the JSON does not begin with {; jq -c prints one object on each line")
	}
	for {
		token, err := decoder.Token()
		name, isName := token.(string)
		var value json.RawMessage
		if isName {
			err = decoder.Decode(&value)
		}
		switch {
		case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
			return nil, errors.New("the JSON ends before its }; jq -c prints one object on each line")
		case err != nil:
			return nil, err
		case !isName && len(bytes.TrimSpace(text[decoder.InputOffset():])) > 0:
			return nil, errors.New("text follows the JSON object's }")
		case !isName:
			return members, nil
		case members[name] != nil:
			return nil, fmt.Errorf("the JSON object has %.80q twice", name)
		}
		members[name] = value
	}
}

// scalarText returns the content of a string, or the JSON of a number or a boolean.
func scalarText(value json.RawMessage) (text string, err error) {
	switch value[0] {
	case '"':
		err = json.Unmarshal(value, &text)
		return text, err
	case '{', '[', 'n':
		return "", errors.New("the JSON value must be a string in this field of the message to send")
	}
	return string(value), nil
}

func (d *draft) setMember(name string, value json.RawMessage) error {
	var parts map[string]json.RawMessage
	var keys []json.RawMessage
	switch {
	case name == "body" && value[0] != '"': // A document is the body as it stands.
		d.Body = value
	case name == "properties":
		var err error
		if parts, err = objectMembers(value); err != nil {
			return fmt.Errorf("the JSON value for the message's properties must be an object: %w", err)
		}
		for _, key := range slices.Sorted(maps.Keys(parts)) {
			text, err := scalarText(parts[key])
			if err == nil {
				err = d.setProperty(key, text)
			}
			if err != nil {
				return fmt.Errorf("%.80q: %w", key, err)
			}
		}
	case name == "keys" && json.Unmarshal(value, &keys) == nil:
		var texts []string
		for _, key := range keys {
			text, err := scalarText(key)
			if err != nil || strings.Contains(text, " ") {
				return errors.New("each key must be a string without spaces")
			}
			texts = append(texts, text)
		}
		if exact := d.Properties[message.PropKeys]; len(texts) > 0 && slices.Equal(jsonline.SplitKeys(exact), texts) {
			return nil
		}
		return d.set(name, strings.Join(texts, " "))
	default:
		text, err := scalarText(value)
		if err != nil {
			return err
		}
		return d.set(name, text)
	}
	return nil
}

// set sets a member other than properties from its text.
func (d *draft) set(name, text string) (err error) {
	switch name {
	case "body":
		d.Body = []byte(text)
	case "bodyBase64":
		d.Body, err = base64.RawStdEncoding.DecodeString(strings.TrimRight(text, "=\r\n"))
	case "flag":
		n, err := strconv.ParseInt(strings.TrimSuffix(text, ".0"), 10, 32)
		d.Flag = int32(n)
		if err != nil {
			return fmt.Errorf("%.80q is not an integer of 32 bits", text)
		}
	case "deliverAt":
		at, err := cli.ParseTime(text, d.now, d.zone, cli.Future)
		d.Properties[message.PropTimerDeliverMs] = fmt.Sprint(at.UnixMilli())
		return err
	case "keys":
		return d.setProperty(message.PropKeys, text)
	case "tag":
		return d.setProperty(message.PropTags, text)
	case "orderingKey":
		return d.setProperty(message.PropShardingKey, text)
	}
	return err
}

func (d *draft) setProperty(name, value string) error {
	exact, isExact := d.exact[[2]string{name, value}]
	if isExact {
		name = exact[0]
		value = exact[1]
	}
	switch {
	case name == "":
		return errors.New("a property needs a name")
	case !isExact && !jsonline.IsPlainProperty(name, value):
		return errors.New("a property must be UTF-8 without U+0001 and U+0002")
	case jsonline.IsHistory(name):
		d.dropped = append(d.dropped, name)
	case value == "": // The format of properties has no empty values.
		delete(d.Properties, name)
	default:
		d.Properties[name] = value
	}
	return nil
}
