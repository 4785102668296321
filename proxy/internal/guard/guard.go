// Package guard holds the access control that both ports of a proxy share.
//
// The proxy copies the users from the brokers and makes every decision itself, so it also protects
// brokers that check nothing.
package guard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/proxy/internal/upstream"
)

// Guard decides the requests of a proxy's clients.
type Guard struct {
	*auth.Checker
	Watches     auth.Watches
	ClusterName string
	// Password returns the present password of the user as which the proxy signs, or "" if the configured one
	// holds. It may be nil, and must be set before Run.
	Password func(user string) string

	own      *auth.Followed
	lent     auth.Credentials // They sign for all clients, by enableAclRpcHookForClusterMode.
	log      *zap.Logger
	users    atomic.Pointer[directory]
	wanted   lifecycle.Signal              // Holds a token if a refused request waits for a reload.
	nextLoad atomic.Pointer[chan struct{}] // Closed at the end of a reload that has not begun yet.
}

// New validates the keys of access control.
func New(cfg *conf.Proxy, log *zap.Logger) (_ *Guard, err error) {
	g := &Guard{ClusterName: cfg.RocketMQClusterName, log: log, wanted: lifecycle.NewSignal()}
	g.nextLoad.Store(new(make(chan struct{})))
	g.own, err = auth.Follow(cmp.Or(cfg.InnerClientAuthenticationCredentials, cfg.InitAuthenticationUser),
		func(name string) *auth.User {
			u, _ := g.lookup(name) // A user that cannot be read has no password.
			return u
		}, log)
	if err != nil {
		return nil, fmt.Errorf("innerClientAuthenticationCredentials or initAuthenticationUser: %w", err)
	}
	g.Checker, err = auth.NewChecker(auth.Options{
		Config: cfg.Auth, Home: cfg.RocketmqHome, Lookup: g.lookup, FS: vfs.OS{}, Clock: clock.Real{}, Log: log,
	})
	if err == nil && g.Enabled() && g.Files == nil && !g.copiesUsers() {
		err = errors.New("the proxy needs innerClientAuthenticationCredentials to read the users from the brokers")
	}
	if err == nil && cfg.SignWithToolsFile {
		err = g.readToolsFile(cfg)
	}
	return g, err
}

func (g *Guard) readToolsFile(cfg *conf.Proxy) (err error) {
	if g.Identifies() || cfg.ProxyMode == "LOCAL" {
		g.log.Warn("enableAclRpcHookForClusterMode is ignored, because the proxy signs each request with " +
			"its client's credentials")
		return nil
	}
	g.lent, err = auth.InstalledCredentials(cfg.RocketmqHome)
	if err == nil && g.lent.AccessKey == "" {
		g.log.Warn("enableAclRpcHookForClusterMode is ignored, because conf/tools.yml has no credentials")
	} else if err == nil {
		g.log.Warn("enableAclRpcHookForClusterMode gives every gRPC client the rights of conf/tools.yml; "+
			"set aclEnable on the proxy to check them", zap.String("user", g.lent.AccessKey))
	}
	return err
}

func (g *Guard) copiesUsers() bool { return g.own.Credentials().AccessKey != "" }

// Reload returns an error while the proxy does not sign with the password in the file of its own user.
func (g *Guard) Reload() error { return g.own.Reload() }

// Identifies reports whether gRPC clients must be identified. A broker cannot verify their signature,
// so a proxy that knows the users signs for them even while it checks nothing.
func (g *Guard) Identifies() bool { return g.Enabled() || g.copiesUsers() || g.lent.AccessKey != "" }

// Own returns the credentials of the proxy's own requests.
func (g *Guard) Own() auth.Credentials {
	if admin := g.Files.Admin(); admin != nil && !g.copiesUsers() {
		return admin.Credentials()
	}
	own := g.own.Credentials()
	if g.Password != nil && g.copiesUsers() {
		own.SecretKey = cmp.Or(g.Password(own.AccessKey), own.SecretKey)
	}
	return cmp.Or(own, g.lent)
}

// Access returns what the connections to the brokers need of the guard.
func (g *Guard) Access() upstream.Access {
	return upstream.Access{Checker: g.Checker, Own: g.Own, SignerFor: g.SignerFor}
}

// SignerFor returns the credentials with which an admitted request goes to a broker. They are the
// caller's, so that the broker judges the request too, and applies a revocation at once. The proxy lends
// its own only if the broker cannot judge that caller. A check that is switched off on the proxy is
// left to the broker. toMember is set if the connection has proved membership of the cluster.
func (g *Guard) SignerFor(caller *auth.Caller, toMember bool) auth.Credentials {
	switch {
	case g.lent.AccessKey != "":
		return g.lent
	case !caller.Verified && !g.Authenticates():
		return auth.Credentials{AccessKey: caller.Name()} // The name remains an unproven claim.
	case !caller.Verified:
		return g.Own()
	case g.LogsOnly() || g.ownIsRestricted():
		return caller.Credentials() // The proxy has enforced nothing, or its own account is restricted.
	case g.brokersCanJudge(caller, toMember):
		return caller.Credentials()
	default:
		return cmp.Or(g.Own(), caller.Credentials())
	}
}

// brokersCanJudge reports whether a broker has all that decides the rights of a verified caller.
func (g *Guard) brokersCanJudge(caller *auth.Caller, toMember bool) bool {
	u := caller.User
	switch {
	case caller.Whitelisted:
		return false // The white list may be only in the proxy's files.
	case toMember:
		return g.brokersKnow(u) // They believe the address that a member states.
	}
	dependsOnAddress := u.Policy.DependsOnSource() && !g.Unrestricted(caller)
	return u.File() == "" && !dependsOnAddress
}

// ownIsRestricted reports whether the proxy signs as an account of its files that is no super user.
func (g *Guard) ownIsRestricted() bool {
	return !g.copiesUsers() && g.Files.Admin() != nil && !g.Files.Admin().Super
}

// Run keeps the users current until ctx ends.
func (g *Guard) Run(ctx context.Context, cluster *upstream.Cluster) error {
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() { g.WatchFiles(ctx, func() { g.Watches.Recheck(g.Checker) }) })
	background.Go(func() { g.own.Run(ctx, clock.Real{}) })
	if g.copiesUsers() {
		g.follow(ctx, cluster)
	}
	<-ctx.Done()
	return nil
}
