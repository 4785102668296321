package adminclient

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/cluster/discovery"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// BrokerState is the status and the configuration of a broker.
type BrokerState struct {
	adminext.BrokerStatus
	Config adminext.StatusTable
}

// IsPartOfHost reports whether castor server runs the broker, and so derives its file.
func (s BrokerState) IsPartOfHost() bool {
	return strings.HasSuffix(s.Config["brokerConfigPath"], "/parts/broker.conf")
}

// ReadBroker asks a broker for its status and then for its configuration.
func (c *Client) ReadBroker(ctx context.Context, addr string) (s BrokerState, err error) {
	s.BrokerStatus, err = c.BrokerStatus(ctx, addr)
	if err == nil {
		s.Config, err = c.BrokerConfig(ctx, addr)
	}
	return s, err
}

// isApache reports whether a broker is Apache's. It fails only if the broker does not answer.
func (c *Client) isApache(ctx context.Context, addr string) (bool, error) {
	err := c.Do(ctx, addr, request{Code: code.GetReconciliation})
	if Code(err) == 0 {
		return false, err
	}
	return Code(err) == code.RequestCodeNotSupported, nil
}

// SkimBroker is ReadBroker without the status of Apache's broker, which reads its whole timer wheel for that.
func (c *Client) SkimBroker(ctx context.Context, addr string) (s BrokerState, err error) {
	isApache, err := c.isApache(ctx, addr)
	if isApache {
		s.Config, err = c.BrokerConfig(ctx, addr)
	} else if err == nil {
		s, err = c.ReadBroker(ctx, addr)
	}
	return s, err
}

// ControllerList returns the addresses of the broker's controllers, or "" outside controller mode. A
// Castor broker reports the members that it has learned, which outlive controllerAddr.
func (s *BrokerState) ControllerList() string {
	if s.Controllers == "" && s.Config["enableControllerMode"] == "true" {
		return s.Config["controllerAddr"]
	}
	return s.Controllers
}

// NameServerList returns the addresses of the broker's name servers, whether it has discovered them or not.
func (s *BrokerState) NameServerList() string {
	return cmp.Or(s.Table[discovery.StatusKey], s.Config["namesrvAddr"])
}

// BrokerConfig returns the configuration of a broker.
func (c *Client) BrokerConfig(ctx context.Context, addr string) (map[string]string, error) {
	return cluster.Properties(c.Call(ctx, addr, request{Code: code.GetBrokerConfig}))
}

// UpdateBrokerConfig sets a configuration key and returns the broker's remark, if any.
func (c *Client) UpdateBrokerConfig(ctx context.Context, addr, key, value string) (string, error) {
	return c.UpdateBrokerSettings(ctx, addr, map[string]string{key: value})
}

// UpdateBrokerSettings is UpdateBrokerConfig for several keys, of which Castor takes all or none.
func (c *Client) UpdateBrokerSettings(ctx context.Context, addr string, values map[string]string) (string, error) {
	req := request{Code: code.UpdateBrokerConfig}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		req.Body = conf.AppendProperty(req.Body, key, values[key])
	}
	return decodeRemark(c.Call(ctx, addr, req))
}

// HAStatus returns the state of a broker's replication connections.
func (c *Client) HAStatus(ctx context.Context, addr string) (*body.HARuntimeInfo, error) {
	return cluster.Body[body.HARuntimeInfo](c.Call(ctx, addr, request{Code: code.GetBrokerHAStatus}))
}

// Epochs returns the master epochs in a broker's log.
func (c *Client) Epochs(ctx context.Context, addr string) (*body.EpochEntryCache, error) {
	return cluster.Body[body.EpochEntryCache](c.Call(ctx, addr, request{Code: code.GetBrokerEpochCache}))
}

// BrokerConsumeStats returns the offsets of all consumer groups on a broker.
func (c *Client) BrokerConsumeStats(
	ctx context.Context, addr string, orderedOnly bool, timeout time.Duration,
) (*body.ConsumeStatsList, error) {
	h := &header.GetConsumeStatsInBroker{IsOrder: orderedOnly}
	req := request{Code: code.GetBrokerConsumeStats, Header: h, Timeout: timeout}
	return cluster.Body[body.ConsumeStatsList](c.Call(ctx, addr, req))
}

// Traffic is a message count summed over brokers.
type Traffic struct {
	PerSecond float64 // Averaged over the last minute.
	LastDay   int64
}

// Produced returns the traffic into a topic.
func (c *Client) Produced(ctx context.Context, brokers []Broker, topic string) (Traffic, error) {
	return c.traffic(ctx, brokers, "TOPIC_PUT_NUMS", topic)
}

