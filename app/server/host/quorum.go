package host

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"slices"
	"strconv"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/cluster"
)

const (
	quorumPoll = time.Second
	groupPoll  = 200 * time.Millisecond
	// listCheck is the time between two checks that the parts still have the list of hosts.
	listCheck = 5 * time.Second
	// noticePolls is the number of polls after which a wait or a failure is logged again.
	noticePolls = 50
)

// knownHosts returns the hosts that run name servers and controllers. The caller must not modify them.
func (s *Server) knownHosts() []string { return *s.hosts.Load() }

// connect returns a client with the broker's credentials. It reads their files, which may have been replaced.
func (s *Server) connect() (_ *adminclient.Client, closeAll func(), _ error) {
	tool, err := cluster.OpenTool(func(string) string { return "" }, s.broker)
	if err != nil {
		return nil, nil, err
	}
	tool.Timeout = quorumPoll
	return adminclient.New(tool.Config), tool.Close, nil
}

// updateProfile writes the profile again, with the present hosts and password.
func (s *Server) updateProfile() error {
	s.writingProfile.Lock()
	defer s.writingProfile.Unlock()
	return s.file.writeProfile(s.broker, s.knownHosts())
}

// poll calls step at an interval until that is done or ctx ends. It connects anew after a failure, and
// after the host has got new files.
func (s *Server) poll(
	ctx context.Context, interval time.Duration, what string, step func(*adminclient.Client) (done bool, _ error),
) {
	var client *adminclient.Client
	closeAll := func() {}
	failures := 0
	reloads := s.reloads.Load()
	disconnect := func() {
		closeAll()
		client = nil
		closeAll = func() {}
	}
	defer disconnect()
	for range lifecycle.Ticks(ctx, clock.Real{}, interval, nil) {
		var done bool
		var err error
		if latest := s.reloads.Load(); latest != reloads {
			reloads = latest
			disconnect()
		}
		if client == nil {
			var closeNew func()
			if client, closeNew, err = s.connect(); err == nil {
				closeAll = closeNew
			}
		}
		if err == nil {
			done, err = step(client)
		}
		switch {
		case done:
			return
		case err == nil:
			failures = 0
		default:
			disconnect()
			failures++
			if failures%noticePolls == 0 {
				s.log.Warn(what, zap.Error(err))
			}
		}
	}
}

// followQuorum keeps the parts informed of the hosts that the local controller lists. It fails once the quorum
// has removed this host, which may have been cut off from the others at the time.
func (s *Server) followQuorum(ctx context.Context) (replaced error) {
	f := s.file
	local := f.controllers(f.localHost(Controller))
	const warning = "cannot update the list of the cluster's hosts from the local controller; retrying"
	s.poll(ctx, quorumPoll, warning, func(c *adminclient.Client) (bool, error) {
		view := c.AskController(ctx, local)
		hosts := f.hostsOf(view)
		switch {
		case hosts == nil && view.Err == nil && !exists(f.memberPath()):
			replaced = s.checkNotReplaced(ctx, c)
			return replaced != nil, s.join(ctx, c)
		case hosts == nil:
			replaced = s.checkNotReplaced(ctx, c)
			return replaced != nil, view.Err
		}
		if err := f.recordMembership(); err != nil {
			return false, err
		}
		return false, s.applyHosts(ctx, c, s.withExcluded(hosts, view))
	})
	return replaced
}

// withExcluded adds to the hosts of a quorum those that a revival has left out, which the cluster still has.
func (s *Server) withExcluded(hosts []string, view cluster.Controller) []string {
	for _, h := range s.knownHosts() {
		if len(view.Members()) < len(s.file.quorumHosts()) && s.file.excludedBy(view, h) {
			hosts = append(hosts, h)
		}
	}
	slices.Sort(hosts)
	return hosts
}

// hostsOf is membersOf for a view that is current and has this host, and nil otherwise.
func (f *File) hostsOf(view cluster.Controller) []string {
	if hosts := f.membersOf(view); view.ControllerLeaderAddress != "" && slices.Contains(hosts, f.Host) {
		return hosts
	}
	return nil
}

