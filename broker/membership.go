package broker

import (
	"context"
	"net/netip"
	"path/filepath"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/metadata/access"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/auth/pass"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// userCheckInterval is how often a broker looks whether the user behind its pass has changed.
const userCheckInterval = time.Second

// userMembership lets a broker's users stand in for a cluster secret. The broker proves a user to other
// brokers (package membership), and shows a pass to name servers and controllers (package pass).
type userMembership struct {
	config func() *conf.Broker
	access *access.Service
	tls    *remoting.TLS
	level  func() format.Level
	log    *zap.Logger
	holder *pass.Holder
	// isNew is set if the store began empty. Its level then says nothing until it has joined its group.
	isNew  bool
	own    atomic.Pointer[auth.Credentials]
	failed bool // The last refresh has failed.
}

func (b *Broker) openMembership() *userMembership {
	m := &userMembership{
		config: b.conf.Load, access: b.access, tls: b.tls, level: b.store.Level, log: b.log,
		isNew: b.store.Log.End() == 0,
	}
	m.own.Store(new(auth.Credentials))
	var err error
	m.holder, err = pass.OpenHolder(b.fs, filepath.Join(b.conf.Load().StorePathRootDir, "membership"))
	if err != nil {
		b.log.Warn("cannot read the keys by which name servers and controllers have known this broker; "+
			"they may refuse it if its user has changed", zap.Error(err))
	}
	m.refresh()
	return m
}

// Run follows the changes of the users until ctx ends.
func (m *userMembership) Run(ctx context.Context) error {
	for range lifecycle.Ticks(ctx, clock.Real{}, userCheckInterval, nil) {
		m.refresh()
		m.tls.EndRevoked(time.Now())
	}
	return nil
}

func (m *userMembership) refresh() {
	if m.tls.MembershipEnforced() {
		return
	}
	own := m.access.Server()
	err := m.holder.Use(own.AccessKey, own.SecretKey)
	m.own.Store(&own)
	if err != nil && !m.failed {
		m.log.Warn("cannot store the key by which name servers and controllers know this broker; retrying",
			zap.Error(err))
	}
	m.failed = err != nil
}

// demand decides whether strangers are refused.
func (m *userMembership) demand() pass.Demand {
	admitsOthers := m.tls.Permissive() || m.config().EnableJavaReplication
	switch {
	case admitsOthers || !m.access.Authenticates():
		return pass.Open
	case m.own.Load().AccessKey == "" && m.access.Undecryptable() == 0: // A lost key must let nobody in.
		return pass.Nothing
	case m.level() >= format.Level8:
		return pass.Close
	case m.isNew:
		return pass.Nothing
	}
	return pass.Wait
}

// RefusesStrangers reports whether the broker's users keep strangers from acting as servers of its cluster.
func (b *Broker) RefusesStrangers() bool { return b.membership.demand() == pass.Close }

// Own implements membership.Users.
func (m *userMembership) Own() (name, password string) {
	c := m.own.Load()
	return c.AccessKey, c.SecretKey
}

// Passwords implements membership.Users.
func (m *userMembership) Passwords(name string) []string { return m.access.ServerPasswords(name) }

// Requires implements membership.Users. An address on the white list of the ACL files has all rights anyway.
func (m *userMembership) Requires(from netip.Addr) bool {
	return m.demand() == pass.Close && !m.access.Files.Whitelists(from)
}

// RelayKeys implements membership.Users.
func (m *userMembership) RelayKeys() (keys [][]byte) {
	p := m.holder.Pass(pass.Nothing)
	for _, key := range append([]string{p.Key}, p.Former...) {
		keys = append(keys, []byte(key))
	}
	return keys
}

// addPass adds the pass to the requests that a name server or controller reserves for members.
func (m *userMembership) addPass(rc code.Request, h header.Appender) header.Appender {
	if !needsPass(rc) || m.tls.MembershipEnforced() {
		return h
	}
	demand := m.demand()
	if demand == pass.Close && !m.access.HasAdministrator() {
		demand = pass.Open
	}
	return m.holder.Pass(demand).AddTo(h)
}

func needsPass(rc code.Request) bool {
	switch rc {
	case code.RegisterBroker, code.UnregisterBroker, code.RegisterTopicInNamesrv, code.DeleteTopicInNamesrv,
		code.BrokerHeartbeat, code.QueryDataVersion, code.PutKVConfig, code.DeleteKVConfig,
		code.WipeWritePermOfBroker, code.AddWritePermOfBroker,
		code.ControllerAlterSyncStateSet, code.ControllerElectMaster, code.ControllerRegisterBroker,
		code.ControllerGetNextBrokerID, code.ControllerApplyBrokerID, code.CleanBrokerData:
		return true
	}
	return false
}

// isController implements rpc.Guard.IsController. Until strangers are refused, a controller may be Apache's or
// that of an earlier release, and is known only by its address.
func (m *userMembership) isController(shown string, from netip.Addr) bool {
	if m.demand() != pass.Close || m.tls.MembershipEnforced() {
		return m.access.IsControllerHost(from)
	}
	return m.holder.Recognizes(pass.Parse(shown))
}