// Consumed returns the traffic from a topic to a consumer group.
func (c *Client) Consumed(ctx context.Context, brokers []Broker, topic, group string) (Traffic, error) {
	return c.traffic(ctx, brokers, "GROUP_GET_NUMS", topic+"@"+group)
}

func (c *Client) traffic(ctx context.Context, brokers []Broker, name, key string) (sum Traffic, _ error) {
	h := &header.ViewBrokerStatsDataRequest{StatsName: name, StatsKey: key}
	req := request{Code: code.ViewBrokerStatsData, Header: h}
	for _, b := range brokers {
		s, err := cluster.Body[body.BrokerStatsData](c.Call(ctx, b.Addr, req))
		if Code(err) == code.SystemError {
			continue // The broker has counted no message under this key.
		}
		if err != nil {
			return Traffic{}, err
		}
		sum.PerSecond += s.StatsMinute.Tps
		// A broker that started recently has filled only the shorter windows.
		sum.LastDay += cmp.Or(s.StatsDay.Sum, s.StatsHour.Sum, s.StatsMinute.Sum)
	}
	return sum, nil
}

// SwitchTimerEngine selects a broker's timer engine: "F" for files or "R" for RocksDB.
func (c *Client) SwitchTimerEngine(ctx context.Context, addr, engine string) error {
	h := &header.SwitchTimerEngineRequest{EngineType: engine}
	return c.Do(ctx, addr, request{Code: code.SwitchTimerEngine, Header: h})
}

const containerTimeout = 20 * time.Second

// AddBroker makes a container start the broker of a file on its host.
func (c *Client) AddBroker(ctx context.Context, addr, file string) error {
	h := &header.AddBrokerRequest{ConfigPath: file}
	return c.Do(ctx, addr, request{Code: code.AddBroker, Header: h, Timeout: containerTimeout})
}

// RemoveBroker makes a container stop a broker. The store is kept.
func (c *Client) RemoveBroker(ctx context.Context, addr string, b Broker) error {
	h := &header.RemoveBrokerRequest{BrokerClusterName: b.Cluster, BrokerName: b.Name, BrokerID: b.ID}
	return c.Do(ctx, addr, request{Code: code.RemoveBroker, Header: h, Timeout: containerTimeout})
}

// GiveUpColdObject removes an unreadable object from a group's cold storage. The master first tries
// to read all of it.
func (c *Client) GiveUpColdObject(ctx context.Context, master, key string) error {
	return c.Do(ctx, master, request{Code: code.GiveUpColdObject, Body: []byte(key), Timeout: 3 * time.Minute})
}

// TakeOverColdObjects makes a restored group the owner of the objects that it has inherited.
func (c *Client) TakeOverColdObjects(ctx context.Context, master string) error {
	return c.Do(ctx, master, request{Code: code.TakeOverColdObjects})
}

// Setting returns the value that is in force for a key of the configuration, or 0. A broker that
// adjusts a configured value states the result in its status.
func (s BrokerState) Setting(key string) int64 { return s.Table.Int(key).Or(s.Config.Int(key).V) }

// IsDrained reports whether an address is on the host that the broker knows as drained.
func (s BrokerState) IsDrained(addr string) bool {
	host := s.Config["drainedHost"]
	return host != "" && HostOf(host) == HostOf(addr)
}

// HostOf returns the host of an address, or the text itself if it has no port, in the form for comparisons.
func HostOf(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		addr = host
	}
	return strings.ToLower(strings.Trim(addr, "[]"))
}

// A server's Version is "Castor " or "Apache RocketMQ " and a number, or one of these. It is empty
// if the server does not answer.
const (
	VersionOlder   = "an older Castor"
	VersionUnknown = "Apache RocketMQ or an older Castor"
)

// Version names the software of the broker, or returns "" if it has not answered.
func (s *BrokerState) Version() string {
	switch {
	case len(s.Table) == 0:
		return ""
	case s.CastorVersion != "":
		return ServerVersion(s.CastorVersion)
	case s.IsCastor:
		return VersionOlder
	case s.ApacheVersion != "":
		return "Apache RocketMQ " + s.ApacheVersion
	}
	return VersionUnknown
}

// ServerVersion describes a server that has answered with a Castor version, or without one.
func ServerVersion(castor string) string {
	if castor == "" {
		return VersionUnknown
	}
	return "Castor " + castor
}

// RefusesForSpace reports whether the broker refuses sends until its disk has room again.
func (b BrokerState) RefusesForSpace() bool { return rocketmq.SaysDiskFull(b.SendRefusal) }
