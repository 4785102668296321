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
	"github.com/castor-mq/castor/store/cold"
)

// These keys can delete messages in cold storage, so the catalog keeps the group's values of them.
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
func (s *Service) ReservedHours() int64 { return ReservedHours(s.catalog(), s.Config()) }

// ReservedHours returns the longer of the retentions that the catalog and the settings give cold storage.
func ReservedHours(catalog *cold.Catalog, c *conf.Broker) int64 {
	return longer(catalog.Retention.Hours, int64(c.ColdStoreReservedTime))
}

// mayDeleteAll reports whether this broker's own coldStoreDeleteAll takes effect without a command.
// It does on a broker that has never shared its settings with replicas, and while the catalog is
// not active.
func (s *Service) mayDeleteAll(c *cold.Catalog) bool {
	alone := !s.Replicated() && c.Retention.Hours == 0
	fileDecides := alone || !c.Active
	return s.Config().ColdStoreDeleteAll && fileDecides
}

// Conflict describes a key of this broker that disagrees with its group, or returns "".
func (s *Service) Conflict() string {
	c := s.catalog()
	cfg := s.Config()
	switch hours := c.Retention.Hours; {
	case !c.Active:
	case cfg.ColdStoreDeleteAll && !s.mayDeleteAll(c):
		return "coldStoreDeleteAll=true has no effect in a replica's file"
	case hours != 0 && hours != int64(cfg.ColdStoreReservedTime):
		return fmt.Sprintf("coldStoreReservedTime is %d here and %d for the group, whose value applies unless "+
			"the master's is longer", cfg.ColdStoreReservedTime, hours)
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
	p := cold.Policy{
		Now: s.Clock.Now(), Retire: s.mayDeleteAll(c), BytesPerSecond: s.Config().ColdStoreUploadBytesPerSecond,
	}
	applied := hours
	if s.InForce != nil {
		applied = longer(hours, int64(s.InForce().ColdStoreReservedTime))
	}
	if applied > 0 {
		p.ExpiredBeforeMs = clock.ExpiryMs(s.Clock) - max(applied, s.LongestReserve())*time.Hour.Milliseconds()
	}
	if s.Replicated() {
		p.RepairWait = repairWait
	}
	if !c.Active || hours == c.Retention.Hours || !s.sharesSettings(c) {
		return p, nil
	}
	return p, s.commit(t, cold.Op{Kind: cold.OpRaiseHours, Segment: cold.Segment{Base: max(hours, 0)}})
}

// sharesSettings reports whether the two keys are stored in the catalog. A single broker need not
// store them, unless it has before.
func (s *Service) sharesSettings(c *cold.Catalog) bool {
	return s.Replicated() || c.Retention.Hours != 0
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
	// A tool may send back a whole configuration that it has read, with a stale value of this
	// replica. So an unchanged value is a command only in a request without other keys.
	commanded := func(key string) bool {
		if slices.Contains(outcome.Applied, key) {
			return true
		}
		return len(others) == 0 && slices.ContainsFunc(properties, func(p conf.Property) bool { return p.Key == key })
	}
	if err := s.commandLocked(commanded(keyHours), commanded(keyDeleteAll)); err != nil {
		return outcome, fmt.Errorf(
			"this broker has saved the cold storage settings, but its broker group has not; repeat the update: %w", err)
	}
	return outcome, nil
}

// commandLocked logs this broker's values of the keys that an operator has just sent to it.
func (s *Service) commandLocked(hours, deleteAll bool) error {
	t := s.Journal.Writable()
	c := s.catalog()
	cfg := s.Config()
	usesColdStorage := cfg.ColdStorePath != "" || c.Active
	if t == nil || !usesColdStorage {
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
			s.Log.Warn("a cold storage setting of this replica differs from its broker group's; the group's applies, "+
				"unless the master's retention is longer",
				zap.String("detail", conflict))
		}
		reported = conflict
	}
	return nil
}

// followLocked writes the commands that the catalog has got since the last call into this broker's
// configuration and its file.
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
