package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/app/admin/serverconf"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// This file has what castor config says of proxies and topics.

// followTimeout bounds the wait for the proxies to take a limit over.
const followTimeout, followPollInterval = 2 * adminext.ProxyInterval, 200 * time.Millisecond

// maxTopicWarnings bounds the warnings about topics after a change of the brokers.
const maxTopicWarnings = 20

// announcedSettings are those that only proxies have, and that they tell the brokers.
var announcedSettings = map[string]func(adminext.Proxy) (value, unit string){
	"maxDelayTimeMills": func(p adminext.Proxy) (string, string) { return asText(p.MaxDelayMs), "ms" },
	"grpcTraceTopic":    func(p adminext.Proxy) (string, string) { return p.TraceTopic, "" },
}

func isProxySetting(name string) bool {
	return slices.ContainsFunc(conf.Keys(&conf.Proxy{}), func(k conf.Key) bool { return k.Name == name })
}

func (t *tool) proxies(ctx context.Context, set *serverconf.Brokers) ([]adminext.Proxy, error) {
	var addrs []string
	for _, r := range set.Running {
		addrs = append(addrs, r.Addr)
	}
	return t.client.RunningProxies(ctx, addrs)
}

// proxyValues returns the values of one of the announcedSettings.
func (t *tool) proxyValues(
	ctx context.Context, set *serverconf.Brokers, name string,
) (values []settingValue, _ error) {
	proxies, err := t.proxies(ctx, set)
	if len(proxies) == 0 {
		return nil, errors.Join(fmt.Errorf("%s is a setting of proxies, and the brokers list none", name), err)
	}
	for _, p := range proxies {
		value, unit := announcedSettings[name](p)
		if p.MaxMessageSize == 0 {
			t.noteGap(fmt.Errorf("the proxy %q does not tell its settings", p.Name()))
		} else {
			values = append(values, settingValue{name, value, unit, []string{}, p.Name(), nil})
		}
	}
	return values, nil
}

// warnOfProxies says where a value of the brokers does not reach the clients of proxies. It waits
// until a deadline for those that are about to follow.
func (t *tool) warnOfProxies(
	ctx context.Context, set *serverconf.Brokers, name string, value int64, deadline time.Time,
) {
	if !slices.Contains(planner.FollowedSettings, name) {
		return
	}
	for {
		proxies, err := t.proxies(ctx, set)
		if err != nil {
			t.Remarkf("warning: proxies may have a lower limit than %s, and cannot be listed: %v", name, err)
		}
		overrides, pending := planner.ProxyOverrides(proxies, name, value)
		if pending && time.Now().Before(deadline) && clock.Pause(ctx, followPollInterval) {
			continue
		}
		for _, s := range overrides {
			t.Remarkf("warning: %v", s)
		}
		return
	}
}

// warnOfEffects says what a change does not reach, and which settings of topics it overrides.
func (c *configChange) warnOfEffects(ctx context.Context, t *tool) {
	deadline := time.Now().Add(followTimeout)
	for _, name := range sortedKeys(c.values) {
		switch {
		case slices.Contains(planner.FollowedSettings, name):
			t.warnOfProxies(ctx, c.Brokers, name, adminext.StatusTable(c.values).Int(name).V, deadline)
		case name == "traceOn" || name == "traceTopicEnable":
			t.Remarkf("warning: %s does not trace gRPC clients; grpcTraceTopic in each proxy's file does", name)
		case isProxySetting(name):
			t.Remarkf("warning: proxies have their own %s, which changes only in their files", name)
		}
	}
	if c.values["fileReservedTime"] == "" && c.values["minLiteTTl"] == "" {
		return
	}
	lines := map[string]bool{}
	for _, r := range c.Running {
		if r.Master && slices.Contains(c.reached, r.Addr) {
			c.findOverriddenTopics(ctx, t, r, lines)
		}
	}
	for i, line := range sortedKeys(lines) {
		if i == maxTopicWarnings {
			t.Remarkf("warning: and %d more, which castor topic list -json has", len(lines)-i)
			break
		}
		t.Remarkf("warning: %s", line)
	}
}

func (c *configChange) findOverriddenTopics(
	ctx context.Context, t *tool, r serverconf.Broker, lines map[string]bool,
) {
	all, err := t.client.UserTopics(ctx, r.Addr, true)
	if err != nil {
		t.Remarkf("warning: the topics of %s cannot be checked: %v", r.Group, err)
		return
	}
	now := maps.Clone(r.State.Config)
	maps.Copy(now, c.values)
	for name, topic := range all.TopicConfigTable {
		before := planner.TopicOverrides(topic, r.State.Config)
		for _, s := range planner.Added(before, planner.TopicOverrides(topic, now)) {
			lines[fmt.Sprintf("topic %q: %v", name, s)] = true
		}
	}
}
