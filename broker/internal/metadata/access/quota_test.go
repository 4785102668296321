package access

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/metadata/quota"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

func timers(user string, limit int64) []adminext.Quota {
	return []adminext.Quota{{Subject: "User:" + user, Limits: map[string]int64{"timers": limit}}}
}

func TestQuotasNeedAMaster(t *testing.T) {
	f := check.Must(open(t, conf.Auth{}, nil))
	check.Equal(t, "on a replica", f.UpdateQuotas(timers("a", 1)), brokerapi.ErrNotMaster)
	f.Start()
	check.NoError(t, f.UpdateQuotas(timers("a", 1)))
	check.Equal(t, "subjects", f.Quotas().Len(), 1)
}

func TestASnapshotReplacesTheQuotas(t *testing.T) {
	f, other := master(t, conf.Auth{}, nil), master(t, conf.Auth{}, nil)
	check.NoError(t, f.UpdateQuotas(timers("a", 7)))
	check.NoError(t, other.UpdateQuotas(timers("b", 1)))
	check.NoError(t, other.state.Decode(f.state.Encode(nil)))
	check.Equal(t, "quotas", fmt.Sprint(other.Quotas().All()), fmt.Sprint(timers("a", 7)))
}

func TestSubjectsWithQuotasAreLimited(t *testing.T) {
	f := master(t, conf.Auth{}, nil)
	for i := range maxQuotaSubjects {
		check.NoError(t, f.Quotas().Set(timers(fmt.Sprint(i), 1)[0]))
	}
	brokertest.Refused(t, f.UpdateQuotas(timers("more", 1)), code.InvalidParameter, "at most 100000")
	check.NoError(t, f.UpdateQuotas(timers("0", 2)))
	f.Quotas().Replace(new(quota.Table))
}
