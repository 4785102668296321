package settings

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq/confmark"
)

// maxCommandKeys is the number of keys above which an update is taken for a whole configuration
// that a tool has read and sends back. Its unchanged values are no commands.
const maxCommandKeys = 64

// Update serves an operator's request at any replica. The keys of the group are committed through the
// master, and the others stay on this replica. A bad value changes nothing.
func (s *Service) Update(text []byte) (conf.Outcome, error) {
	given := parse(text)
	if len(given.only(isGroupKey)) == 0 {
		return s.deps.Write(text)
	}
	if err := s.deps.Check(text); err != nil {
		return conf.Outcome{}, err
	}
	command, err := s.command(given)
	if err != nil {
		return conf.Outcome{}, err
	}
	if s.followsJava() {
		return s.updateAlone(text, command)
	}
	unlogged, err := s.submit(context.Background(), command)
	if err != nil {
		return conf.Outcome{}, err
	}
	rows := command.without(isInCatalog)
	s.noteSet(rows)
	s.copyToFile(rows.without(isTemporary))
	outcome, err := s.deps.Write(given.without(isGroupKey).with(command.only(isInCatalog)).properties())
	if err != nil && len(rows) > 0 {
		err = fmt.Errorf("the broker group has taken %s, but the other settings of the request have failed: %w",
			strings.Join(rows.keys(), ", "), err)
	}
	outcome.AfterRestart = append(outcome.AfterRestart, rows.differingFrom(s.Values()).only(needsRestart).keys()...)
	outcome.Unlogged = unlogged
	return outcome, err
}

// parse returns nothing for a malformed text. The editor reports that error.
func parse(text []byte) values { return confmark.Values(text) }

func needsRestart(key string) bool {
	k, ok := conf.GroupKey(key)
	return ok && k.Apply != conf.Hot
}

// command returns the group's keys of a checked update, with their values in the form of rows.
func (s *Service) command(given values) (values, error) {
	command := given.only(func(key string) bool {
		k, _ := conf.GroupKey(key)
		return k.Apply == conf.Hot || k.Apply == conf.Restart // The check lets the others pass only unchanged.
	})
	if len(given) > maxCommandKeys {
		command = command.differingFrom(parse(s.deps.Read()))
	}
	next, err := s.deps.Config().With(command)
	if err != nil {
		return nil, err
	}
	return values(next.GroupValues()).only(command.has), nil
}

// updateAlone is Update behind a Java master, where the change concerns only this replica.
func (s *Service) updateAlone(text []byte, command values) (conf.Outcome, error) {
	outcome, err := s.deps.Write(text)
	written := command.without(isInCatalog).only(func(key string) bool {
		return slices.Contains(outcome.Applied, key) || slices.Contains(outcome.AfterRestart, key)
	})
	if err == nil && !outcome.ReadOnly && len(written) > 0 {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.writeLocked(written)
	}
	return outcome, err
}
