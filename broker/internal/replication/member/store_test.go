package member

import (
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/testkit/check"
)

const storePath = "/castor.identity"

// withStoreFile returns a member that does not run, and the number of its calls of Disown.
func withStoreFile(t *testing.T, text string, logEnd int64) (m *Member, disowned *int) {
	t.Helper()
	disk, disowned := vfs.NewMem(clock.Real{}), new(int)
	check.NoError(t, disk.WriteFileAtomic(storePath, []byte(text)))
	disown := func() error { *disowned++; return nil }
	cfg := Config{IdentityFile: "/brokerIdentity", Election: Election{File: storePath, Disown: disown}}
	return New(cfg, nil, &peer{vitals: Vitals{MaxOffset: logEnd}}, disk, clock.Real{}, zap.NewNop()), disowned
}

func TestStoreWithADamagedIdentityIsANewReplica(t *testing.T) {
	flipped := strings.Replace(string(codec.SealJSON([]byte(`{"Store":7,"Known":{"Group":8}}`))), "8", "9", 1)
	for _, text := range []string{
		``, `{"Store":7`, `{}`, `{"Store":9223372036854775808}`, `{"Store":7,"Replica":-1}`,
		`{"Store":7,"Known":{"Group":9223372036854775808}}`, `{"Store":7,"Known":{"Epoch":-1}}`, flipped,
	} {
		m, _ := withStoreFile(t, text, 100)
		_, _, err := m.loadIdentity()
		if id := m.store.get(); err != nil || id.Store == 0 || id.Store == 7 || id.Known.Group != 0 {
			t.Errorf("%s: %+v, %v", text, id, err)
		}
		check.Equal(t, "the file that is kept", string(check.Must(m.files.fs.ReadFile(storePath+".damaged"))), text)
	}
}

func TestBrokerIdentityIsRestoredOnlyForTheStoresOwnBroker(t *testing.T) {
	for _, text := range []string{"", "c#", "c#c#2"} {
		for broker, restored := range map[string]bool{"c#b": true, "c#c": false, "": false} {
			m, _ := withStoreFile(t, `{"Store":7,"Replica":2,"Broker":"`+broker+`"}`, 100)
			m.cfg.Cluster, m.cfg.Name, m.files.path = "c", "b", "/brokerIdentity"
			check.NoError(t, m.files.fs.WriteFileAtomic(m.files.path, []byte(text)))
			_, _, err := m.loadIdentity()
			check.Equal(t, "the start succeeds", err == nil, restored)
			check.Equal(t, "restored", string(check.Must(m.files.fs.ReadFile(m.files.path))) == "c#b#2", restored)
		}
	}
}

func TestStoreIdentityFollowsTheOtherFiles(t *testing.T) {
	known := election.Membership{Group: 9, Epoch: 1}
	for name, c := range map[string]struct {
		own      *identity
		logEnd   int64
		replica  int64 // Zero means that the store has a new id too.
		group    uint64
		disowned int
	}{
		"nothing is removed":           {own: &identity{id: 2}, logEnd: 100, replica: 2, group: 9},
		"brokerIdentity is of another": {own: &identity{id: 5}, logEnd: 100, replica: 2, group: 9},
		"brokerIdentity is removed":    {logEnd: 100, group: 9},
		"the log is removed":           {own: &identity{id: 2}, disowned: 1},
	} {
		m, disowned := withStoreFile(t, `{"Store":7,"Replica":2,"Known":`+election.Encode(known)+`}`, c.logEnd)
		m.store.fs, m.store.path = m.files.fs, storePath
		check.NoError(t, m.store.load(m.log))
		own, err := m.reconcile(c.own)
		if err != nil || (own == nil) != (c.own == nil) || own != nil && own.id != 2 {
			t.Errorf("%s: identity %v, %v", name, own, err)
		}
		got := m.store.get()
		if got.Store == 0 || (got.Store == 7) != (c.replica != 0) || got.Replica != c.replica ||
			got.Known.Group != c.group || *disowned != c.disowned {
			t.Errorf("%s: %+v, disowned %d times", name, got, *disowned)
		}
	}
}

func TestNewStoreJoinsItsGroupWithoutAskingAgain(t *testing.T) {
	m, _ := withStoreFile(t, "", 0)
	var report election.Report
	m.cfg.Election.Report = func() election.Report { return report }
	m.noteMembership(&election.Membership{Group: 9, Epoch: 1, Master: 1})
	for _, want := range []uint64{0, 9} {
		if m.CaughtUp(); m.GroupID() != want {
			t.Errorf("after %+v the store belongs to group %d, want %d", report, m.GroupID(), want)
		}
		report.Continuous = true
	}
}
