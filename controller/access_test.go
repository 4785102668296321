package controller

import (
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/routewalk"
)

func TestRoutesNeedMembership(t *testing.T) {
	cfg := testConf(t, freeAddrs(t, 1), 0)
	cfg.ClusterSecretFile = routewalk.SecretFile
	s, err := New(cfg, Options{Log: zap.NewNop(), Clock: clock.Real{}, FS: routewalk.Files(t)})
	check.NoError(t, err)
	g := lifecycle.New(t.Context())
	g.Go("controller", s.Run)
	defer func() { _ = g.Stop() }()
	routewalk.Check(t, s.Addr().String(), s.tls, s.routes(), 1004, 1005, 1006, 1961)
}
