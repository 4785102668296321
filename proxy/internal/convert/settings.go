package convert

import (
	"cmp"
	"net"
	"net/netip"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/remoting/body"
)

// Settings returns the answer to a client's settings. group is ignored for a producer.
func Settings(asked *mqv2.Settings, group *body.SubscriptionGroupConfig, cfg *conf.ProxyMessaging) *mqv2.Settings {
	s := proto.CloneOf(asked)
	s.Metric = clientMetrics(asked, cfg)
	if p := s.GetPublishing(); p != nil {
		p.MaxBodySize = cfg.MaxMessageSize
		p.ValidateMessageType = cfg.CheckMessageType
		s.BackoffPolicy = exponential(3, &body.ExponentialRetryPolicy{Initial: 10, Max: 1000, Multiplier: 2})
	}
	if sub := s.GetSubscription(); sub != nil {
		sub.Fifo = new(group.ConsumeMessageOrderly)
		sub.ReceiveBatchSize = new(cfg.PollBatchSize)
		sub.LongPollingTimeout = duration(int64(cfg.MaxPollMs))
		sub.LiteSubscriptionQuota = new(liteQuota(group))
		sub.MaxLiteTopicSize = new(cfg.MaxLiteTopicSize)
		s.BackoffPolicy = retryPolicy(group)
	}
	return s
}

// MaxAttempts returns the number of deliveries after which a message is a dead letter.
func MaxAttempts(group *body.SubscriptionGroupConfig) int32 {
	return rocketmq.MaxAttempts(group.RetryMaxTimes)
}

func retryPolicy(group *body.SubscriptionGroupConfig) *mqv2.RetryPolicy {
	policy := group.GroupRetryPolicy
	if policy.Type == body.RetryExponential {
		var defaults body.ExponentialRetryPolicy
		defaults.SetDefaults()
		return exponential(MaxAttempts(group), cmp.Or(policy.ExponentialRetryPolicy, &defaults))
	}
	delays := policy.CustomizedRetryPolicy
	if delays == nil || len(delays.Next) == 0 {
		delays = new(body.CustomizedRetryPolicy)
		delays.SetDefaults()
	}
	backoff := &mqv2.CustomizedBackoff{}
	for _, ms := range delays.Next {
		backoff.Next = append(backoff.Next, duration(ms))
	}
	return &mqv2.RetryPolicy{
		MaxAttempts: MaxAttempts(group), Strategy: &mqv2.RetryPolicy_CustomizedBackoff{CustomizedBackoff: backoff},
	}
}

func exponential(attempts int32, p *body.ExponentialRetryPolicy) *mqv2.RetryPolicy {
	return &mqv2.RetryPolicy{MaxAttempts: attempts, Strategy: &mqv2.RetryPolicy_ExponentialBackoff{
		ExponentialBackoff: &mqv2.ExponentialBackoff{
			Initial: duration(p.Initial), Max: duration(p.Max), Multiplier: float32(p.Multiplier),
		},
	}}
}

func clientMetrics(asked *mqv2.Settings, cfg *conf.ProxyMessaging) *mqv2.Metric {
	switch cfg.MetricCollectorMode {
	case "proxy":
		return &mqv2.Metric{On: true, Endpoints: asked.AccessPoint}
	case "on":
		if endpoints := Endpoints(cfg.MetricCollectorAddress); endpoints != nil {
			return &mqv2.Metric{On: true, Endpoints: endpoints}
		}
	}
	return &mqv2.Metric{}
}

// Endpoints translates host:port, and returns nil for any other text.
func Endpoints(addr string) *mqv2.Endpoints {
	host, portText, _ := net.SplitHostPort(addr)
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return nil
	}
	scheme := mqv2.AddressScheme_DOMAIN_NAME
	if ip, err := netip.ParseAddr(host); ip.Is4() {
		scheme = mqv2.AddressScheme_IPv4
	} else if err == nil {
		scheme = mqv2.AddressScheme_IPv6
	}
	return &mqv2.Endpoints{Scheme: scheme, Addresses: []*mqv2.Address{{Host: host, Port: int32(port)}}}
}

func duration(ms int64) *durationpb.Duration {
	return durationpb.New(time.Duration(ms) * time.Millisecond)
}
