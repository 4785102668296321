package console

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	maxSuggestions = 20
	// namesKeptFor spares the servers a list of all names at every keystroke or page.
	namesKeptFor = 10 * time.Second
	// clusterNameTimeout bounds the delay that the cluster's name adds to a page.
	clusterNameTimeout = time.Second
)

// nameCache keeps a sorted list of names for a while. After a failure it keeps the older list.
type nameCache struct {
	mu    sync.Mutex
	names []string
	at    time.Time
}

func (c *nameCache) get(now time.Time, load func() ([]string, error)) ([]string, error) {
	c.mu.Lock()
	names := c.names
	fresh := len(names) > 0 && now.Sub(c.at) < namesKeptFor
	if !fresh {
		c.at = now // Other requests use the older list meanwhile.
	}
	c.mu.Unlock()
	if fresh {
		return names, nil
	}
	loaded, err := load()
	if err != nil {
		return names, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.names = loaded
	return loaded, nil
}

// forget makes the next get load the names.
func (c *nameCache) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at = time.Time{}
}

// clusterName names the console's own cluster, or else all. Pages report their own failures.
func (r *request) clusterName() string {
	names, _ := r.server.clusters.get(r.server.clock.Now(), func() ([]string, error) {
		ctx, cancel := context.WithTimeout(r.ctx, clusterNameTimeout)
		defer cancel()
		brokers, err := r.admin.Brokers(ctx, r.admin.Cluster)
		return adminclient.Clusters(brokers), err
	})
	return strings.Join(names, ", ")
}

// visibleTopics returns the sorted topics that the user may see. Name servers list all topics to
// everyone, so the brokers are asked. One of another release cannot tell, and then all are shown.
func (r *request) visibleTopics() ([]string, error) {
	if r.User == "" {
		return r.admin.Topics(r.ctx)
	}
	brokers, err := r.mastersWithNeighbors()
	return r.topicsOn(brokers), errors.Join(err, r.ctx.Err())
}

// topicsOn is visibleTopics for some brokers.
func (r *request) topicsOn(brokers []adminclient.Broker) []string {
	var names []string
	for _, part := range gather(r, brokers, func(b adminclient.Broker) ([]string, error) {
		own, err := r.admin.OwnTopics(r.ctx, b.Addr)
		if adminclient.Code(err) == code.RequestCodeNotSupported {
			return r.admin.Topics(r.ctx)
		}
		return own, err
	}) {
		names = append(names, part...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (r *request) topicNames() ([]string, error) {
	return r.session.topics.get(r.server.clock.Now(), r.visibleTopics)
}

func (r *request) groupNames() ([]string, error) {
	return r.session.groups.get(r.server.clock.Now(), func() ([]string, error) {
		brokers, err := r.mastersWithNeighbors()
		groups := map[string]body.SubscriptionGroupConfig{}
		for _, all := range askEach(r, brokers, r.admin.UserGroups) {
			maps.Copy(groups, all.SubscriptionGroupTable)
		}
		return slices.Sorted(maps.Keys(groups)), errors.Join(err, r.ctx.Err())
	})
}

// suggest returns the names that begin with the text, then those that contain it, and last the
// system topics. It ignores case.
func suggest(names []string, text string) []string {
	var ranks [3][]string
	text = strings.ToLower(text)
	for _, name := range names {
		at := strings.Index(strings.ToLower(name), text)
		rank := min(at, 1)
		if rank >= 0 && adminclient.IsSystemTopic(name, nil) {
			rank = 2
		}
		if rank >= 0 && len(ranks[rank]) < maxSuggestions {
			ranks[rank] = append(ranks[rank], name)
		}
	}
	best := append([]string{}, slices.Concat(ranks[:]...)...)
	return best[:min(len(best), maxSuggestions)]
}

// suggestNames answers the script with a JSON array.
func suggestNames(r *request) error {
	load := map[string]func() ([]string, error){"topic": r.topicNames, "group": r.groupNames}[r.text("kind")]
	if load == nil {
		return r.errorf("The kind must be topic or group.")
	}
	names, err := load()
	if err != nil {
		return err
	}
	r.w.Header().Set("Content-Type", "application/json")
	r.responded = true
	return json.NewEncoder(r.w).Encode(suggest(names, r.text("q")))
}
