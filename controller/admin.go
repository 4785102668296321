package controller

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	pb "go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/identity"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func (s *Server) cleanBrokerData(r *remoting.Request, h *header.CleanControllerBrokerDataRequest) error {
	if err := checkLengths(h.ClusterName, h.BrokerName); err != nil {
		return err
	}
	if s.shouldForward(r) {
		return s.forward(r)
	}
	if hasUncheckedName(r) && !r.OnLane() {
		return s.admin.Redo()
	}
	decision := s.decisionOf(r)
	before := s.groupOf(h.BrokerName)
	c := &Clean{Cluster: h.ClusterName, Name: h.BrokerName, Living: h.IsCleanLivingBroker, Alive: s.living(h.BrokerName)}
	if text := strings.TrimSpace(h.BrokerControllerIdsToClean); text != "" {
		for _, word := range strings.SplitN(text, ";", maxReplicas+1) {
			id, err := strconv.ParseInt(strings.TrimSpace(word), 10, 64)
			if err != nil || len(c.IDs) == maxReplicas {
				return code.New(code.ControllerInvalidCleanBrokerMetadata, "Please set the option -b according to the format: ids separated by semicolons, at most %d", maxReplicas)
			}
			c.IDs = append(c.IDs, id)
		}
	}
	peer := r.Conn.RemoteAddr()
	return s.change(r, c, nil, func(w call, res Result) {
		s.recordChange(decision, before, res.Group)
		s.log.Warn("broker metadata removed on an operator's request", zap.String("broker", c.Name),
			zap.Int64s("ids", c.IDs), zap.Bool("living", c.Living), zap.String("peer", peer))
		w.ok(nil, nil)
	})
}

func (s *Server) getConfig(r *remoting.Request) error { return r.OK(nil, conf.Text(s.cfg.Load())) }

// updateConfig changes the file first: what is in force after it would also be so after a restart. The members of the quorum
// are no matter of one controller's file; naming them asks the leader to change the quorum.
func (s *Server) updateConfig(r *remoting.Request) error {
	properties, err := conf.ParseProperties(r.Body)
	if err != nil {
		return code.New(code.InvalidParameter, "%v", err)
	}
	if i := slices.IndexFunc(properties, func(p conf.Property) bool { return p.Key == "controllerDLegerPeers" }); i >= 0 {
		if len(properties) > 1 {
			return code.New(code.InvalidParameter, "controllerDLegerPeers changes the quorum; change the other keys on their own")
		}
		return s.wantMembers(r, properties[i].Value)
	}
	next, changed, err := conf.Update(s.cfg.Load(), r.Body)
	switch {
	case errors.Is(err, conf.ErrDenied):
		return code.New(code.NoPermission, "Can not update config in black list.")
	case err != nil:
		return code.New(code.InvalidParameter, "%v", err)
	case len(changed) == 0:
		return r.OK(nil, nil)
	}
	if next.ConfigStorePath != "" {
		if err := conf.EditFile(s.fs, next.ConfigStorePath, conf.Values(next, changed)); err != nil {
			return fmt.Errorf("the configuration file cannot be written, so the change was not made: %w", err)
		}
	}
	s.cfg.Store(next)
	s.look()
	s.log.Info("configuration changed", zap.Strings("keys", changed), zap.String("peer", r.Conn.RemoteAddr()))
	return r.OK(nil, nil)
}

func (s *Server) wantMembers(r *remoting.Request, text string) error {
	members, err := parseMembers(text)
	if err != nil {
		return code.New(code.InvalidParameter, "controllerDLegerPeers: %v", err)
	}
	if s.shouldForward(r) {
		return s.forward(r)
	}
	if seen, partial := r.Ext(adminext.KnownMembersField); partial {
		return s.addMembers(r, members, seen)
	}
	peer := r.Conn.RemoteAddr()
	return s.change(r, &WantMembers{members}, nil, func(w call, _ Result) {
		s.log.Warn("a change of the quorum's members was requested; the leader changes them one at a time",
			zap.String("members", text), zap.String("peer", peer))
		w.ok(nil, nil)
	})
}

