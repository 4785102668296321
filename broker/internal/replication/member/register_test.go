package member

import (
	"context"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// registrationReply returns a controller's answer as a broker receives it.
func registrationReply(t *testing.T, h *header.RegisterBrokerToControllerResponse) *remoting.Reply {
	t.Helper()
	router := remoting.NewRouter(zap.NewNop(), []remoting.Route{{
		Code: code.ControllerRegisterBroker, Serve: func(r *remoting.Request) error { return r.OK(h, nil) },
	}})
	server, err := remoting.NewServer(remoting.ServerConfig{Addr: "127.0.0.1:0"}, router, zap.NewNop())
	check.NoError(t, err)
	run, client := lifecycle.New(context.Background()), remoting.NewClient(nil, nil)
	run.Go("server", server.Run)
	t.Cleanup(func() {
		client.Close()
		if err := run.Stop(); err != nil {
			t.Error(err)
		}
	})
	r, err := client.Call(t.Context(), server.Addr().String(), code.ControllerRegisterBroker, nil, nil)
	check.NoError(t, err)
	return r
}

// Below level 3, broker 1 lowers its minimum from 2 to 1 in what it believes to be epoch 4.
func TestDeposedMasterKeepsItsMinimum(t *testing.T) {
	for name, c := range map[string]struct {
		believed, answered           int64 // The master's id.
		toldEpoch, answerEpoch, want int32
	}{
		"it is still master":              {believed: 1, answered: 1, toldEpoch: 4, answerEpoch: 4, want: 1},
		"it is a replica":                 {believed: 2, answered: 2, toldEpoch: 4, answerEpoch: 4, want: 1},
		"another is master":               {believed: 1, answered: 2, toldEpoch: 4, answerEpoch: 5, want: 2},
		"nobody is master":                {believed: 1, toldEpoch: 4, want: 2},
		"it is master of a later epoch":   {believed: 1, answered: 1, toldEpoch: 4, answerEpoch: 6, want: 2},
		"its log has not learnt the role": {believed: 2, answered: 2, toldEpoch: 3, answerEpoch: 4, want: 2},
	} {
		m := New(Config{}, nil, &peer{}, vfs.NewMem(clock.Real{}), clock.Real{}, zap.NewNop())
		m.id.Store(1)
		m.promised.Store(2)
		m.toldEpoch.Store(c.toldEpoch)
		m.role = Role{Epoch: 4, Master: c.believed}
		var h header.RegisterBrokerToControllerResponse
		if c.answered != 0 {
			h.MasterBrokerID, h.MasterEpoch = header.Some(c.answered), header.Some(c.answerEpoch)
		}
		m.noteRegistered(&registration{wishes: wishes{minInSync: 1}}, registrationReply(t, &h))
		if got := m.MinInSync(); got != c.want {
			t.Errorf("%s: the minimum is %d, want %d", name, got, c.want)
		}
	}
}

func TestStoreTakesItsOwnIDAgain(t *testing.T) {
	s := newScripted(t)
	refusal := fields{"otherStore": "true", "replicaId": "7"}
	s.answer(code.ControllerRegisterBroker, script{code: code.ControllerBrokerIDInvalid, h: refusal})
	check.Equal(t, "it asks for a new id", s.register(t.Context()).otherStore, false)
	own, _, err := s.files.load(s.cfg.Cluster, s.cfg.Name)
	check.NoError(t, err)
	check.Equal(t, "ids", [3]int64{s.ID(), own.id, s.store.get().Replica}, [3]int64{7, 7, 7})
}
