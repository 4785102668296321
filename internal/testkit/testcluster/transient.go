package testcluster

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// These are the errors that check.Succeeds may repeat while a cluster changes.
var (
	// NoMaster is the refusal of a broker whose group has no master that serves, as during a start or
	// an election.
	NoMaster = Refused(code.ServiceNotAvailable)
	// NoRoute is the refusal of a name server at which no broker has registered a topic yet.
	NoRoute = Refused(code.TopicNotExist)
	// NotListening is the error of a connection to a server that has not opened its port yet.
	NotListening = check.Is(syscall.ECONNREFUSED)
)

// Refused matches a server's refusal with a response code.
func Refused(want code.Response) check.Transient {
	return func(err error) bool {
		refusal, ok := errors.AsType[*code.Error](err)
		return ok && refusal.Code == want
	}
}

// AwaitRoute waits until the name server has a route for each topic. A broker registers a topic with
// its brokerName, so that name waits for its first registration.
func (c *Cluster) AwaitRoute(topics ...string) {
	c.T.Helper()
	for _, topic := range topics {
		check.Succeeds(c.T, func() error {
			_, err := c.Call(c.Names, code.GetRouteInfoByTopic, &header.GetRouteInfoRequest{Topic: topic}, nil)
			return err
		}, NoRoute)
	}
}

// CopyStore replaces a folder with a copy of the store of a broker that runs. It begins again if the
// broker has renamed or deleted a file meanwhile.
func CopyStore(t testing.TB, b *Server, to string) {
	t.Helper()
	check.Succeeds(t, func() error {
		check.NoError(t, os.RemoveAll(to))
		return os.CopyFS(to, os.DirFS(b.StorePath()))
	}, check.Is(fs.ErrNotExist))
}
