package mirror

import (
	"fmt"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/app/admin/static"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestStaticTopicIsRefused(t *testing.T) {
	s, groups := startSite(t, nil, "a"), []string{"a"}
	plan := func(l *static.Layout, _ int64) ([]static.Queue, error) {
		return l.Grow(2, groups)
	}
	check.Must(static.Apply(t.Context(), s.admin, static.Change{Topic: "T", Groups: groups, Plan: plan}))
	_, err := s.routeShape(t.Context(), "T")
	contains(t, fmt.Sprint(err), "T is a static topic")
}

func TestCompactedTopicIsRefused(t *testing.T) {
	a, b := startSite(t, nil, "a"), startSite(t, nil, "b")
	a.putTopic(shape{"a": 1}, keys{"cleanup.policy": "COMPACTION"})
	i := a.prepare(b)
	core, logs := observer.New(zap.WarnLevel)
	i.log = zap.New(core)
	i.start(t)
	eventually(t, "the refusal", func() bool { return strings.Contains(fmt.Sprint(logs.All()), "T is a compacted") })
}
