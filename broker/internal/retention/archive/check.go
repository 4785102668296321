package archive

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/cold/objstore"
)

const (
	// checkInterval is the time between two checks that succeed.
	checkInterval = 10 * time.Minute
	// checkTimeout is the time after which a check that has not ended counts as failed.
	checkTimeout = time.Minute
)

var errNoAnswer = errors.New("coldStorePath has not answered for a minute")

// objectStoreConfig returns the settings of the folder or bucket.
func objectStoreConfig(c *conf.ColdStore) objstore.Config {
	return objstore.Config{
		Location: c.ColdStorePath, Endpoint: c.ObjectStoreEndpoint, Region: c.ObjectStoreRegion,
		VirtualHost: c.ObjectStoreVirtualHost, CAFile: c.ObjectStoreCAFile,
		AccessKey: c.ObjectStoreAccessKey, SecretKey: c.ObjectStoreSecretKey, SessionToken: c.ObjectStoreSessionToken,
		CredentialsFile: c.ObjectStoreCredentialsFile,
		Role:            c.ObjectStoreRole, RoleEndpoint: c.ObjectStoreRoleEndpoint,
		RoleARN: c.ObjectStoreRoleArn, RoleTokenFile: c.ObjectStoreRoleTokenFile,
		Encryption: c.ObjectStoreEncryption, EncryptionKeyID: c.ObjectStoreEncryptionKeyId,
	}
}

// Checker tries this replica's access to cold storage, from the start and whatever its role. Without
// it, a wrong setting would show only after the first full segment or a failover.
type Checker struct {
	Config  func() *conf.Broker
	Clock   clock.Clock
	Log     *zap.Logger
	Objects objstore.Store // It is nil if none is configured.

	mu           sync.Mutex
	checks       int // The number that have ended.
	warning, err error
}

// Run checks until ctx ends.
func (c *Checker) Run(ctx context.Context) error {
	if c.Objects == nil {
		return nil
	}
	cfg := c.Config()
	usesTLS := !strings.HasPrefix(cfg.ObjectStoreEndpoint, "http:") ||
		strings.HasPrefix(cfg.ObjectStoreRoleEndpoint, "https:")
	if cfg.ObjectStoreCAFile != "" && !usesTLS {
		c.Log.Warn("objectStoreCAFile has no effect, and cold storage is reached without TLS; use an https:// endpoint")
	}
	archiver := &cold.Archiver{Objects: c.Objects, Cluster: cfg.BrokerClusterName, Group: cfg.BrokerName}
	// The name survives a restart, so that a check removes the object of an interrupted one.
	host, _ := os.Hostname()
	name := fmt.Sprintln(host, cfg.StorePathRootDir, cfg.ListenPort)
	for ended := 0; ; ended++ {
		overdue := c.Clock.AfterFunc(checkTimeout, func() { c.record(ended, nil, errNoAnswer) })
		warning, err := archiver.CheckAccess(ctx, name)
		overdue.Stop()
		if ctx.Err() != nil {
			return nil
		}
		c.record(ended+1, warning, err)
		wait := checkInterval
		if err != nil {
			wait = time.Duration(cfg.CleanResourceInterval) * time.Millisecond
		}
		if !clock.Sleep(ctx, c.Clock, wait) {
			return nil
		}
	}
}

// record keeps the state after a number of checks, unless a later one has ended, and logs a change.
func (c *Checker) record(checks int, warning, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case checks < c.checks:
		return
	case err != nil && c.err == nil:
		c.Log.Error("the check of cold storage has failed: this replica cannot write, read or delete a test object; "+
			"check coldStorePath and the credentials", zap.Error(err))
	case warning != nil && c.warning == nil:
		c.Log.Warn("cold storage works, but its credentials cannot be renewed or interrupted uploads cannot be "+
			"removed; it may fail later or waste space", zap.Error(warning))
	case err != nil: // The failure has been logged.
	case objstore.IsReadOnly(c.Objects): // It was only read.
	case c.err != nil || c.checks == 0:
		c.Log.Info("cold storage can be written, read and deleted", zap.Stringer("location", c.Objects))
	}
	c.checks = checks
	c.warning = warning
	c.err = err
}

// Failure returns the error of the last check.
func (c *Checker) Failure() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Status returns "ok", "pending", or "failed: " or "warning: " and the cause. It returns "" without
// an object store.
func (c *Checker) Status() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.Objects == nil:
		return ""
	case c.err != nil:
		return "failed: " + c.err.Error()
	case c.checks == 0:
		return "pending"
	case c.warning != nil:
		return "warning: " + c.warning.Error()
	}
	return "ok"
}
