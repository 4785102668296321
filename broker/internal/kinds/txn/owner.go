package txn

import (
	"errors"
	"slices"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// Any producer of a topic can join any producer group, and can name any offset. A check
// therefore goes only to a producer that may decide the transaction, and only such a producer's
// decision counts. access.Owners.MayDecide says which those are.

var errForeign = code.New(code.NoPermission, "the transaction belongs to another user")

// checkOwner returns the reason why the caller may not decide a transaction, or nil.
func (s *Service) checkOwner(call *brokerapi.Call, x *transaction) error {
	if !s.deps.Owners.Restricts(call.User) {
		return nil
	}
	owner, err := s.ownerOf(x, call.MayBlock)
	if err == nil && !s.deps.Owners.MayDecide(call.User, owner) {
		return errForeign
	}
	return err
}

// deciders returns those members of a transaction's producer group that may decide it.
func (s *Service) deciders(x *transaction, members []session.Member) ([]session.Member, error) {
	isRestricted := func(m session.Member) bool { return s.deps.Owners.Restricts(m.User()) }
	if !slices.ContainsFunc(members, isRestricted) {
		return members, nil
	}
	owner, err := s.ownerOf(x, true)
	isForeign := func(m session.Member) bool { return !s.deps.Owners.MayDecide(m.User(), owner) }
	return slices.DeleteFunc(slices.Clone(members), isForeign), err
}

// ownerOf returns the key of a transaction's owner, which a checkpoint does not hold. A transaction whose
// half message is lost has none, and can only be ended.
func (s *Service) ownerOf(x *transaction, mayBlock bool) (string, error) {
	if x.owner != "" {
		return x.owner, nil
	}
	var v message.View
	switch _, err := s.read(x, mayBlock, nil, &v); {
	case errors.Is(err, journal.ErrLost):
		return "", nil
	case err != nil:
		return "", err
	}
	return rocketmq.OwnerOf(string(v.Topic()), v.Properties(), "").User, nil
}