// addMembers is wantMembers for a controller that asks for its own place. It keeps the members that the
// sender has not seen, because another controller may be joining at the same time.
func (s *Server) addMembers(r *remoting.Request, members []Member, seenText string) error {
	seen, err := parseMembers(seenText)
	if err != nil {
		return code.New(code.InvalidParameter, "%s: %v", adminext.KnownMembersField, err)
	}
	n, w := s.node, s.park(r)
	done := func(res Result, err error) {
		switch {
		case err != nil:
			w.refused(err, nil)
		case res.Err != nil:
			w.refused(res.Err, nil)
		default:
			w.ok(nil, nil)
		}
	}
	if !n.post(func() {
		if !n.appliedAll() { // A pending entry could want another member.
			done(Result{}, errBusy)
			return
		}
		wanted := withUnseen(members, seen, slices.Concat(n.members(), n.state.quorum.Wanted))
		n.start(&WantMembers{wanted}, waiter{done: done, since: n.Clock.Now()})
	}) {
		done(Result{}, errBusy)
	}
	return nil
}

// withUnseen adds to wanted those of the present members whose ids are not in seen.
func withUnseen(wanted, seen, present []Member) []Member {
	for _, m := range present {
		if !slices.ContainsFunc(slices.Concat(wanted, seen), func(other Member) bool { return other.ID == m.ID }) {
			wanted = append(wanted, m)
		}
	}
	return wanted
}

// fromController takes what other controllers say. Who belongs to another quorum, or to none, is refused.
func (s *Server) fromController(r *remoting.Request) error {
	e, err := parseEnvelope(r.Body)
	if err == nil && identity.Differ(e.Cluster, s.store.cluster.Load()) {
		s.node.doubt.Send()
	}
	switch {
	case err == nil && e.To != s.node.id:
		err = fmt.Errorf("%w: meant for another controller", errStranger)
	case err == nil && e.What != whatHello && e.What != whatRejoin &&
		(e.Cluster != s.store.cluster.Load() || e.Cluster == 0):
		err = fmt.Errorf("%w: sent by a controller of another quorum", errStranger)
	}
	if err != nil {
		return s.stranger(err)
	}
	sender, err := parsePeerInfo(r)
	if err != nil {
		return s.stranger(err)
	}
	tooOld := s.checkPeer(sender)
	if e.What == whatHello {
		g := s.node.greet(e.From)
		if tooOld != nil { // It would take an error for an absent quorum, and might found another one.
			g.Standing = Stranger
		}
		return r.OK(nil, g.encode())
	}
	if tooOld != nil {
		return s.stranger(tooOld)
	}
	switch e.What {
	case whatRejoin:
		s.readmit(s.park(r), e.From)
		return nil
	case whatRaft:
		var msgs []*pb.Message
		if msgs, err = e.messages(); err == nil {
			s.node.stepFrom(e.Cluster, e.From, sender, msgs)
		}
	case whatFence:
		s.acceptFence()
	case whatTwin:
		err = s.takeTwin(e.Content)
	case whatReport:
		var seen *Report
		s.node.view(func(st *State) { seen, err = st.report(e) })
		if err == nil {
			s.observe(seen)
		}
	}
	if err != nil {
		return s.stranger(err)
	}
	return r.OK(nil, nil)
}

func (s *Server) readmit(w call, id uint64) {
	s.node.readmit(id, func(answer readmission, err error) {
		if err != nil {
			w.refused(err, nil)
			return
		}
		text, _ := json.Marshal(answer) // Numbers and bytes always encode.
		w.ok(nil, text)
	})
}

func (s *Server) stranger(err error) error {
	s.metrics.strangers.Inc()
	return code.New(code.NoPermission, "%v", err)
}
