package registrar

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster/paging"
	"github.com/castor-mq/castor/internal/identity"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// smallTable is the number of topics up to which a periodic registration repeats them all. That also
	// restores a route that someone has deleted from a name server which is not Castor's.
	smallTable = 256
	// pageStep is the distance between the versions of two pages. Permissions and the standby name use
	// the increments below it.
	pageStep = 16
)

// page is an encoded request.
type page struct {
	*request
	data []byte
}

// split encodes a request in pages of at most so many topics, each of which fits a frame. Only the last
// has the request's version, because Java's name server skips the known topics of a known version.
func (q *request) split(topics int) []page {
	if len(q.topics) <= topics {
		if data := q.body(); len(data) <= paging.MaxBytes || len(q.topics) <= 1 {
			return []page{{q, data}}
		}
		topics = len(q.topics) / 2
	}
	parts := slices.Collect(slices.Chunk(slices.Sorted(maps.Keys(q.topics)), topics))
	pages := make([]page, len(parts))
	for i, names := range parts {
		part := *q
		part.page = i + 1
		part.pages = len(parts)
		part.version.Timestamp += pageStep * int64(len(parts)-part.page)
		part.topics = make(map[string]body.TopicConfig, len(names))
		part.mappings = map[string]body.TopicQueueMappingInfo{}
		for _, name := range names {
			part.topics[name] = q.topics[name]
			if mapping, ok := q.mappings[name]; ok {
				part.mappings[name] = mapping
			}
		}
		pages[i] = page{&part, part.body()}
		if len(pages[i].data) > paging.MaxBytes && topics > 1 {
			return q.split(topics / 2)
		}
	}
	return pages
}

// sendLocked registers a table of any size, and returns the last response.
func (s *nameServer) sendLocked(req *request) (reply *remoting.Reply, err error) {
	req.renewal = s.brokerAddr != ""
	pages := req.split(s.pageTopicsLocked(req))
	for i, p := range pages {
		if reply, err = s.call(code.RegisterBroker, p.request, p.data); err != nil {
			s.noteRefusal(req, reply)
			return nil, err
		}
		if _, staged := reply.Ext(routeext.Staged); i == 0 && len(pages) > 1 && req.complete && !staged {
			if reply, err = s.replaceTable(req, p); err != nil {
				return nil, err
			}
		}
	}
	s.sentVersion = req.version
	s.r.opts.Refusals.Set(s.addr, req.claimant(), identity.Unknown)
	return reply, nil
}

// noteRefusal remembers the owner of the broker name, if the reply to a failed registration states
// one.
func (s *nameServer) noteRefusal(req *request, reply *remoting.Reply) {
	if reply == nil {
		return
	}
	text, _ := reply.Ext(routeext.RefusedFor)
	if owner, err := strconv.ParseUint(text, 10, 64); err == nil {
		s.r.opts.Refusals.Set(s.addr, req.claimant(), owner)
	}
}

// pageTopicsLocked returns the most topics that one page of a request may have.
func (s *nameServer) pageTopicsLocked(req *request) int {
	if s.r.opts.Config().EnableSingleTopicRegister && !s.extended {
		return len(req.topics) // The name server may take each page for the whole table.
	}
	return cmp.Or(s.r.opts.PageTopics, paging.MaxRows)
}

// replaceTable removes the deleted topics from a name server of Apache RocketMQ, which takes each
// page for an addition. It needs the whole table in one request, so that is compressed. This form lacks
// the flags of topics, so the pages still follow, beginning again with the first.
func (s *nameServer) replaceTable(req *request, first page) (*remoting.Reply, error) {
	whole := *req
	whole.Compressed = true
	whole.version.Timestamp += pageStep * int64(first.pages)
	err := remoting.ErrTooLarge
	if data := whole.body(); len(data) <= paging.MaxBytes {
		_, err = s.call(code.RegisterBroker, &whole, data)
	}
	if err != nil && s.r.ctx.Err() == nil {
		s.log.Warn("a name server has not taken all topics at once, so it may keep the routes of deleted ones; "+
			"use a current Castor name server", zap.Error(err))
	}
	return s.call(code.RegisterBroker, first.request, first.data)
}

func (s *nameServer) call(rc code.Request, h header.Appender, data []byte) (*remoting.Reply, error) {
	ctx, cancel := context.WithTimeout(s.r.ctx, millis(s.r.opts.Config().RegisterBrokerTimeoutMills))
	defer cancel()
	reply, err := s.r.opts.Client.Call(ctx, s.addr, rc, h, data)
	if err != nil {
		return nil, err
	}
	return reply, reply.Err()
}

// basis is everything from which a registration is built.
type basis struct {
	config       *conf.Broker
	role         Role
	version      body.DataVersion
	addr, haAddr string
}

// renew is the periodic registration. It does not repeat a large table that the name server still has.
func (s *nameServer) renew() {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := &s.r.opts
	now := basis{o.Config(), o.Role(), o.TopicsVersion(), s.r.Addr(), o.HAAddr()}
	if now == s.renewed && s.topics > smallTable && s.accepted.Load() != nil && s.hasVersionLocked(now) {
		s.standby.current = false
		return
	}
	s.registerAllLocked()
	s.renewed = now
}

// hasVersionLocked reports whether the name server has the version that it was sent last.
func (s *nameServer) hasVersionLocked(b basis) bool {
	reply, err := s.call(code.QueryDataVersion, &header.QueryDataVersionRequest{
		ClusterName: b.config.BrokerClusterName, BrokerName: b.config.BrokerName, BrokerAddr: b.addr,
		BrokerID: b.role.ID,
	}, fastjson.Marshal(&s.sentVersion))
	if err != nil {
		return false
	}
	changed, _ := reply.Ext("changed")
	return changed == "false"
}
