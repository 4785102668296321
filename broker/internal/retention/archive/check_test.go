package archive

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
)

func TestChecker(t *testing.T) {
	cfg := conf.Default[conf.Broker]()
	cfg.BrokerName = "b"
	synctest.Test(t, func(t *testing.T) {
		objects := objstoretest.NewMem()
		core, logs := observer.New(zap.InfoLevel)
		c := &Checker{
			Config: func() *conf.Broker { return cfg }, Clock: clock.Real{}, Log: zap.New(core), Objects: objects,
		}
		expect := func(after time.Duration, status string, lines int) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			got := c.Status()
			if !strings.HasPrefix(got, status) || (c.Failure() != nil) != strings.HasPrefix(got, "failed") ||
				logs.Len() != lines {
				t.Errorf("got %q and %d log lines, want %q and %d", got, logs.Len(), status, lines)
			}
		}
		objects.Hang(objstoretest.All)
		go func() { _ = c.Run(t.Context()) }()
		expect(0, "pending", 0)
		expect(checkTimeout, "failed: coldStorePath has not answered", 1)
		objects.Heal()
		expect(0, "ok", 2)

		objects.Fail(objstoretest.Put, errors.New("refused"))
		expect(checkInterval-1, "ok", 2)
		expect(1, "failed: refused", 3)
		expect(time.Minute, "failed: refused", 3)
		objects.Fail(objstoretest.AbortUploads, errors.New("refused"))
		expect(time.Minute, "warning: ", 4)
		expect(checkInterval, "warning: ", 4)
	})
}

func TestCheckerWarnsOfAuthoritiesWithoutTLS(t *testing.T) {
	for _, c := range []struct {
		endpoint, roleEndpoint, file string
		warnings                     int
	}{
		{"http://s3", "", "ca.pem", 1}, {"http://s3", "", "", 0}, {"https://s3", "", "ca.pem", 0},
		{"http://s3", "https://sts", "ca.pem", 0},
	} {
		cfg := conf.Default[conf.Broker]()
		cfg.BrokerName, cfg.ObjectStoreCAFile = "b", c.file
		cfg.ObjectStoreEndpoint, cfg.ObjectStoreRoleEndpoint = c.endpoint, c.roleEndpoint
		synctest.Test(t, func(t *testing.T) {
			core, logs := observer.New(zap.WarnLevel)
			checker := &Checker{
				Config: func() *conf.Broker { return cfg }, Clock: clock.Real{}, Log: zap.New(core),
				Objects: objstoretest.NewMem(),
			}
			go func() { _ = checker.Run(t.Context()) }()
			synctest.Wait()
			if got := logs.FilterMessageSnippet("objectStoreCAFile").Len(); got != c.warnings {
				t.Errorf("%v: got %d warnings", c, got)
			}
		})
	}
}
