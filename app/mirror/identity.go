package mirror

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

const (
	// identityGroup holds the cluster's id on every broker group. Its prefix keeps it out of
	// metadata exports. The mirror also reads and connects under this name.
	identityGroup = adminext.MirrorGroup
	// builtinTopic exists on every broker. The mirror sends nothing to it.
	builtinTopic = rocketmq.SelfTestTopic

	idLength              = 12
	identityCheckInterval = 10 * time.Second
)

// identity is the document of identityGroup. Names and addresses cannot identify a cluster: the
// former are often the defaults, and the latter change.
type identity struct {
	Cluster string `json:"cluster"`
}

// identify reads the cluster's id. With create, it gives one to a cluster that has none.
func (c *cluster) identify(ctx context.Context, create bool) error {
	groups, err := c.lookupGroups(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", c.side, err)
	}
	c.view.Store(&groups)
	switch err := c.readID(ctx); {
	case err != nil:
		return err
	case c.id == "" && !create:
		return fmt.Errorf("no mirror has run on the %s cluster", c.side)
	case !create:
		return nil
	case c.id == "":
		if err := c.createID(ctx); err != nil {
			return err
		}
	}
	return c.refresh(ctx)
}

// readID succeeds without an id only if at least one master exists and all masters have answered.
func (c *cluster) readID(ctx context.Context) error {
	var failure error
	masters := 0
	for _, name := range c.names("") {
		var stored identity
		err := c.onMaster(name, func(addr string) (err error) {
			stored, err = c.loadIdentity(ctx, addr)
			return err
		})
		if !errors.Is(err, errNoMaster) {
			masters++
			failure = cmp.Or(failure, err)
		}
		c.id = cmp.Or(c.id, stored.Cluster)
		if stored.Cluster != "" && stored.Cluster != c.id {
			return fmt.Errorf("%s %s: %w", c.side, name, c.foreignID(stored))
		}
	}
	if masters == 0 {
		return fmt.Errorf("%s: %w", c.side, errNoMaster)
	}
	if c.id != "" {
		return nil
	}
	return failure
}

// createID holds a lock on the first master, so that mirrors that start together agree.
func (c *cluster) createID(ctx context.Context) error {
	lock := queueLock{group: identityGroup, client: rand.Text()}
	for _, name := range c.names("") {
		if (*c.view.Load())[name].err == nil {
			lock.queue = c.queue(builtinTopic, name, 0)
			break
		}
	}
	for {
		granted, err := lock.acquire(ctx)
		if err != nil {
			return err
		}
		if granted {
			break
		}
		clock.Pause(ctx, minPollInterval)
	}
	err := c.readID(ctx)
	if err == nil && c.id == "" {
		fresh := identity{newToken()}
		err = c.onMaster(lock.queue.broker, func(addr string) error { return c.saveIdentity(ctx, addr, fresh) })
		if err == nil {
			c.id = fresh.Cluster
		}
	}
	return cmp.Or(err, lock.release(context.WithoutCancel(ctx)))
}

// refresh looks up the masters, and stores the id on those that lack it. Calls must not overlap.
func (c *cluster) refresh(ctx context.Context) error {
	groups, err := c.lookupGroups(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", c.side, err)
	}
	checked := map[string]time.Time{}
	for name, g := range groups {
		at := c.checked[g.addr]
		if g.err == nil && time.Since(at) > identityCheckInterval {
			at = time.Now()
			g.err = c.stamp(ctx, g.addr)
		}
		groups[name] = g
		if g.err == nil {
			checked[g.addr] = at
		}
	}
	if ctx.Err() == nil { // The final checkpoints need the last good view.
		c.checked = checked
		c.view.Store(&groups)
	}
	return ctx.Err()
}

func (c *cluster) stamp(ctx context.Context, addr string) error {
	stored, err := c.loadIdentity(ctx, addr)
	if err != nil || stored.Cluster == c.id {
		return err
	}
	if stored.Cluster != "" {
		return c.foreignID(stored)
	}
	return c.saveIdentity(ctx, addr, identity{c.id})
}

func (c *cluster) loadIdentity(ctx context.Context, addr string) (identity, error) {
	d, err := c.readDocument(ctx, addr, identityGroup)
	stored := identity{d.token}
	if err == nil {
		err = d.decode(identityGroup, &stored)
	}
	return stored, err
}

// saveIdentity stores the id as a token on a broker that cannot store text.
func (c *cluster) saveIdentity(ctx context.Context, addr string, id identity) error {
	text, err := json.Marshal(id)
	if err == nil {
		err = c.createDocument(ctx, addr, identityGroup, builtinTopic, string(text))
	}
	if errors.Is(err, errDocumentDropped) {
		return c.writeDocument(ctx, addr, identityGroup, builtinTopic, document{token: id.Cluster})
	}
	return err
}

func (c *cluster) foreignID(stored identity) error {
	return fmt.Errorf("the broker has the cluster id %q, not %q; "+
		"delete consumer group %s on brokers from another cluster", stored.Cluster, c.id, identityGroup)
}
