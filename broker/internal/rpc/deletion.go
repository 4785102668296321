package rpc

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// maxWaitingLists bounds the lists that wait for an earlier one.
const maxWaitingLists = 64

// DeletionHandlers serves deletions by list. Java: AdminBrokerProcessor of 5.5.1.
type DeletionHandlers struct {
	Meta   *meta.Catalog
	Config func() *conf.Broker
	Clock  clock.Clock

	serving context.Context // Ends when the server stops.
}

// Topics serves DELETE_TOPIC_IN_BROKER_LIST.
func (x *DeletionHandlers) Topics(r *remoting.Request, list *body.TopicList) error {
	pause, _ := x.Config().DeletionPauses()
	remove := func(name string) error { return x.Meta.DeleteTopic(name, reachOf(r)) }
	return replyEmpty(r, x.deleteAll("topic", list.TopicList, pause, x.Meta.CheckDeletion, remove))
}

// Groups serves DELETE_SUBSCRIPTION_GROUP_LIST.
func (x *DeletionHandlers) Groups(r *remoting.Request, list *adminext.GroupDeletion) error {
	check := func(name string) error {
		if strings.TrimSpace(name) == "" {
			return code.New(code.InvalidParameter, "The specified group name is blank.")
		}
		return nil
	}
	remove := func(name string) error { return x.Meta.DeleteGroup(name, list.CleanOffset, reachOf(r)) }
	_, pause := x.Config().DeletionPauses()
	return replyEmpty(r, x.deleteAll("group name", list.Names, pause, check, remove))
}

// deleteAll checks every name, and then removes each once. An interrupted list can be sent again.
func (x *DeletionHandlers) deleteAll(
	kind string, names []string, pause time.Duration, check, remove func(string) error,
) error {
	switch n := len(names); {
	case n == 0:
		return code.New(code.InvalidParameter, "The specified %s list is blank.", kind)
	case n > meta.MaxBatch:
		return code.New(code.InvalidParameter,
			"%d names are too many for one request, the limit is %d", n, meta.MaxBatch)
	}
	for _, name := range names {
		if err := check(name); err != nil {
			return err
		}
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	next := x.Clock.Now()
	for i, name := range names {
		if wait := next.Sub(x.Clock.Now()); wait > 0 {
			clock.Sleep(x.serving, x.Clock, wait)
		}
		if x.serving.Err() != nil {
			return code.New(code.ServiceNotAvailable, "the broker is stopping after %d of %d deletions", i, len(names))
		}
		next = x.Clock.Now().Add(pause)
		if err := remove(name); err != nil {
			return err
		}
	}
	return nil
}
