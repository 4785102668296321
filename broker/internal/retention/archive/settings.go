package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/storage/cold"
)

// The keys that destroy cold messages belong to the group. A replica's file can only keep messages
// longer. Deleting them earlier takes a command to the master, which the other replicas copy into
// their own configuration.
const (
	keyHours     = "coldStoreReservedTime"
	keyDeleteAll = "coldStoreDeleteAll"
)

// longer returns the longer of two retentions in hours. -1 is for ever, and 0 is none.
func longer(a, b int64) int64 {
	if a < 0 || b < 0 {
		return -1
	}
	return max(a, b)
}

// ReservedHours returns the retention that applies while this broker is master.
func (s *Service) ReservedHours() int64 {
	return longer(s.catalog().Retention.Hours, int64(s.Config().ColdStoreReservedTime))
}

// retires reports whether coldStoreDeleteAll takes effect without a further command.
func (s *Service) retires(c *cold.Catalog) bool {
	alone := !s.Replicated() && c.Retention.Hours == 0
	return s.Config().ColdStoreDeleteAll && (alone || !c.Active)
}

// Conflict describes a key of this broker that disagrees with its group, or returns "".
func (s *Service) Conflict() string {
	c := s.catalog()
	cfg := s.Config()
	switch hours := c.Retention.Hours; {
	case !c.Active:
	case cfg.ColdStoreDeleteAll && !s.retires(c):
		return "coldStoreDeleteAll=true has no effect in a replica's file: remove it, or send it to the master " +
			"with updateBrokerConfig"
	case hours != 0 && hours != int64(cfg.ColdStoreReservedTime):
		return fmt.Sprintf("coldStoreReservedTime is %d here and %d for the group, whose value applies unless "+
			"the master's is longer: correct the file, or send the value to the master with updateBrokerConfig",
			cfg.ColdStoreReservedTime, hours)
	}
	return ""
}

// policy returns the settings of the next step. It first makes a longer retention the group's.
func (s *Service) policy(t *journal.Term) (cold.Policy, error) {
	s.settings.Lock()
	defer s.settings.Unlock()
	s.followLocked()
	c := s.catalog()
	hours := s.ReservedHours()
	p := cold.Policy{Now: s.Clock.Now(), Retire: s.retires(c), BytesPerSecond: s.Config().ColdStoreUploadBytesPerSecond}
	if hours > 0 {
		p.ExpiredBeforeMs = clock.ExpiryMs(s.Clock) - max(hours, s.LongestReserve())*time.Hour.Milliseconds()
	}
	if s.Replicated() {
		p.RepairWait = repairWait
	}
	if !c.Active || hours == c.Retention.Hours || !s.sharesSettings(c) {
		return p, nil
	}
	return p, s.commit(t, cold.Op{Kind: cold.OpRaiseHours, Segment: cold.Segment{Base: max(hours, 0)}})
}

// sharesSettings reports whether the log takes the settings. That of a single broker need not. They
// never raise the format level, which would shut out the older slaves of a fixed master.
func (s *Service) sharesSettings(c *cold.Catalog) bool {
	return (s.Replicated() || c.Retention.Hours != 0) && s.Store.Level() >= format.Level3 &&
		s.RequireLevel(format.Level3) == nil
}

// UpdateConfig is WriteConfig for an operator's request. A master passes the keys of the group on.
func (s *Service) UpdateConfig(text []byte) (conf.Outcome, error) {
	properties, _ := conf.ParseProperties(text) // WriteConfig reports the error.
	others := slices.DeleteFunc(slices.Clone(properties), func(p conf.Property) bool {
		return p.Key == keyHours || p.Key == keyDeleteAll
	})
	if len(others) == len(properties) {
		return s.WriteConfig(text)
	}
	s.settings.Lock()
	defer s.settings.Unlock()
	s.followLocked()
	outcome, err := s.WriteConfig(text)
	if err != nil {
		return outcome, err
	}
	// A whole configuration that is sent back must not turn a stale value into a command.
	commanded := func(key string) bool {
		return slices.Contains(outcome.Applied, key) ||
			len(others) == 0 && slices.ContainsFunc(properties, func(p conf.Property) bool { return p.Key == key })
	}
	if err := s.commandLocked(commanded(keyHours), commanded(keyDeleteAll)); err != nil {
		return outcome, fmt.Errorf("this broker has saved the change, but its broker group has not; repeat it: %w", err)
	}
	return outcome, nil
}

func (s *Service) commandLocked(hours, deleteAll bool) error {
	t := s.Journal.Writable()
	c := s.catalog()
	cfg := s.Config()
	if t == nil || cfg.ColdStorePath == "" && !c.Active {
		return nil // Conflict shows what is left.
	}
	var ops []cold.Op
	shares := s.sharesSettings(c)
	if hours && shares {
		value := int64(max(cfg.ColdStoreReservedTime, 0))
		ops = append(ops, cold.Op{Kind: cold.OpSetHours, Segment: cold.Segment{Base: value}})
	}
	if deleteAll && shares {
		op := cold.Op{Kind: cold.OpSetDeleteAll}
		if cfg.ColdStoreDeleteAll {
			op.Base = 1
		}
		ops = append(ops, op)
	}
	if deleteAll && cfg.ColdStoreDeleteAll && c.Active {
		ops = append(ops, cold.Op{Kind: cold.OpRetire})
	}
	for _, op := range ops {
		if err := s.commit(t, op); err != nil {
			return err
		}
	}
	s.followed = s.catalog().Retention
	return nil
}

// Run copies the commands that the master has received into this broker's configuration.
func (s *Service) Run(ctx context.Context) error {
	if s.Config().ColdStorePath == "" {
		return nil
	}
	for reported := ""; clock.Sleep(ctx, s.Clock, s.idleInterval()); {
		s.settings.Lock()
		s.followLocked()
		conflict := s.Conflict()
		s.settings.Unlock()
		if conflict != reported && conflict != "" {
			s.Log.Warn("a cold storage setting of this replica differs from its broker group's",
				zap.String("detail", conflict))
		}
		reported = conflict
	}
	return nil
}

func (s *Service) followLocked() {
	group := s.catalog().Retention
	old := s.followed
	if group.Hours == 0 || s.Config().ColdStorePath == "" { // The store may be starting over.
		return
	}
	s.followed = group
	var err error
	if group.CommandedAt > old.CommandedAt {
		_, err = s.WriteConfig(fmt.Appendf(nil, "%s=%d", keyHours, group.Hours))
	}
	if group.DeleteAll != old.DeleteAll {
		_, writeErr := s.WriteConfig(fmt.Appendf(nil, "%s=%t", keyDeleteAll, group.DeleteAll))
		err = errors.Join(err, writeErr)
	}
	if err != nil {
		s.Log.Warn("the broker group's retention of cold storage was not copied to this broker's file; "+
			"correct coldStoreReservedTime and coldStoreDeleteAll there", zap.Error(err))
	}
}