// membersOf returns the sorted hosts of a quorum. It returns nil if a member has an id or a port
// that castor server would not have given it: the operator manages such a quorum by hand.
func (f *File) membersOf(view cluster.Controller) (hosts []string) {
	for _, m := range view.Members() {
		h, port, _ := net.SplitHostPort(m.Addr)
		if m.ID != cluster.ControllerID(h) || port != strconv.Itoa(f.ControllerPort) {
			return nil
		}
		hosts = append(hosts, h)
	}
	slices.Sort(hosts)
	return hosts
}

// applyHosts gives a sorted list to the parts. It does so again from time to time, because an attempt with an
// earlier list may have failed halfway, and a slow broker may carry out its request late. The proxy needs
// only one name server, and gets the list at its next start.
func (s *Server) applyHosts(ctx context.Context, c *adminclient.Client, hosts []string) error {
	f := s.file
	if invariant.Enabled {
		invariant.Check(f.isFurther() || slices.Contains(hosts, f.Host),
			"the hosts %v lack this one, %s", hosts, f.Host)
	}
	isKnown := slices.Equal(hosts, slices.Sorted(slices.Values(s.knownHosts())))
	if isKnown && time.Since(s.applied) < listCheck {
		return nil
	}
	s.applied = time.Time{}
	if err := s.storeHosts(hosts); err != nil {
		return err
	}
	if !isKnown {
		s.log.Info("the hosts of the cluster have changed", zap.Strings("hosts", hosts))
		if console := s.part(Console); console != nil {
			console.restart()
		}
		s.renewProxy(hosts)
	}
	if !s.part(Broker).serves.Load() {
		return nil // A later call corrects what it has started with.
	}
	if err := s.informBroker(ctx, c, hosts); err != nil {
		return err
	}
	s.applied = time.Now()
	return nil
}

// storeHosts makes a list knownHosts, once the files have it.
func (s *Server) storeHosts(hosts []string) error {
	s.writingProfile.Lock()
	defer s.writingProfile.Unlock()
	err := errors.Join(s.file.saveHosts(hosts), s.file.writeProfile(s.broker, hosts))
	if err == nil {
		s.hosts.Store(&hosts)
	}
	return err
}

// informBroker changes both lists of the broker in one request, so that of the controllers tells whether it
// has these hosts. A namesrvAddr that an operator has set therefore lasts until the hosts change.
func (s *Server) informBroker(ctx context.Context, c *adminclient.Client, hosts []string) error {
	addr := net.JoinHostPort(s.file.localHost(Broker), strconv.Itoa(int(s.broker.ListenPort)))
	next := s.file.keys(Broker, hosts)
	present, err := c.BrokerConfig(ctx, addr)
	if err != nil || present["controllerAddr"] == next["controllerAddr"] {
		return err
	}
	_, err = c.UpdateBrokerSettings(ctx, addr,
		keys{"namesrvAddr": next["namesrvAddr"], "controllerAddr": next["controllerAddr"]})
	return err
}

// awaitGroup keeps an empty broker from founding the broker group, unless its host is the first of the file. That host
// may bring the store of a single server, which a group with another log would refuse.
func (s *Server) awaitGroup(ctx context.Context) {
	f := s.file
	entries, err := os.ReadDir(s.broker.StorePathRootDir)
	entries = slices.DeleteFunc(entries, outlastsStore)
	unreadable := err != nil && !errors.Is(err, fs.ErrNotExist)
	if f.Host == f.Hosts[0] || len(entries) > 0 || unreadable {
		return
	}
	what := "the broker's store is empty, so it waits until " + f.Hosts[0] + " has created the broker group"
	s.log.Info(what)
	s.part(Broker).awaitsGroup.Store(true)
	defer s.part(Broker).awaitsGroup.Store(false)
	s.poll(ctx, groupPoll, what, func(c *adminclient.Client) (bool, error) {
		group, err := c.Replicas(ctx, cluster.SplitAddrs(f.controllers(s.knownHosts()...)), s.broker.BrokerName)
		if err == nil && group.MasterEpoch == 0 {
			err = errors.New("the broker group has not had a master yet, so this host's broker waits to join it")
		}
		return err == nil, err
	})
}
