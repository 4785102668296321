package messaging

import (
	"cmp"
	"context"
	"crypto/md5"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// registerInterval is the time between a client's heartbeats to brokers, and between two checks
	// for changed group settings.
	registerInterval = 20 * time.Second
	leaveTimeout     = time.Second
	maxTopics        = 4096
)

var errNoStream = code.New(code.SystemError, "the client has no telemetry stream")

// channel registers a client with the brokers of its topics, through a link of its own. It lasts as
// long as the client's telemetry stream, or else as long as its heartbeats.
type channel struct {
	service  *Service
	call     *call
	openedAt time.Time
	link     *upstream.Link
	leave    func() // Unregisters the client, once.
	// streamless is set if only heartbeats are known, which name no topics.
	streamless bool

	sending sync.Mutex // Serializes writes to the stream.
	ended   atomic.Bool
	// goodbye is set if the client has announced its end, or has closed its stream in order.
	goodbye atomic.Bool

	mu        sync.Mutex
	timer     *time.Timer // Runs register.
	left      bool
	profile   *profile
	amended   int               // The bytes by which receives have grown the profile. They are charged as a request.
	client    *session          // Set with the first profile of a stream.
	sentTo    []string          // Topics of transactions, which the settings need not list.
	answered  [md5.Size]byte    // The digest of the last settings sent.
	questions map[string]answer // By nonce.
	lastNonce int
}

// profile is the validated content of a client's settings. It is immutable.
type profile struct {
	settings *mqv2.Settings
	topics   []string
	consumer *body.ConsumerData // Nil for a producer.
	// version is that of the subscriptions. A broker takes only a later one, so it rises also if two changes
	// fall into one millisecond, or if the clock is set back.
	version int64
}

// newProfile returns the profile that replaces a former one, which may be nil.
func newProfile(settings *mqv2.Settings, former *profile) (*profile, error) {
	p := &profile{settings: settings, version: time.Now().UnixMilli()}
	if former != nil {
		p.version = max(p.version, former.version+1)
	}
	sub := settings.GetSubscription()
	topics := settings.GetPublishing().GetTopics()
	switch kind := settings.GetClientType(); {
	case settings.PubSub == nil:
		return nil, mqv2.Code_UNRECOGNIZED_CLIENT_TYPE.Errorf("the client's settings neither publish nor subscribe")
	case len(topics)+len(sub.GetSubscriptions()) > maxTopics:
		return nil, mqv2.Code_BAD_REQUEST.Errorf("a client can have at most %d topics", maxTopics)
	case sub != nil:
		if err := convert.CheckGroup(sub.Group); err != nil {
			return nil, err
		}
		p.consumer = &body.ConsumerData{
			GroupName: sub.Group.Name, ConsumeType: body.ConsumePop,
			MessageModel: body.Clustering, ConsumeFromWhere: body.ConsumeFromLastOffset,
		}
		switch kind {
		case mqv2.ClientType_PULL_CONSUMER:
			p.consumer.ConsumeType = body.ConsumeActively
		case mqv2.ClientType_LITE_PUSH_CONSUMER, mqv2.ClientType_LITE_SIMPLE_CONSUMER:
			p.consumer.MessageModel = body.LiteSelective
		}
	}
	for _, entry := range sub.GetSubscriptions() {
		selector, err := convert.ParseFilter(entry.Expression)
		if err != nil {
			return nil, err
		}
		data := selector.Subscription(entry.Topic.GetName(), p.version)
		topics = append(topics, entry.Topic)
		p.consumer.SubscriptionDataSet = append(p.consumer.SubscriptionDataSet, data)
	}
	for _, topic := range topics {
		if err := convert.CheckTopic(topic); err != nil {
			return nil, err
		}
		p.topics = append(p.topics, topic.Name)
	}
	return p, nil
}

// telemetry serves a stream. A refusal is sent as a status and also ends the stream with an error,
// because clients differ in which of the two they report.
func (s *Service) telemetry(c *call) error {
	s.streams.Add(1)
	defer s.streams.Add(-1)
	ch := s.newChannel(c)
	defer ch.ended.Store(true)
	c.watch = s.Guard.Watches.Open(func() { _ = c.conn.Close() })
	defer s.Guard.Watches.Close(c.watch)
	err := ch.serve()
	if errors.Is(err, io.EOF) || c.ctx.Err() != nil {
		return nil
	}
	if _, ok := status.FromError(err); ok {
		return err
	}
	outcome := statusOf(err)
	result := codes.Internal
	if outcome.Code/100 == mqv2.Code_BAD_REQUEST/100 {
		result = codes.InvalidArgument
	} else if outcome.Code == mqv2.Code_UNAUTHORIZED {
		result = codes.PermissionDenied
	}
	return cmp.Or(ch.send(&mqv2.TelemetryCommand{Status: outcome}), status.Error(result, outcome.Message))
}

