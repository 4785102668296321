package rpc

import (
	"github.com/castor-mq/castor/broker/internal/metadata/history"
	"github.com/castor-mq/castor/broker/internal/undelete"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
)

// UndeleteHandlers serves the restoration of deleted topics and consumer groups.
type UndeleteHandlers struct {
	Service *undelete.Service
	Guard   *Guard
}

// List serves LIST_DELETIONS. It leaves out what the caller may neither get nor delete.
func (x *UndeleteHandlers) List(r *remoting.Request, q *adminext.DeletionQuery) error {
	caller, err := x.Guard.Authenticate(r)
	if err != nil {
		return err
	}
	list, err := x.Service.List(*q, func(subject string) bool {
		return x.Guard.Access.Allows(&caller, auth.OfSubject(subject), auth.Get|auth.Delete)
	})
	return replyJSONUnless(r, &list, err)
}

// Undo serves UNDO_DELETION.
func (x *UndeleteHandlers) Undo(r *remoting.Request, u *adminext.Restoration) error {
	d, err := x.Service.Undo(*u, x.Guard.LimitedOwner(r))
	return replyJSONUnless(r, &d, err)
}

// restoration states the request, because a large topic comes back after its answer.
func (*Subjects) restoration(u *adminext.Restoration) []history.Subject {
	return []history.Subject{{Name: u.Subject, Watch: stating(history.Values{"restored": "true"})}}
}

// Unsubscribe serves END_SUBSCRIPTION.
func (x *UndeleteHandlers) Unsubscribe(r *remoting.Request, u *adminext.Unsubscription) error {
	return replyJSONUnless(r, u, x.Service.Unsubscribe(u))
}

func (*Subjects) unsubscription(u *adminext.Unsubscription) []history.Subject {
	if u.DryRun {
		return nil
	}
	return inTopic(u.Group, u.Topic, stating(history.Values{"subscribed": "false"}))
}
