package reconcile

import (
	"cmp"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/remoting/code"
)

// differingProtection returns a setting in which one of two brokers is weaker than the other, or
// "". Groups reconcile only if there is no such setting, because the weaker group would pass on
// definitions that an unauthorized client has written there.
func differingProtection(a, b auth.Protection) string {
	if gaps := append(a.Gaps(b), b.Gaps(a)...); len(gaps) > 0 {
		return gaps[0].Key
	}
	return ""
}

// needsProof reports whether callers must prove that they belong to the cluster. They must if this
// broker has users or access control.
func (s *Service) needsProof() bool { return s.deps.Definitions.Table.HasUsers() || s.deps.Guarded() }

// disabledReason returns the reason why this group does not reconcile, or "".
func (s *Service) disabledReason() string {
	if s.needsProof() && !s.deps.Enforced() && s.deps.Inner().AccessKey == "" {
		return "it has users or access control, but neither a clusterSecretFile in enforcing mode " +
			"nor innerClientAuthenticationCredentials"
	}
	return ""
}

// admit decodes a request, and returns the envelope for its answer. fromMember says whether the
// connection has proved membership of the cluster.
func (s *Service) admit(request []byte, fromMember bool) (q question, e envelope, _ error) {
	if reason := s.disabledReason(); reason != "" {
		return q, e, code.New(code.RequestCodeNotSupported, "%s shares no definitions: %s", s.self, reason)
	}
	refuse := func(reason any) error {
		return code.New(code.NoPermission, "%s refuses to share definitions with the caller: %v", s.self, reason)
	}
	if len(request) > maxQuestionBytes {
		return q, e, refuse("the request is too large")
	}
	if len(request) > 0 && request[0] == sealed {
		e = newEnvelope(s.deps.Inner())
	}
	if err := e.unwrap(request, nil, &q); err != nil {
		return q, e, refuse(err)
	}
	c := s.deps.Config()
	switch differing := differingProtection(q.Protection, auth.ProtectionOf(&c.Auth)); {
	case e.key == nil && !fromMember && s.needsProof():
		return q, e, refuse("the caller has neither the clusterSecretFile nor the innerClientAuthenticationCredentials")
	case q.Cluster != c.BrokerClusterName:
		return q, e, refuse("the caller has another brokerClusterName")
	case differing != "":
		return q, e, refuse("the caller has other access control than this broker group; compare their " + differing)
	case q.Digests != nil && !q.isValidPageRequest():
		return q, e, refuse("the request's digests are malformed")
	}
	return q, e, nil
}

// Answer serves EXCHANGE_DEFINITIONS. A request for entries yields brokerapi.ErrWouldBlock unless
// mayBlock is set.
func (s *Service) Answer(request []byte, fromMember, mayBlock bool) ([]byte, error) {
	q, e, err := s.admit(request, fromMember)
	if err != nil {
		return nil, err
	}
	// The root is read last, so it covers every entry that this broker had when it began to serve.
	a := answer{
		Serving: s.deps.Gate.IsOpen() && s.deps.Journal.Active() != nil && !s.deps.Definitions.Forked(),
		Holds:   !s.deps.Gate.IsOpen(), Checked: s.checked.Load(),
		Group: s.self, Root: s.deps.Definitions.Table.Root(), NowMs: s.deps.Definitions.Clock.NowMs(),
		Leaving: s.deps.Leaving(),
	}
	if q.Digests == nil {
		s.noteAnnouncement(q, a.Root)
	} else if !mayBlock {
		return nil, brokerapi.ErrWouldBlock
	} else {
		a.Entries, a.Next = s.page(q.Digests, q.From, e.key != nil || fromMember)
	}
	// The identity is read after the page, so the asker notices if this group has joined another cluster.
	a.Identity = s.deps.Definitions.Table.Identity()
	a.Unlisted = !s.isMember(q.Group)
	return e.wrap(a, request), nil
}

// page encodes entries of the buckets that differ. A page ends between two buckets unless a bucket
// is huge, so that a user travels with its rules. Users are left out unless the caller has proved
// that it belongs to the cluster.
func (s *Service) page(digests []byte, from cursor, proven bool) (page []byte, next cursor) {
	type item struct {
		definition.ID
		definition.Entry
	}
	limit := cmp.Or(s.deps.PageBytes, pageBytes)
	for next = from; next.Bucket < definition.Buckets && len(page) < limit; next = (cursor{Bucket: next.Bucket + 1}) {
		var items []item
		s.deps.Definitions.Table.EachDiffering(next.Bucket, digests, func(id definition.ID, e definition.Entry) {
			items = append(items, item{id, e})
		})
		for ; next.Skip < len(items); next.Skip++ {
			if len(page) > 4*limit {
				return page, next
			}
			it := items[next.Skip]
			password := ""
			// The password is read after the entry, so it is never the older of the two. If the user
			// was deleted meanwhile, a later exchange brings the tombstone. The user's rules are
			// sent even if no key decrypts the password, so that a missing key delays no
			// revocation.
			if it.Kind == definition.User && it.Part == definition.Head && it.Exists() {
				if password = s.deps.Password(it.Name); password == "" {
					continue
				}
			}
			if proven || it.Kind != definition.User {
				page = codec.AppendString(definition.Append(page, it.ID, it.Entry), password)
			}
		}
	}
	return page, next
}