func (s *Service) newChannel(c *call) *channel {
	return &channel{service: s, call: c, openedAt: time.Now(), questions: map[string]answer{}}
}

func (c *call) language() code.Language { return code.ParseLanguage(c.metadata("x-mq-language")) }

// connect gives the channel its link, which leave closes.
func (ch *channel) connect() {
	origin := remoting.Origin{Addr: ch.call.caller.Addr, Language: ch.call.language(), Version: code.Current}
	ch.link = ch.service.Cluster.NewLink(origin, ch.onEvent)
	ch.leave = sync.OnceFunc(ch.unregister)
}

func (ch *channel) registerSoon() { ch.service.Cluster.Go("register", ch.register) }

// leaveSoon calls leave in the background. ch may be nil.
func (ch *channel) leaveSoon() {
	if ch != nil {
		ch.service.Cluster.Go("unregister", func(context.Context) { ch.leave() })
	}
}

// detach ends a client's use of a stream, unless a newer one has replaced it.
func (s *session) detach(ch *channel) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.channel.CompareAndSwap(ch, nil) && ch.call.language() == code.Java {
		s.maxWait = streamTimeout
	}
}

func (ch *channel) serve() error {
	s := ch.service
	c := ch.call
	command := new(mqv2.TelemetryCommand)
	if err := s.read(c, command); err != nil {
		return err
	}
	client, err := s.openSession(c)
	if err != nil {
		return err
	}
	defer client.release()
	ch.connect()
	defer ch.leave()
	defer client.detach(ch)
	for retained := 0; err == nil; err = s.read(c, command) {
		if settings := command.GetSettings(); settings == nil {
			ch.onAnswer(command)
		} else if err := ch.configure(client, settings); err != nil {
			return err
		} else {
			retained = c.charged - retained
		}
		s.Requests.Release(c.owner, c.charged-retained) // Only the newest settings stay in memory.
		c.charged = retained
		command = new(mqv2.TelemetryCommand)
	}
	if errors.Is(err, io.EOF) {
		ch.goodbye.Store(true)
	}
	return err
}

// configure answers a client's settings and schedules its registration.
func (ch *channel) configure(client *session, settings *mqv2.Settings) error {
	ch.mu.Lock()
	p, err := newProfile(settings, ch.profile)
	if err != nil {
		ch.mu.Unlock()
		return err
	}
	first := ch.profile == nil
	ch.profile = p
	ch.chargeLocked(0)
	if first {
		ch.client = client
		ch.timer = time.AfterFunc(registerInterval, ch.registerSoon)
	}
	ch.mu.Unlock()
	if first {
		client.channel.Swap(ch).leaveSoon()
	}
	client.mu.Lock()
	if p.consumer == nil {
		client.setRoleLocked(role{mqv2.ClientType_PRODUCER, ""})
	} else {
		client.setRoleLocked(role{settings.GetClientType(), p.consumer.GroupName})
		for _, topic := range p.topics {
			client.subscribeLocked(subscription{p.consumer.GroupName, topic})
		}
	}
	client.mu.Unlock()
	defer ch.timer.Reset(0)
	return ch.sendSettings(p, true)
}

// sendSettings sends the server's settings if the client has asked, or if they have changed.
func (ch *channel) sendSettings(p *profile, asked bool) (err error) {
	s := ch.service
	ctx, cancel := context.WithTimeout(ch.call.ctx, backgroundTimeout)
	defer cancel()
	var group *body.SubscriptionGroupConfig
	if p.consumer != nil {
		if group, err = s.groupSettings(ctx, p.consumer.GroupName, p.topics, asked); err != nil {
			return err
		}
		if err := convert.CheckModel(p.consumer, group); err != nil {
			return err
		}
	}
	told := s.Config.ProxyMessaging
	told.MaxMessageSize = s.Limits().MaxMessageSize
	settings := convert.Settings(p.settings, group, &told)
	encoded, err := proto.Marshal(settings)
	if err != nil {
		return err
	}
	digest := md5.Sum(encoded)
	ch.mu.Lock()
	changed := digest != ch.answered
	ch.answered = digest
	ch.mu.Unlock()
	if changed && group != nil && !group.ConsumeMessageOrderly {
		s.warnIfFIFO(ctx, p)
	}
	if !asked && !changed {
		return nil
	}
	return ch.send(&mqv2.TelemetryCommand{
		Status: statusOK, Command: &mqv2.TelemetryCommand_Settings{Settings: settings},
	})
}

