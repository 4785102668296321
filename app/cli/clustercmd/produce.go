package clustercmd

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// producer turns lines into messages, and sends those that have arrived together as one window.
//
// If the command line names a topic, one producer sends all lines there. Otherwise each line names
// its topic, and the first producer hands it to a copy of itself whose operand is that topic.
type producer struct {
	*tool
	// json says that each line is a JSON object, and not a body.
	json bool
	// defaults applies the flags to a new message.
	defaults []func(*draft) error
	// zone is that of the times which name none.
	zone *time.Location
	// without has the broker groups that the user knows not to have the topic.
	without []string
	// fromLine is the number of the first line to send.
	fromLine uint
	// skipLines has later lines that an earlier run has stored.
	skipLines lineSet
	// warned has the subjects of the warnings that were printed. All copies share it.
	warned map[string]bool

	// These three are used only by the first producer.

	window      window
	sent, blank int

	// These two are used only if the lines name their topics.

	// topics has the copy for each topic.
	topics map[string]*producer
	// seen has the hash of each line so far, so that a stored message is not sent twice.
	seen map[[sha256.Size]byte]bool

	// findQueues sets the rest, which describes the topic of the operand.

	queues    []adminclient.Queue // The writable queues.
	unordered int                 // The index of the queue for lines without an ordering key.
	creating  bool                // The topic has no route yet.
	keyErr    error               // Why queues may lack a part of the topic.
	logical   int32               // The number of queues of a static topic, some of which queues may lack.
	compacted func() bool         // Each key must keep to one queue.
}

func defineProduce(flags *flag.FlagSet) func(context.Context, *tool) error {
	p := &producer{warned: map[string]bool{}, topics: map[string]*producer{}, seen: map[[sha256.Size]byte]bool{}}
	flags.BoolVar(&p.json, "json", false, "each line is a JSON object, as consume -json prints it")
	flags.UintVar(&p.fromLine, "from-line", 1, "go on at the line of this `number`, with the input of an earlier run")
	cli.ListFlag(flags, "skip-lines", "leave out the lines of these `numbers`, such as 7,9-12", p.skipLines.parse)
	cli.ListFlag(flags, "without", "broker `groups` that are down and do not have the topic, separated by commas",
		func(list string) error {
			p.without = append(p.without, cli.SplitList(list, ",")...)
			return nil
		})
	byDefault := func(name string, set func(d *draft, value string) error) func(string) error {
		return func(value string) error {
			p.defaults = append(p.defaults, func(d *draft) error {
				if err := set(d, value); err != nil {
					return fmt.Errorf("-%s: %w", name, err)
				}
				return nil
			})
			return nil
		}
	}
	add := func(name, usage, member string) {
		flags.Func(name, usage, byDefault(name, func(d *draft, value string) error { return d.set(member, value) }))
	}
	addKey := func(d *draft, key string) error {
		return d.set("keys", strings.TrimSpace(d.Properties[message.PropKeys]+" "+key))
	}
	cli.ListFlag(flags, "key", "a `key` by which the messages can be found", byDefault("key", addKey))
	add("tag", "the `tag` of the messages", "tag")
	add("ordering-key", "messages with the same sharding `key` go to the same queue", "orderingKey")
	add("deliver-at", "hold the messages until this `time`: ISO 8601, or a duration such as 30s", "deliverAt")
	addProperty := func(d *draft, text string) error {
		name, value, ok := strings.Cut(text, "=")
		if !ok {
			return errors.New("a property must have the form name=value")
		}
		return d.setProperty(name, value)
	}
	cli.MapFlag(flags, "property", "a property as `name=value`", byDefault("property", addProperty))
	return func(ctx context.Context, t *tool) error {
		p.tool = t
		p.window = window{client: t.client, batchLimits: map[*adminclient.Queue]int{}}
		p.zone = t.Zone()
		return p.run(ctx)
	}
}

