package pass

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

var ours, next, theirs = strings.Repeat("a", keyChars), strings.Repeat("b", keyChars), strings.Repeat("c", keyChars)

// server is a keeper that can restart.
type server struct {
	*Keeper
	t *testing.T
}

func withServer(t *testing.T, test func(*server)) {
	dir := filepath.Join(t.TempDir(), "membership")
	synctest.Test(t, func(t *testing.T) {
		test(&server{OpenKeeper(vfs.OS{}, dir, false, clock.Real{}, zap.NewNop()), t})
	})
}

func (s *server) restart(permissive bool) {
	check.NoError(s.t, s.writer.Flush())
	s.Keeper = OpenKeeper(vfs.OS{}, s.dir, permissive, clock.Real{}, zap.NewNop())
}

// beat sends a broker's heartbeat.
func (s *server) beat(what string, p Pass, admitted bool) {
	s.t.Helper()
	check.Equal(s.t, what, s.Admits(Parse(p.String()), true, "peer"), admitted)
}

func TestClosedServerBelievesNoStrangerEvenAfterARestart(t *testing.T) {
	withServer(t, func(s *server) {
		s.beat("the first broker", Pass{Demand: Close, Key: ours}, true)
		for range 2 {
			s.beat("no pass", Pass{}, false)
			for _, d := range []Demand{Close, Open, Wait, Nothing} {
				s.beat("another key", Pass{Demand: d, Key: theirs, Learned: []string{next}}, false)
			}
			s.beat("a replica that has missed the upgrade", Pass{Demand: Wait, Key: ours}, true)
			time.Sleep(time.Hour)
			s.restart(false)
		}
		info := check.Must(os.Stat(filepath.Join(s.dir, fileName)))
		check.Equal(s.t, "the rights of others", info.Mode()&0o077, 0)
	})
}

func TestStrangerCannotCloseAServerInUse(t *testing.T) {
	for _, running := range []Pass{{}, {Demand: Open, Key: ours}, {Demand: Wait, Key: ours}} {
		withServer(t, func(s *server) {
			for range 3 {
				s.beat("the running broker", running, true)
				time.Sleep(time.Minute)
				s.beat("the stranger", Pass{Demand: Close, Key: theirs}, true)
				s.restart(false)
				s.beat("the stranger after a restart", Pass{Demand: Close, Key: theirs}, true)
				check.Equal(s.t, "closed", s.Closed(), false)
			}
			time.Sleep(2 * quietTime)
			s.beat("the protected broker", Pass{Demand: Close, Key: ours}, true)
			s.beat("the stranger of before", Pass{Demand: Open, Key: theirs}, false)
		})
	}
}

func TestFormerKeyIntroducesTheNextAndThenEnds(t *testing.T) {
	withServer(t, func(s *server) {
		old, changed := Pass{Demand: Close, Key: ours}, Pass{Demand: Close, Key: next, Former: []string{ours}}
		s.beat("the old user", old, true)
		for range 3 {
			time.Sleep(retireTime - time.Second)
			s.beat("a restarted broker", changed, true)
			s.beat("one that is not restarted yet", old, true)
		}
		s.beat("an empty replica", Pass{Demand: Nothing, Key: next}, true)
		time.Sleep(retireTime + time.Second)
		s.beat("another controller", Pass{Demand: Close, Learned: []string{ours, next}}, true)
		s.beat("a restarted broker", changed, true)
		s.beat("the deleted user", old, false)
	})
}

func TestControllerLearnsFromAnother(t *testing.T) {
	withServer(t, func(s *server) {
		s.beat("a closed controller", Pass{Demand: Close, Learned: []string{ours}}, true)
		s.beat("a stranger", Pass{}, false)
		check.Equal(s.t, "it can answer", s.Pass().Has(ours), true)
	})
}

func TestMemberOrOperatorOpensAServer(t *testing.T) {
	withServer(t, func(s *server) {
		s.beat("the first broker", Pass{Demand: Close, Key: ours}, true)
		s.beat("the checks are off", Pass{Demand: Open, Key: ours}, true)
		s.beat("a broker that still has them", Pass{Demand: Close, Key: ours}, true)
		s.beat("no pass", Pass{}, true)
	})
	withServer(t, func(s *server) {
		s.beat("the first broker", Pass{Demand: Close, Key: theirs}, true)
		s.restart(true)
		s.beat("another cluster", Pass{Demand: Close, Key: ours}, true)
		check.Equal(s.t, "closed", s.Closed(), false)
		s.restart(false)
		time.Sleep(quietTime)
		s.beat("that cluster", Pass{Demand: Close, Key: ours}, true)
		s.beat("the former one", Pass{Demand: Close, Key: theirs}, false)
	})
}

func TestHolderRemembersItsFormerKeys(t *testing.T) {
	dir := t.TempDir()
	var passes []Pass
	for _, user := range []string{"inner", "inner2", ""} {
		h := check.Must(OpenHolder(vfs.OS{}, dir))
		check.NoError(t, h.Use(user, "pw"))
		passes = append(passes, Parse(h.Pass(Close).String()))
	}
	check.Equal(t, "users have different keys", passes[0].Key != passes[1].Key, true)
	check.Equal(t, "the former key", passes[1].Has(passes[0].Key), true)
	check.Equal(t, "the key without a user", passes[2].Key, passes[1].Key)
}

func FuzzParse(f *testing.F) {
	f.Add(Pass{Close, ours, []string{next}, []string{theirs, next}}.String())
	f.Add("close;;;")
	f.Add("open;;,;")
	f.Fuzz(func(t *testing.T, text string) {
		p := Parse(text)
		if p.Has("") || len(p.keys()) > 2*maxKeys+1 || !reflect.DeepEqual(Parse(p.String()), p) {
			t.Errorf("%q is read as %v", text, p)
		}
	})
}
