package console

import (
	"cmp"
	"io"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/message"
)

// maxKeyMatches is the default limit of a broker's index search.
const maxKeyMatches = 64

func messageURL(broker, topic string, position int64) string {
	return href("/message", "broker", broker, "topic", topic, "position", position)
}

// idLink shows the end of an id, since the ids of one producer begin alike.
func idLink(id, target string) cell {
	const shownRunes = 10
	c := link(id, target)
	if runes := []rune(id); len(runes) > shownRunes {
		c.Text = "…" + string(runes[len(runes)-shownRunes:])
		c.Hint = abbreviate(id)
	}
	return c
}

// messageLink leads to the page of a message. A logical queue does not tell which broker has it.
func messageLink(q adminclient.Queue, m *adminclient.Message) cell {
	if q.IsLogical() {
		return idLink(m.ID(), href("/find", "q", m.ID(), "topic", m.Topic()))
	}
	return idLink(m.ID(), messageURL(q.BrokerName, m.Topic(), m.Record.PhyOffset()))
}

// keysCell shows a message's keys, and leads to the search for the first.
func keysCell(topic, keys string) cell {
	first, _, _ := strings.Cut(strings.TrimSpace(keys), " ")
	if first == "" {
		return cell{}
	}
	return clipped(link(keys, href("/find", "q", first, "topic", topic)))
}

// message loads the message that messageURL names. The URL has no address, so that it survives a
// failover and cannot direct the console to another server.
func (r *request) message() (*adminclient.Message, error) {
	position := r.number("position", 0, math.MaxInt64)
	brokers, err := r.mastersWithNeighbors()
	if err = cmp.Or(r.invalid, err); err != nil {
		return nil, err
	}
	for _, b := range brokers {
		if b.Name == r.text("broker") {
			return r.admin.MessageAt(r.ctx, b, r.text("topic"), position)
		}
	}
	return nil, r.errorf("There is no broker %s.", r.text("broker"))
}

func showMessage(r *request) error {
	m, err := r.message()
	if err != nil {
		return err
	}
	size, err := m.WriteBody(io.Discard)
	r.warn(err)
	r.Title = abbreviate(cmp.Or(m.Properties[message.PropKeys], m.ID()))
	r.Actions = []cell{action("Download body", "/message/body?"+r.http.URL.RawQuery)}
	r.add(block{Facts: []fact{
		{"Topic", topicLink(m.Topic())}, {"Broker", m.Broker.Name}, {"Queue", m.Record.QueueID()},
		{"Offset", m.Record.QueueOffset()}, {"Time", timeCell(m.Record.StoreTimestamp())},
		{"Producer", m.Record.BornHost()}, {"Bytes", size}, {"Retries", m.Record.ReconsumeTimes()},
		{"Message ID", abbreviate(m.ID())},
	}})
	r.addState(m)
	r.addBody(m)
	r.addTrace(m)
	r.addProperties(m.Properties)
	return nil
}

func downloadBody(r *request) error {
	m, err := r.message()
	if err == nil { // A fault can be shown only before the download begins.
		_, err = m.WriteBody(io.Discard)
	}
	if err == nil {
		r.beginDownload("message.bin")
		_, err = m.WriteBody(r.w)
	}
	return err
}

func (r *request) addProperties(properties map[string]string) {
	t := newTable("Name", "Value")
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		t.add(name, properties[name])
	}
	r.addTable("Properties", "properties", t)
}
