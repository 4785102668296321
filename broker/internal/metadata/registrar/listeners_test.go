package registrar

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

type listenerNames string

func (n listenerNames) AppendFields(w *header.Writer) {
	if n != "" {
		w.String(routeext.ListenerNames, string(n))
	}
}

func TestNamesAreRegisteredAndMismatchesLoggedOnce(t *testing.T) {
	var listeners, registered atomic.Value
	serve := func(r *remoting.Request) error {
		own, _ := r.Ext(routeext.NamedAddresses)
		group, _ := r.Ext(routeext.NamedGroupAddresses)
		registered.Store(own + " " + group)
		return r.OK(listeners.Load().(listenerNames), nil)
	}
	router := remoting.NewRouter(zap.NewNop(), []remoting.Route{{Code: code.RegisterBroker, Serve: serve}})
	server := check.Must(remoting.NewServer(remoting.ServerConfig{Addr: "127.0.0.1:0"}, router, zap.NewNop()))
	group := lifecycle.New(t.Context())
	group.Go("name server", server.Run)
	defer func() { _ = group.Stop() }()
	r, c := newTestRegistrar()
	core, logs := observer.New(zap.WarnLevel)
	r.opts.Log, r.opts.Client = zap.New(core), remoting.NewClient(nil, nil)
	defer r.opts.Client.Close()
	s := r.server(server.Addr().String())
	for _, step := range []struct{ own, group, listeners, want string }{
		{"", "", "", ""},
		{"Out=h:1", "out=h:2;vpn=h:3", "", "ignores out;vpn "},
		{"Out=h:1", "out=h:2;vpn=h:3", "", ""},
		{"out=h:1", "", "out", ""},
		{"otu=h:1", "out=h:2", "out;vpn", "ignores otu lacks out;vpn "},
		{"otu=h:1", "", "out;vpn", ""},
		{"", "", "out", "lacks out "},
	} {
		c.NamedAddresses, c.NamedGroupAddresses = step.own, step.group
		listeners.Store(listenerNames(step.listeners))
		s.registerAll()
		check.Equal(t, "the registration", registered.Load(), any(step.own+" "+step.group))
		got := ""
		for _, entry := range logs.TakeAll() {
			kind := map[bool]string{true: "ignores", false: "lacks"}[strings.Contains(entry.Message, "ignores")]
			got += fmt.Sprint(kind, " ", entry.ContextMap()["names"], " ")
		}
		check.Equal(t, fmt.Sprint(step), got, step.want)
	}
}
