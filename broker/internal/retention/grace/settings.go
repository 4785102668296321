package grace

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/codec"
)

const fileName, formerFileName = "castor.grace", "castor.retention"

// file is what one replica knows beside the log.
type file struct {
	// Settings holds the values that the replica has seen last.
	Settings map[string]string `json:"settings"`
	Changes  []Change          `json:"changes"`
}

// Load reads the file. It must precede the other methods.
func (s *Service) Load() {
	err := s.readFile(fileName, &s.local)
	if errors.Is(err, fs.ErrNotExist) {
		s.local.Settings, err = s.readFormerFile()
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.Log.Warn("cannot read the former retention, so the present one applies at once", zap.Error(err))
	}
	if s.local.Settings == nil {
		s.local.Settings = map[string]string{}
	}
	s.own.Store(new(slices.Clone(s.local.Changes)))
}

func (s *Service) readFile(name string, into any) error {
	data, err := s.FS.ReadFile(filepath.Join(s.Dir, name))
	if err != nil {
		return err
	}
	if codec.CheckJSON(data) != nil || json.Unmarshal(data, into) != nil {
		return fmt.Errorf("%s is damaged", name)
	}
	return nil
}

// readFormerFile returns the settings that a release of format level 6 has accepted.
func (s *Service) readFormerFile() (map[string]string, error) {
	var f struct {
		KeepNs                      time.Duration
		Hours, MaxUsed, CleanForced int
		Force                       bool
	}
	if err := s.readFile(formerFileName, &f); err != nil {
		return nil, err
	}
	var hours []string
	for hour := range 24 {
		if f.Hours>>hour&1 != 0 {
			hours = append(hours, strconv.Itoa(hour))
		}
	}
	return map[string]string{
		"fileReservedTime": strconv.Itoa(int(f.KeepNs / time.Hour)), "deleteWhen": strings.Join(hours, ";"),
		"diskMaxUsedSpaceRatio": strconv.Itoa(f.MaxUsed), "diskSpaceCleanForciblyRatio": strconv.Itoa(f.CleanForced),
		"cleanFileForciblyEnable": strconv.FormatBool(f.Force),
	}, nil
}

// saveLocked leaves a failure to the next sweep. An outdated file changes only the grace after a restart.
func (s *Service) saveLocked() {
	s.own.Store(new(slices.Clone(s.local.Changes)))
	if s.isDirty {
		data, _ := json.Marshal(s.local) // It holds only texts and numbers.
		s.isDirty = s.FS.WriteFileAtomic(filepath.Join(s.Dir, fileName), codec.SealJSON(data)) != nil
	}
}

// NoteSettings records the harmful changes of the settings, and returns the settings that it has seen.
func (s *Service) NoteSettings() *conf.Broker {
	s.mu.Lock()
	settings := s.Settings().WithRetention(func(k conf.Key, present string) string {
		last, isKnown := s.local.Settings[k.Name]
		isTakenBack := func(c Change) bool { return c.Name == k.Name && c.Former == present && s.Waits(c) }
		if isKnown && k.Harm.IsDone(last, present) && !slices.ContainsFunc(s.local.Changes, isTakenBack) {
			s.local.Changes = append(s.local.Changes, s.newChange(k.Name, "", last))
		}
		s.local.Settings[k.Name] = present
		s.isDirty = s.isDirty || last != present
		return present
	})
	s.saveLocked()
	s.mu.Unlock()
	for _, c := range *s.own.Load() {
		if _, isShared := conf.GroupKey(c.Name); isShared && s.Waits(c) && s.Tables.Grace(c.row().Group, "") == "" {
			s.propose(c.row())
		}
	}
	return settings
}

// InForce returns the settings that decide what is removed, and the last deadline of their changes or 0.
func (s *Service) InForce() (_ *conf.Broker, untilMs int64) {
	present := s.NoteSettings()
	return Milder(present, s.Waiting()...)
}

// Milder returns settings without the harm of some changes, and the last deadline of those that do any, or 0.
func Milder(present *conf.Broker, changes ...Change) (_ *conf.Broker, untilMs int64) {
	milder := present.WithRetention(func(k conf.Key, value string) string {
		mildest := value
		for _, c := range changes {
			if c.Name == k.Name && k.Harm.IsDone(c.Former, value) {
				mildest = k.Harm.Milder(c.Former, mildest)
				untilMs = max(untilMs, c.UntilMs)
			}
		}
		return mildest
	})
	return milder, untilMs
}
