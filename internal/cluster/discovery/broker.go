package discovery

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
)

// StatusKey has the name servers in a broker's status, if it has discovered others than its namesrvAddr says.
const StatusKey = "discoveredNameServers"

// Broker discovers the name servers and the controllers of a broker. Refresh and Run have one caller
// at a time.
type Broker struct {
	// Configured returns the keys as the operator has set them.
	Configured func() *conf.Broker
	Resolver   Resolver
	Log        *zap.Logger

	lists   atomic.Pointer[lists]
	derived atomic.Pointer[derived]
}

// lists holds a List for each source. It is not modified after it is published.
type lists map[string]*List

// derived is a result of Config, with the values from which it was computed.
type derived struct {
	configured *conf.Broker
	lists      *lists
	config     conf.Broker
}

// Config returns the keys with the discovered addresses in namesrvAddr and controllerAddr. A name
// that has never been resolved stays as it is. The result must not be saved. Config does not block.
func (b *Broker) Config() *conf.Broker {
	c := b.Configured()
	known := b.lists.Load()
	if known == nil {
		return c
	}
	if d := b.derived.Load(); d != nil && d.configured == c && d.lists == known {
		return &d.config
	}
	d := &derived{configured: c, lists: known, config: *c}
	if url := addressServer(c); url != "" {
		d.config.NamesrvAddr = strings.Join(known.addrs(url), ";")
	} else if c.FetchNameSrvAddrByDnsLookup {
		d.config.NamesrvAddr = known.expand(c.NamesrvAddr)
	}
	if c.FetchControllerAddrByDnsLookup {
		d.config.ControllerAddr = known.expand(c.ControllerAddr)
	}
	b.derived.Store(d)
	return &d.config
}

// Refresh looks up every source that the keys name, and returns the time until it is due again.
func (b *Broker) Refresh(ctx context.Context) time.Duration {
	c := b.Configured()
	pause := cmp.Or(time.Duration(c.FetchNamesrvAddrInterval)*time.Millisecond, Interval)
	if !discovers(c) {
		return pause
	}
	old := b.lists.Load()
	next := lists{}
	refresh := func(source string, lookup func(context.Context, string) ([]string, error)) {
		l := &List{Source: source, Lookup: lookup, Log: b.Log}
		if old != nil {
			l = cmp.Or((*old)[source], l)
		}
		l.Refresh(ctx)
		next[source] = l
		pause = l.Pause(pause)
	}
	if url := addressServer(c); url != "" {
		refresh(url, Fetch)
	}
	var names []string
	if c.FetchNameSrvAddrByDnsLookup {
		names = split(c.NamesrvAddr)
	}
	if c.FetchControllerAddrByDnsLookup {
		names = append(names, split(c.ControllerAddr)...)
	}
	for _, name := range names {
		refresh(name, b.resolve)
	}
	b.lists.Store(&next)
	return pause
}

// Run repeats Refresh until ctx ends.
func (b *Broker) Run(ctx context.Context) error {
	for discovers(b.Configured()) && clock.Pause(ctx, b.Refresh(ctx)) {
	}
	<-ctx.Done()
	return nil
}

func (b *Broker) resolve(ctx context.Context, addr string) ([]string, error) {
	return Resolve(ctx, b.Resolver, addr)
}

func (ls lists) addrs(source string) []string {
	if l := ls[source]; l != nil {
		return l.Addrs()
	}
	return nil
}

// expand replaces each name of a list by its addresses.
func (ls lists) expand(list string) string {
	var all []string
	for _, name := range split(list) {
		addrs := ls.addrs(name)
		if addrs == nil {
			addrs = []string{name}
		}
		all = append(all, addrs...)
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), ";")
}

func discovers(c *conf.Broker) bool {
	return c.FetchNamesrvAddrByAddressServer || c.FetchNameSrvAddrByDnsLookup || c.FetchControllerAddrByDnsLookup
}

// addressServer returns the URL to ask, or "". As in Java, namesrvAddr takes precedence.
func addressServer(c *conf.Broker) string {
	if !c.FetchNamesrvAddrByAddressServer || c.NamesrvAddr != "" {
		return ""
	}
	return URL(c.RmqAddressServerDomain, c.RmqAddressServerSubGroup)
}

func split(list string) []string {
	addrs, _ := conf.Addrs(list) // The list was validated when it was set.
	return addrs
}
