package status

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// Replicas ask their controllers at least once a second, and slaves reconnect as soon.
const (
	levelWait = 10 * time.Second
	levelPoll = 200 * time.Millisecond
)

// FinishUpgrade raises every quorum and broker group to format.Current, and returns the groups that
// are at that level. It changes nothing unless every registered process supports the level. Its
// error names the groups that it did not reach. It can be repeated.
func FinishUpgrade(ctx context.Context, c *adminclient.Client, o Options) (finished []string, err error) {
	o.WithoutAlerts = true
	s, err := CheckUpgrade(ctx, c, o)
	if err != nil {
		return nil, err
	}
	failures := requestUpgrade(ctx, c, s, false)
	after, err := awaitLevel(ctx, c, o)
	if err != nil {
		return nil, err
	}
	for _, name := range s.knownGroups() {
		reached := func(g GroupStatus) bool { return g.Name == name && g.master() != nil && !g.rising() }
		if slices.ContainsFunc(after.Groups, reached) {
			finished = append(finished, name)
		} else {
			failures = append(failures, name+" was not reached by the upgrade")
		}
	}
	if len(failures) > 0 {
		err = fmt.Errorf("the upgrade is not finished everywhere: %s; see castor status, and run this command again",
			strings.Join(failures, "; "))
	}
	return finished, err
}

// CheckUpgrade returns the status, unless FinishUpgrade would refuse to begin. It changes nothing.
func CheckUpgrade(ctx context.Context, c *adminclient.Client, o Options) (*Status, error) {
	o.WithoutAlerts = true
	s, err := Read(ctx, c, o)
	if err != nil {
		return nil, err
	}
	if len(s.Groups)+len(s.Quorums) == 0 {
		return nil, s.Err()
	}
	if refusals := append(s.outdatedBrokers(), requestUpgrade(ctx, c, s, true)...); len(refusals) > 0 {
		return nil, fmt.Errorf("the upgrade cannot be finished, so nothing was changed: %s",
			strings.Join(refusals, "; "))
	}
	return s, nil
}

// BeyondUpgrade names the broker groups that FinishUpgrade would not reach, or returns nil.
func (s *Status) BeyondUpgrade() error {
	names := slices.DeleteFunc(s.knownGroups(), func(name string) bool {
		return slices.ContainsFunc(s.Groups, func(g GroupStatus) bool { return g.Name == name && g.master() != nil })
	})
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("no master of %s answers", strings.Join(names, ", "))
}

// departedGroups returns the group of each broker that a name server has lost.
func (s *survey) departedGroups() (names []string) {
	for _, health := range s.health {
		for _, d := range health.Departed {
			if s.cluster == "" || d.Cluster == s.cluster {
				names = append(names, d.Name)
			}
		}
	}
	return names
}

// knownGroups returns the sorted names of all broker groups, including those without a broker.
func (s *Status) knownGroups() []string {
	names := slices.Clone(s.departed)
	for _, g := range s.Groups {
		names = append(names, g.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// outdatedBrokers describes the brokers that keep an upgrade from being finished. The controllers
// know what their absent replicas support, but a master with a fixed role does not.
func (s *Status) outdatedBrokers() (reasons []string) {
	for _, g := range s.Groups {
		for _, r := range g.Replicas {
			isAbsentSlave := r.Error != "" && !g.ControllerMode && g.master() != nil
			switch {
			case r.Error == "" && r.MaxFormatLevel < int64(format.Current):
				reasons = append(reasons, lacksLevel("the broker of "+g.Name, r.Addr))
			case r.Refused || isAbsentSlave:
				reasons = append(reasons, "the broker of "+g.Name+" at "+r.Addr+" cannot be asked: "+r.Error)
			}
		}
	}
	return reasons
}

func lacksLevel(who, addr string) string {
	return fmt.Sprintf("%s at %s does not support format level %d", who, addr, format.Current)
}

// requestUpgrade asks the leader of each quorum and each master without controllers, and describes
// the failures.
func requestUpgrade(ctx context.Context, c *adminclient.Client, s *Status, checkOnly bool) (failures []string) {
	body := fastjson.Marshal(&adminext.Upgrade{Level: int32(format.Current), CheckOnly: checkOnly})
	ask := func(who, addr string) {
		err := c.Do(ctx, addr, cluster.Request{Code: code.FinishUpgrade, Body: body})
		if adminclient.Code(err) == code.RequestCodeNotSupported {
			failures = append(failures, lacksLevel(who, addr))
		} else if err != nil {
			failures = append(failures, who+": "+errorText(err))
		}
	}
	for _, q := range s.Quorums {
		if q.Leader != "" {
			ask("the controller leader", q.Leader)
			continue
		}
		for _, m := range q.Members {
			failures = append(failures, "the controller at "+m.Addr+" has no leader")
		}
	}
	for _, g := range s.Groups {
		if master := g.master(); master != nil && !g.ControllerMode && master.UpgradeUnfinished {
			ask("the master of "+g.Name, master.Addr)
		}
	}
	return failures
}

// awaitLevel returns the status once the running brokers have recorded the level, or after levelWait.
func awaitLevel(ctx context.Context, c *adminclient.Client, o Options) (*Status, error) {
	deadline := c.Clock.Now().Add(levelWait)
	for {
		s, err := Read(ctx, c, o)
		if err != nil || !slices.ContainsFunc(s.Groups, GroupStatus.rising) || c.Clock.Now().After(deadline) {
			return s, err
		}
		if !clock.Sleep(ctx, c.Clock, levelPoll) {
			return nil, ctx.Err()
		}
	}
}

// master returns the group's master if it answers, and otherwise nil.
func (g GroupStatus) master() *ReplicaStatus {
	for i, r := range g.Replicas {
		if r.Master && r.Error == "" {
			return &g.Replicas[i]
		}
	}
	return nil
}

// rising reports whether the group has a master, and a running broker that lacks its highest level.
func (g GroupStatus) rising() bool {
	unfinished := func(r ReplicaStatus) bool { return r.UpgradeUnfinished }
	return g.master() != nil && slices.ContainsFunc(g.Replicas, unfinished)
}