func (p *producer) run(ctx context.Context) error {
	if _, err := p.newDraft(); err != nil {
		return err
	}
	if len(p.operands) > 0 {
		if err := p.findQueues(ctx); err != nil {
			return err
		}
	} else if !p.json {
		return errors.New("usage: castor produce TOPIC [FLAGS]; only with -json can the lines name their topics")
	}
	if cli.IsTerminal(p.Stdin) {
		p.Remarkf("Each line is a message to %s. Ctrl-D ends the input.", cmp.Or(p.operand, "its topic"))
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	end := p.sendInput(ctx)
	switch {
	case !errors.Is(end.cause, errEndOfInput):
		end.line = max(end.line, p.fromLine)
		return end.report(p.sent, p.skipLines)
	case end.line < p.fromLine:
		return fmt.Errorf("nothing was sent: -from-line is %d, but the input has %s",
			p.fromLine, count(int(end.line)-1, "line"))
	}
	p.summarize()
	return nil
}

// sendInput sends lines until one fails or the input ends.
func (p *producer) sendInput(ctx context.Context) *stop {
	maxBytes := maxPlainLineBytes
	if p.json {
		maxBytes = maxLineBytes
	}
	arrived := readAhead(ctx, p.Stdin, maxBytes)
	for number := uint(1); ; {
		var lines []inputLine
		select {
		case lines = <-arrived:
		case <-ctx.Done():
			return &stop{line: number, cause: errInterrupted}
		}
		for _, in := range lines {
			q, m, err := p.readLine(ctx, number, in)
			isLeftOver := err == nil && m != nil && !p.window.takes(q, m)
			if err != nil || isLeftOver {
				if end := p.flush(ctx); end != nil {
					return end
				}
			}
			if err != nil {
				return &stop{line: number, cause: err}
			}
			if m != nil {
				p.window.add(q, m, number)
			}
			number++
		}
		if end := p.flush(ctx); end != nil {
			return end
		}
	}
}

// flush sends the window, and returns its first failure or nil.
func (p *producer) flush(ctx context.Context) *stop {
	shares := p.window.send(ctx)
	var repeated lineSet
	for _, s := range shares {
		p.sent += s.stored
		repeated.add(s.repeated...)
		if own := cmp.Or(p.topics[s.queue.Topic], p); own.creating && s.stored > 0 {
			own.awaitRoute(ctx)
		}
	}
	if len(repeated) > 0 {
		p.Remarkf("Warning: the lines %v were sent again after a failure, and may be stored twice.", repeated)
	}
	return stopOf(shares)
}

func (p *producer) summarize() {
	skipped := ""
	if p.blank > 0 {
		skipped = ", and skipped " + count(p.blank, "empty line")
	}
	if p.blank > 0 || cli.IsTerminal(p.Stderr) || p.operand == "" {
		topics := cmp.Or(p.operand, count(len(p.topics), "topic"))
		p.Remarkf("Sent %s to %s%s.", count(p.sent, "message"), topics, skipped)
	}
}

func count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

// findQueues reads the route once, so that no key changes its queue during the run.
func (p *producer) findQueues(ctx context.Context) (err error) {
	masterless := p.warnOfMissingMasters(ctx, "its queues get no messages")
	route, routeErr := p.client.Route(ctx, p.operand)
	if routeErr == nil && len(route.TopicQueueMappingByBroker) > 0 {
		p.logical, _ = cluster.StaticQueues(route)
	}
	p.queues, err = p.client.WriteQueues(ctx, p.operand)
	// The masters are looked up before and after the route, because one that has left in between is
	// missing from the route too. That fails only the lines with a key, which have no other queue.
	masterlessNow, lookupErr := p.client.MissingMasters(ctx, nil)
	p.keyErr = cmp.Or(lookupErr, p.checkWhole(ctx, route, append(masterlessNow, masterless...)))
	// A topic without a route is not created while a broker group that may have it is away.
	cannotCreate := err != nil || len(masterless) > 0
	switch missing := adminclient.Code(routeErr) == code.TopicNotExist; {
	case missing && cannotCreate:
		return p.missingTopic(ctx, p.operand, "; castor topic create makes one")
	case err != nil:
		return err
	case missing:
		p.creating = true
		p.Remarkf("Note: %v. The first message creates it.", p.noSuchTopic(ctx, p.operand))
	}
	p.unordered = rand.IntN(len(p.queues))
	p.compacted = sync.OnceValue(func() bool { return p.client.IsCompacted(ctx, p.queues[0]) })
	return nil
}

// checkWhole fails if a broker group without a master may have the topic. Its queues are then missing
// from the writable ones, over which keys are spread. route may be nil.
func (p *producer) checkWhole(ctx context.Context, route *body.TopicRouteData, masterless []adminclient.Broker) error {
	for _, m := range masterless {
		isRuledOut := slices.Contains(p.without, m.Name)
		if isDown := m.Addr == ""; isDown && !isRuledOut { // Only the user can know what it has.
			return fmt.Errorf("%w; if it does not have the topic, give %v",
				m.Masterless(), cmdline.Build("-without %s", m.Name))
		}
		// The route has a group with an acting master, and then counts for more than -without. It may
		// lack a group that only has replicas, so one of those is asked.
		has := slices.ContainsFunc(cluster.Shards(route), func(s cluster.Shard) bool { return s.Broker == m.Name })
		if !has && !isRuledOut {
			_, err := p.client.TopicMapping(ctx, m.Addr, p.operand)
			has = !slices.Contains([]code.Response{code.TopicNotExist, code.NoPermission}, adminclient.Code(err))
		}
		if has {
			return m.Masterless()
		}
	}
	return nil
}

// queueOfKey returns the index of the queue that a key has while all broker groups run.
func (p *producer) queueOfKey(key string) (int, error) {
	if p.logical == 0 {
		return int(rocketmq.QueueOfGroup(key, int32(len(p.queues)))), p.keyErr
	}
	id := rocketmq.QueueOfGroup(key, p.logical)
	if i := slices.IndexFunc(p.queues, func(q adminclient.Queue) bool { return q.QueueID == id }); i >= 0 {
		return i, nil
	}
	return 0, fmt.Errorf("no broker takes messages of the logical queue %d", id)
}

// newDraft returns a message with the values of the flags.
func (p *producer) newDraft() (*draft, error) {
	d := &draft{Outgoing: adminclient.Outgoing{Properties: map[string]string{}}, now: time.Now(), zone: p.zone}
	for _, set := range p.defaults {
		if err := set(d); err != nil {
			return nil, err
		}
	}
	return d, nil
}

// rememberLine marks a line that an earlier run has dealt with, so that its repetitions are not sent either.
func (p *producer) rememberLine(text []byte) {
	if p.operand == "" {
		p.seen[sha256.Sum256(text)] = true
	}
}

// readLine returns the message of a line with its queue, or nil if the line is not to be sent.
func (p *producer) readLine(
	ctx context.Context, number uint, in inputLine,
) (*adminclient.Queue, *adminclient.Outgoing, error) {
	switch {
	case in.err != nil:
		return nil, nil, in.err
	case number < p.fromLine || p.skipLines.has(number):
		p.rememberLine(in.text)
		return nil, nil, nil
	case len(in.text) == 0, p.json && len(bytes.TrimSpace(in.text)) == 0:
		p.blank++
		return nil, nil, nil
	}
	d, err := p.newDraft()
	if err != nil {
		return nil, nil, err
	}
	d.Body = in.text
	if p.json {
		if err := d.parseLine(in.text); err != nil {
			return nil, nil, err
		}
	}
	own := p
	if p.operand == "" {
		if d.IsCopy && p.seen[sha256.Sum256(in.text)] { // Replicas save the same stored message as the same line.
			return nil, nil, nil
		}
		p.rememberLine(in.text)
		if own, err = p.producerOf(ctx, d.origin.topic); err != nil {
			return nil, nil, err
		}
	}
	q, err := own.place(d)
	return q, &d.Outgoing, err
}

// producerOf returns the copy for the topic that a line names.
func (p *producer) producerOf(ctx context.Context, topic string) (*producer, error) {
	if topic == "" {
		return nil, errors.New(
			"without the operand TOPIC, a line must be one JSON object with the member topic, a string")
	}
	if p.topics[topic] == nil {
		own := *p
		own.tool = &tool{Env: p.Env, client: p.client, operand: topic}
		if err := own.findQueues(ctx); err != nil {
			return nil, err
		}
		p.topics[topic] = &own
	}
	return p.topics[topic], nil
}

// warnOnce prints the first warning about a subject.
func (p *producer) warnOnce(subject, format string, args ...any) {
	if !p.warned[subject] {
		p.warned[subject] = true
		p.Remarkf("warning: "+format, args...)
	}
}

// place checks a message, and returns its queue.
func (p *producer) place(d *draft) (*adminclient.Queue, error) {
	if len(d.Body) == 0 && !d.IsCopy && !p.compacted() {
		return nil, errors.New("the body is empty, which only deletes a key of a compacted topic")
	}
	for _, name := range d.dropped {
		p.warnOnce(name, "the property %s is left out, since it belongs to one stored message", name)
	}
	if tag := d.Properties[message.PropTags]; tag != strings.TrimSpace(tag) || strings.Contains(tag, "||") {
		p.warnOnce(message.PropTags,
			"no filter can select the tag %.80q, since filters are split at || and lose their blanks", tag)
	}
	if d.IsCopy && d.origin.topic == p.operand && p.compacted() {
		p.warnOnce("compacted "+p.operand, "%s is compacted, so these copies replace newer values of their keys; "+
			"castor site resend sends saved messages without that", p.operand)
	}
	i, err := p.chooseQueue(d)
	if err != nil {
		return nil, err
	}
	return &p.queues[i], nil
}

// chooseQueue returns the index of a message's queue. The first rule that applies decides:
//
//  1. A line that returns to the topic from which it was read keeps its queue, if that is writable.
//  2. A sharding key chooses the queue, as it does for any producer.
//  3. All other lines go to one queue, so that they stay in order.
//
// If the command line names the topic, a key comes before the first rule. The line may then be from
// another cluster, whose topic has other queues, and must go where later sends of its key will.
func (p *producer) chooseQueue(d *draft) (int, error) {
	o := d.origin
	returns := o.topic == p.operand
	if returns && o.queue < 0 && o.fault != "" {
		p.warnOnce("member queue", "%s, so the command chooses a queue", o.fault)
	}
	if returns && o.queue >= 0 && o.broker == "" {
		p.warnOnce("member broker", "a line names a queue but no broker, so the command chooses a queue")
	}
	key := d.Properties[message.PropShardingKey]
	if keys := d.Properties[message.PropKeys]; key == "" && keys != "" && p.compacted() {
		key = keys
	}
	commandNamesTopic := len(p.operands) > 0 // The copy for a line's topic has only an operand.
	followsKey := key != "" && commandNamesTopic
	namesQueue := o.broker != "" && o.queue >= 0
	if returns && namesQueue && !followsKey {
		if i := adminclient.IndexOfQueue(p.queues, o.broker, o.queue); i >= 0 {
			d.KeepsQueue = true
			return i, nil
		}
		p.warnOnce(fmt.Sprint("queue ", o.topic, " ", o.broker, " ", o.queue),
			"%s has no writable queue %d on %.80q, so the lines of that queue go to others", o.topic, o.queue, o.broker)
	}
	if key == "" {
		return p.unordered, nil
	}
	i, err := p.queueOfKey(key)
	if err != nil {
		return 0, fmt.Errorf("the queue of a sharding key cannot be chosen: %w", err)
	}
	return i, nil
}

// awaitRoute lets the name servers learn of a new topic, so that the next command finds it.
func (p *producer) awaitRoute(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, cluster.DefaultTimeout)
	defer cancel()
	p.creating = false
	_ = clock.Retry(ctx, pollInterval, func() error {
		_, err := p.client.Route(ctx, p.operand)
		return err
	})
}