func (s *Service) warnIfFIFO(ctx context.Context, p *profile) {
	for _, name := range p.topics {
		if topic, err := s.Cluster.Topic(ctx, name, false); err == nil && topic.Type == "FIFO" {
			s.Log.Warn("a FIFO topic is consumed without order; run mqadmin updateSubGroup --keep -o true",
				zap.String("topic", name), zap.String("group", p.consumer.GroupName))
		}
	}
}

// settings returns the client's newest settings. ch may be nil, and then so is the result.
func (ch *channel) settings() *mqv2.Settings {
	if ch == nil {
		return nil
	}
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return ch.profile.settings // A channel joins its session with its first profile.
}

// hasTopic reports whether addTopic would add nothing.
func (ch *channel) hasTopic(topic string) bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return slices.Contains(ch.sentTo, topic) || len(ch.sentTo) >= maxTopics
}

// addTopic makes a producer receive the transaction checks of a topic.
func (ch *channel) addTopic(topic string) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if !slices.Contains(ch.sentTo, topic) && len(ch.sentTo) < maxTopics {
		ch.sentTo = append(ch.sentTo, topic)
		ch.timer.Reset(0)
	}
}

func (ch *channel) isSimpleLocked() bool {
	return ch.client != nil && ch.profile.settings.GetClientType() == mqv2.ClientType_SIMPLE_CONSUMER
}

// register sends the client's heartbeat to the brokers. The next round repairs a failure.
func (ch *channel) register(context.Context) {
	ch.mu.Lock()
	if ch.left {
		ch.mu.Unlock()
		return
	}
	ch.timer.Reset(registerInterval)
	p := ch.profile
	topics := slices.Concat(ch.profile.topics, ch.sentTo)
	data := body.HeartbeatData{ClientID: ch.call.caller.ClientID, WithoutSub: ch.streamless}
	if p.consumer != nil {
		data.ConsumerDataSet = []body.ConsumerData{*p.consumer}
	} else {
		for _, topic := range topics {
			data.ProducerDataSet = append(data.ProducerDataSet, body.ProducerData{GroupName: topic})
		}
	}
	req := upstream.Request{Caller: ch.service.currentCaller(ch.call), Code: code.HeartBeat,
		Body: fastjson.Marshal(&data)}
	if ch.isSimpleLocked() && !ch.client.called.Load() {
		req.Header = rocketmq.WithFields(nil, adminext.UncalledField, "true")
	} else if p.settings.GetClientType() == mqv2.ClientType_PUSH_CONSUMER {
		req.Header = rocketmq.WithFields(nil, adminext.ListensField, "true")
	}
	ch.link.SetHeartbeat(&req)
	ch.mu.Unlock()

	var err error
	if cluster := ch.service.Cluster; ch.streamless {
		err = ch.link.Register(cluster.Brokers(), backgroundTimeout)
	} else {
		err = ch.link.Register(cluster.BrokersOf(ch.call.ctx, topics...), backgroundTimeout)
		err = cmp.Or(err, ch.sendSettings(p, false))
	}
	if err != nil {
		ch.service.Log.Debug("cannot register a client with the brokers; this is tried again in 20 s",
			zap.String("clientId", data.ClientID), zap.Error(err))
	}
}

// unregister leaves the group before it closes the link, so that messages which a broker has
// already sent still arrive and can be given back.
func (ch *channel) unregister() {
	ch.mu.Lock()
	p := ch.profile
	ch.left = true
	ch.chargeLocked(0)
	if p != nil {
		ch.timer.Stop()
	}
	ch.mu.Unlock()
	ch.link.SetHeartbeat(nil)
	if caller := ch.service.currentCaller(ch.call); p != nil && p.consumer != nil {
		h := &departure{lost: !ch.goodbye.Load()}
		h.ClientID = caller.ClientID
		h.ConsumerGroup = p.consumer.GroupName
		_ = ch.link.Broadcast(nil, upstream.Request{
			Caller: caller, Code: code.UnregisterClient, Header: h,
		}, leaveTimeout)
	}
	ch.link.Close()
}

// departure tells a broker that a consumer has gone, and whether it has stopped in order.
type departure struct {
	header.UnregisterClientRequest
	lost bool
}

// AppendFields implements header.Appender.
func (d *departure) AppendFields(w *header.Writer) {
	d.UnregisterClientRequest.AppendFields(w)
	if d.lost {
		w.String(adminext.LostClientField, "true")
	}
}

// send writes a command. It closes the connection of a client that does not read.
func (ch *channel) send(command *mqv2.TelemetryCommand) error {
	ch.sending.Lock()
	defer ch.sending.Unlock()
	if ch.ended.Load() {
		return errNoStream
	}
	defer time.AfterFunc(slowReaderTimeout, func() { _ = ch.call.conn.Close() }).Stop()
	return ch.call.stream.SendMsg(command)
}
