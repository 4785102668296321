package namesrv

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting/body"
)

// view is what lookups read, without a lock. Only the holder of the server's mutex writes it.
type view struct {
	topics sync.Map // string → *Topic
	world  atomic.Pointer[world]
}

// world is everything but the topics that an answer depends on. It never changes.
type world struct {
	brokers map[string]*Broker
	order   map[string]string // order configuration by topic; nil while orderMessageEnable is off
	held    map[string]string // The topics that take no sends now.
	acting  bool              // supportActingMaster
	// clusterInfo is the encoded answer to GET_BROKER_CLUSTER_INFO, made by the first who asks.
	clusterInfo func() []byte
	named       []*world // By RouteTable.listeners. Only the main listener's world has them.
}

func newWorld(brokers map[string]*Broker, order, held map[string]string, acting bool) *world {
	return &world{brokers: brokers, order: order, held: held, acting: acting, clusterInfo: encodeClusterInfo(brokers)}
}

func encodeClusterInfo(brokers map[string]*Broker) func() []byte {
	return sync.OnceValue(func() []byte {
		info := clusterInfo(brokers)
		return fastjson.Marshal(&info)
	})
}

// publish shows what a change of the table has changed. The world comes first: a route leaves out queues whose broker it does
// not know.
func (v *view) publish(t *RouteTable, fx *Effects, order, held map[string]string, acting bool) {
	if fx.Brokers {
		w := newWorld(t.Brokers(), order, t.withIncomplete(held), acting)
		w.nameWorlds(t.listeners)
		v.world.Store(w)
	}
	for _, name := range fx.Topics {
		if topic := t.Topic(name); topic != nil {
			v.topics.Store(name, topic)
		} else {
			v.topics.Delete(name)
		}
	}
}

// answer is an encoded route, valid in the world that it was made from.
type answer struct {
	world *world
	text  []byte
}

// answers holds a topic's answer in standard and in legacy JSON.
type answers [2]atomic.Pointer[answer]

// answersAt returns the answers of a listener, given the number of named ones.
func (t *Topic) answersAt(listener, named int) *answers {
	if listener == 0 {
		return &t.answers
	}
	if t.namedAnswers.Load() == nil {
		t.namedAnswers.CompareAndSwap(nil, new(make([]answers, named)))
	}
	return &(*t.namedAnswers.Load())[listener-1]
}

// routeForm says how a client gets a route.
type routeForm struct {
	legacy bool   // It needs legacy JSON.
	zone   string // If it is not empty, the brokers of other zones are left out.
	// isBlindFallback is the verdict of routeext.Misses.
	isBlindFallback bool
}

// routeAt returns a listener's encoded route of a topic, nil if there is none. The text must not be modified.
func (v *view) routeAt(listener int, name string, f routeForm) []byte {
	found, ok := v.topics.Load(name)
	if !ok {
		return nil
	}
	topic, main := found.(*Topic), v.world.Load()
	w, cached := main.at(listener), topic.answersAt(listener, len(main.named))
	form := 0
	if f.legacy {
		form = 1
	}
	isCommon := f.zone == "" && !f.isBlindFallback
	if a := cached[form].Load(); a != nil && a.world == w && isCommon {
		return a.text
	}
	r := w.route(name, topic)
	if len(r.BrokerDatas) == 0 {
		return nil
	}
	if f.zone != "" {
		w.localize(&r, f.zone)
		keepZone(&r, f.zone)
	}
	if f.isBlindFallback {
		routeext.WithholdQueues(&r)
	}
	text := body.EncodeRoute(&r, f.legacy)
	if isCommon {
		cached[form].Store(&answer{w, text})
	}
	return text
}

// route puts a topic's route together. Java: RouteInfoManager.pickupTopicRouteData.
func (w *world) route(name string, topic *Topic) body.TopicRouteData {
	r := body.TopicRouteData{
		FilterServerTable: map[string][]string{}, OrderTopicConf: w.order[name], TopicQueueMappingByBroker: topic.Mappings,
		BrokerDatas: []body.BrokerData{}, QueueDatas: []body.QueueData{},
	}
	for _, q := range topic.Queues {
		b := w.brokers[q.BrokerName]
		if b == nil {
			continue // the topic is about to be published without this queue
		}
		if topic.derivesStandby(q.BrokerName) {
			continue
		}
		if b.ReadOnly {
			q.Perm &^= rocketmq.PermWrite
		}
		data := b.BrokerData
		if !strings.HasPrefix(name, rocketmq.MemberPrefix) {
			data.BrokerAddrs = b.routeAddrs
		}
		if w.acting && data.EnableActingMaster && q.Perm&rocketmq.PermWrite == 0 &&
			!strings.HasPrefix(name, rocketmq.MemberPrefix) {
			data.BrokerAddrs = actingMaster(data.BrokerAddrs)
		}
		r.QueueDatas = append(r.QueueDatas, q)
		r.BrokerDatas = append(r.BrokerDatas, data)
		if slices.Contains(topic.standbys, q.BrokerName) {
			appendStandby(&r, name, b, q)
		}
		maps.Copy(r.FilterServerTable, b.Filters)
	}
	if _, held := w.held[name]; held {
		r.OrderTopicConf = "" // Producers would use this list whatever the permissions are.
		for i := range r.QueueDatas {
			r.QueueDatas[i].Perm &^= rocketmq.PermWrite
		}
	}
	return r
}

// actingMaster gives the master's id to the broker with the lowest one, if there is no master.
func actingMaster(addrs map[int64]string) map[int64]string {
	if _, ok := addrs[masterID]; ok {
		return addrs
	}
	least := slices.Min(slices.Collect(maps.Keys(addrs)))
	addrs = maps.Clone(addrs)
	addrs[masterID] = addrs[least]
	delete(addrs, least)
	return addrs
}

// keepZone removes the brokers of other zones, unless their master is away: then their slaves serve every zone.
// Java: ZoneRouteRPCHook.
func keepZone(r *body.TopicRouteData, zone string) {
	removed := map[string]bool{}
	r.BrokerDatas = slices.DeleteFunc(r.BrokerDatas, func(b body.BrokerData) bool {
		if _, ok := b.BrokerAddrs[masterID]; !ok || strings.EqualFold(b.ZoneName, zone) {
			return false
		}
		removed[b.BrokerName] = true
		for _, addr := range b.BrokerAddrs {
			delete(r.FilterServerTable, addr)
		}
		return true
	})
	r.QueueDatas = slices.DeleteFunc(r.QueueDatas, func(q body.QueueData) bool { return removed[q.BrokerName] })
}
