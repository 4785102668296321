package coldread

import (
	"strconv"
	"strings"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

// adaptiveSuffix follows the group's name in the entry of a limit that the broker has raised.
const adaptiveSuffix = "||adaptive"

// Info is body.ColdDataFlowCtrInfo with the fields in Java's order, in which its tool prints them.
type Info struct {
	Usage       map[string]body.AccAndTimeStamp `json:"runtimeTable"`
	Limits      map[string]int64                `json:"configTable"`
	GroupLimit  int64                           `json:"cgColdReadThreshold"`
	GlobalLimit int64                           `json:"globalColdReadThreshold"`
	Total       int64                           `json:"globalAcc"`
}

// Info returns the limits, and this replica's cold reads in the current window.
func (s *Service) Info() *Info {
	c := &s.Config().ColdReads
	info := &Info{
		Usage: map[string]body.AccAndTimeStamp{}, Limits: map[string]int64{},
		GroupLimit: c.CgColdReadThreshold, GlobalLimit: c.GlobalColdReadThreshold,
	}
	for _, row := range s.Tables.ColdReadLimits() {
		info.Limits[row.Group] = row.Offset
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.budget.advance(c, s.Clock.Now())
	info.Total = s.budget.total
	for group, u := range s.budget.groups {
		info.Usage[group] = body.AccAndTimeStamp{
			ColdAcc: u.bytes, CreateTimeMills: u.first.UnixMilli(), LastColdReadTimeMills: u.last.UnixMilli(),
		}
		if u.adaptive > 0 {
			info.Limits[group+adaptiveSuffix] = u.adaptive
		}
	}
	return info
}

// SetLimits stores limits given as group=bytes lines, or none of them if one is invalid. The groups
// need not exist yet.
func (s *Service) SetLimits(properties []byte) error {
	list, err := conf.ParseProperties(properties)
	switch {
	case err != nil:
		return code.New(code.InvalidParameter, "cannot parse the cold read thresholds: %v", err)
	case len(list) > meta.MaxBatch:
		return code.New(code.InvalidParameter,
			"the request has %d cold read thresholds, but the limit is %d", len(list), meta.MaxBatch)
	case len(list) == 0:
		return nil
	}
	var changes []state.Change
	for _, p := range list {
		if err := meta.ValidateGroup(p.Key); err != nil {
			return err
		}
		limit, err := strconv.ParseInt(strings.TrimSpace(p.Value), 10, 64)
		if err != nil || limit < 0 {
			return code.New(code.InvalidParameter,
				"the cold read threshold of %s must be a number of bytes, not %.40q", p.Key, p.Value)
		}
		changes = append(changes, state.ColdReadLimitPut(p.Key, limit))
	}
	return s.Journal.Active().Commit(changes...)
}

// RemoveLimit returns a group to the default limit. A group without its own limit is no error.
func (s *Service) RemoveLimit(group string) error {
	if _, ok := s.Tables.ColdReadLimit(group); !ok {
		return nil
	}
	return s.Journal.Active().Commit(state.ColdReadLimitPut(group, -1))
}
