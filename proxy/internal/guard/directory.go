package guard

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster/paging"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	reloadInterval = time.Second
	// minReloadPause bounds the load that refused requests can cause.
	minReloadPause = 100 * time.Millisecond
	loadTimeout    = 2 * time.Second
	// firstLoadTimeout outlasts a reload that waits for a broker that is down.
	firstLoadTimeout = loadTimeout + time.Second
	// maxOldUses bounds the users that one reload reports. The others wait for the next.
	maxOldUses = 100
)

var errNoUsers = code.New(code.ServiceNotAvailable, "the proxy cannot read the users from any broker")

// directory is an immutable copy of the brokers' users.
type directory struct {
	listings []listing
	byName   map[string]*auth.User
}

// listing holds one broker's replies to AUTH_LIST_USER and AUTH_LIST_ACL.
type listing [2]string

// Version identifies a copy of the users.
type Version struct{ users *directory }

// Version returns the identity of the current copy.
func (g *Guard) Version() Version { return Version{g.users.Load()} }

// Outdated waits for a reload, and reports whether the users differ from those that refused a
// request. A grant is thereby usable as soon as a broker has confirmed it.
func (g *Guard) Outdated(ctx context.Context, v Version) bool {
	if !g.copiesUsers() {
		return false
	}
	loaded := *g.nextLoad.Load()
	g.wanted.Send()
	select {
	case <-loaded:
	case <-ctx.Done():
	case <-time.After(loadTimeout):
	}
	return g.Version() != v
}

// AwaitUsers waits briefly for the first copy of the users. Clients that reconnect to a restarted
// proxy would otherwise be taken for strangers.
func (g *Guard) AwaitUsers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, firstLoadTimeout)
	defer cancel()
	for g.copiesUsers() && g.users.Load() == nil && ctx.Err() == nil {
		g.Outdated(ctx, Version{})
	}
}

// Trouble returns an error while clients are refused because the brokers' users are unknown.
// Like a client's request, it first waits for a reload, because a broker may just have started.
func (g *Guard) Trouble(ctx context.Context) error {
	if g.copiesUsers() && g.users.Load() == nil && g.Enabled() && !g.LogsOnly() && !g.Outdated(ctx, Version{}) {
		return errNoUsers
	}
	return nil
}

func (g *Guard) lookup(name string) (*auth.User, error) {
	if u := g.Files.User(name); u != nil || !g.copiesUsers() {
		return u, nil
	}
	if d := g.users.Load(); d != nil {
		return d.byName[name], nil
	}
	if !g.Enabled() || g.LogsOnly() {
		return nil, nil
	}
	return nil, errNoUsers
}

// brokersKnow reports whether the brokers accept the signature of a user that lookup has returned.
func (g *Guard) brokersKnow(u *auth.User) bool {
	if u.File() == "" {
		return true
	}
	d := g.users.Load()
	if d == nil {
		return false
	}
	listed := d.byName[u.Name]
	return listed != nil && listed.Credentials() == u.Credentials()
}

func (g *Guard) follow(ctx context.Context, cluster *upstream.Cluster) {
	for confirmed, warned := time.Now(), false; ctx.Err() == nil; {
		done := *g.nextLoad.Swap(new(make(chan struct{})))
		before := g.Version()
		switch err := g.reload(ctx, cluster); {
		case err == nil:
			confirmed = time.Now()
			warned = false
		case time.Since(confirmed) > auth.Lease:
			g.users.Store(nil)
		case !warned && time.Since(confirmed) > loadTimeout:
			warned = true
			g.log.Warn("cannot read the users from any broker; clients are refused if this lasts",
				zap.Duration("limit", auth.Lease), zap.Error(err))
		}
		close(done)
		if g.Version() != before {
			g.Watches.Recheck(g.Checker)
		}
		time.Sleep(minReloadPause)
		select {
		case <-ctx.Done():
		case <-g.wanted:
		case <-time.After(reloadInterval - minReloadPause):
		}
	}
}

// reload asks every group, because a new one has no users yet. The first that knows a user counts.
func (g *Guard) reload(ctx context.Context, cluster *upstream.Cluster) error {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	brokers := cluster.Brokers()
	listings := make([]listing, len(brokers))
	failures := make([]error, len(brokers))
	oldUses := rocketmq.WithFields(nil, adminext.OldUsesField, strings.Join(g.TakeOldUses(maxOldUses), "\n"))
	var requests sync.WaitGroup
	for i, broker := range brokers {
		requests.Go(func() { listings[i], failures[i] = fetch(ctx, cluster, broker, oldUses) })
	}
	requests.Wait()
	if !slices.Contains(failures, nil) {
		return cmp.Or(errors.Join(failures...), errors.New("no broker is known to the proxy to ask for the ACL users"))
	}
	listings = slices.Compact(listings)
	if old := g.users.Load(); old != nil && slices.Equal(old.listings, listings) {
		return nil
	}
	d := &directory{listings, map[string]*auth.User{}}
	for _, l := range slices.Backward(listings) {
		if err := d.add(l); err != nil {
			return err
		}
	}
	g.users.Store(d)
	return nil
}

func fetch(
	ctx context.Context, cluster *upstream.Cluster, broker string, oldUses header.Appender,
) (l listing, _ error) {
	headers := []header.Appender{oldUses, nil}
	for i, rc := range []code.Request{code.AuthListUser, code.AuthListACL} {
		list, err := paging.ReadList(headers[i], 0, func(h header.Appender) (*remoting.Reply, error) {
			return cluster.Shared.Do(ctx, broker, upstream.Request{Code: rc, Header: h})
		})
		if err != nil {
			return listing{}, err
		}
		l[i] = string(list)
	}
	return l, nil
}

func (d *directory) add(l listing) (err error) {
	var users []adminext.ListedUser
	var acls []body.AclInfo
	for i, target := range []any{&users, &acls} {
		if l[i] != "" && fastjson.UnmarshalTrusted([]byte(l[i]), target) != nil {
			return errors.New("a broker's list of users or rules is malformed")
		}
	}
	rules := map[string][]*auth.Rule{}
	for _, acl := range acls {
		rules[acl.Subject], err = auth.ParseRules(acl.Policies)
		if err != nil {
			return err
		}
	}
	// A broker withholds all passwords or none, and earlier releases mask them. A single one is
	// missing if the broker cannot decrypt it.
	hasPassword := func(u adminext.ListedUser) bool { return u.Password != "" && u.Password != conf.Mask }
	if len(users) > 0 && !slices.ContainsFunc(users, hasPassword) {
		return errors.New("innerClientAuthenticationCredentials must be those of a super user")
	}
	for _, info := range users {
		u := auth.User{Name: info.Username, Policy: new(auth.Policy).With(rules[auth.SubjectPrefix+info.Username])}
		u.Old = auth.NewSecret(info.OldPassword)
		d.byName[u.Name], err = u.Updated(info.UserInfo)
		if err != nil {
			return err
		}
	}
	return nil
}
