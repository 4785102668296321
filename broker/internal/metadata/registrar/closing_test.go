package registrar

import (
	"sync/atomic"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

func TestNoRegistrationFollowsALostQuestionForNotes(t *testing.T) {
	var addr string
	var questions, registrations atomic.Int32
	r, _ := newTestRegistrar()
	r.opts.Client = remoting.NewClient(nil, nil)
	router := remoting.NewRouter(zap.NewNop(), []remoting.Route{
		{Code: code.GetKVListByNamespace, Serve: func(req *remoting.Request) error {
			if questions.Add(1) == 1 {
				r.opts.Client.Abort(addr)
			}
			return code.New(code.QueryNotFound, "there is no note")
		}},
		{Code: code.RegisterBroker, Serve: func(req *remoting.Request) error {
			registrations.Add(1)
			return req.OK(nil, nil)
		}},
	})
	server := check.Must(remoting.NewServer(remoting.ServerConfig{Addr: "127.0.0.1:0"}, router, zap.NewNop()))
	addr = server.Addr().String()
	group := lifecycle.New(t.Context())
	group.Go("name server", server.Run)
	t.Cleanup(func() { r.opts.Client.Close(); _ = group.Stop() })
	for want := range int32(2) {
		r.server(addr).registerAll()
		check.Equal(t, "registrations", registrations.Load(), want)
	}
}
