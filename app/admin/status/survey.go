package status

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// Options selects the servers that Read examines.
type Options struct {
	// Cluster restricts the report to one cluster. Empty means all.
	Cluster string
	// Controllers are addresses of a quorum to examine besides those that the brokers name.
	Controllers []string
	// WithoutAlerts spares the brokers their evaluation, and leaves out the clients' path. Alerts and
	// problems are then incomplete.
	WithoutAlerts bool
	// CompareSettings adds the result of DifferingSettings, which costs more than the rest.
	CompareSettings bool
	// JudgeConsumers adds the verdicts on the consumer groups, for which the masters measure all of them.
	JudgeConsumers bool
	// Prober sends a message along the clients' paths, unless it is nil or WithoutAlerts is set.
	Prober *Prober
}

// survey holds the responses from which a Status is derived.
type survey struct {
	cluster     string // Empty for all.
	now         time.Time
	nameServers []NameServerStatus
	health      []routeext.Health // By name server.
	controllers []cluster.Controller
	rivals      []adminext.Condition // See separateRivals.
	holds       []Reason             // One problem for each held topic.
	brokers     []*brokerReport
	quorums     []*quorumReport
	retired     map[string]string // By name, the retired groups that are not registered.

	drainedHosts []string // As adminclient.HostOf returns them.

	routes       []*routeTable // Those of nameServers come first.
	addresses    []*groupAddress
	proxies      []*ProxyStatus
	certificates []certificateReport
	probes       probeOutcomes

	misplacedBefore []string // The groups whose floating IP was misplaced at the first look.

	namedAddrs      map[string]string // From a broker's main address to that of the survey's listener.
	addressProblems []routeext.AddressProblem
}

type brokerReport struct {
	adminclient.Broker
	adminclient.BrokerState
	registered  bool // A name server lists the broker.
	err         error
	controllers []string // Empty unless the broker runs in controller mode.

	replica *body.ReplicaIdentity // What the controllers know of it, or nil.
	stale   bool                  // Another id has its address or its pod.
	drained bool                  // It is on a drained host, and not the master.

	recordedPod pod.Pod // What the controllers know.

	asked map[adminext.Condition]operands // The keys are those of caseOf.
	// waited has the age of the oldest unconsumed message, for the cases whose advice could give it up.
	waited map[groupTopic]time.Duration

	alerts           adminext.Conditions
	deadLetters      map[string]adminext.DeadLetterCount
	knowsDeadLetters bool  // Only masters are asked.
	unchecked        error // Why the alerts are unknown although the broker answers.

	queues map[string][]body.QueueData // The routes of the topics that have unreadable queues.

	reconciliation    *adminext.Reconciliation // Only masters are asked.
	reconciliationErr error
}

type quorumReport struct {
	QuorumStatus
	groups    map[string]body.ReplicasInfo
	waiting   map[string]string            // By broker name, why a group has no master.
	learners  map[string][]int64           // By broker name.
	pods      map[string]map[int64]pod.Pod // By broker name and id.
	elections []adminext.Election
	unchecked error // Why elections is incomplete.
}

// Read examines name servers, brokers and controllers. Unreachable servers are part of the
// report; it fails only if no name server is configured or ctx ends.
func Read(ctx context.Context, c *adminclient.Client, o Options) (*Status, error) {
	if len(c.NameServers) == 0 {
		return nil, cluster.ErrNoNameServer
	}
	o.Cluster = cmp.Or(o.Cluster, c.Cluster)
	s := surveyNameServers(ctx, c, o.Cluster)
	surveyBrokers(ctx, c, s.brokers, !o.WithoutAlerts)
	s.findDrainedHosts()
	seeds := slices.Clone(o.Controllers)
	names := []string{}
	for _, b := range s.brokers {
		seeds = append(seeds, b.controllers...)
		names = append(names, b.Name)
	}
	if s.listener() == "" {
		s.controllers = c.SurveyControllers(ctx, seeds)
	} else {
		s.controllers = askGivenControllers(ctx, c, o.Controllers)
	}
	s.quorums = groupQuorums(s.controllers)
	s.addSilentQuorums()
	// Name servers forget a group when its last broker stops. With this field, a Castor controller adds
	// every group of the cluster to those named in the body.
	all := rocketmq.WithFields(nil, "allGroupsOf", cmp.Or(o.Cluster, "*"))
	req := cluster.Request{Code: code.ControllerGetSyncStateData, Header: all, Body: fastjson.Marshal(names)}
	cluster.Parallel(s.quorums, func(_ int, q *quorumReport) {
		if q.Leader == "" && s.mayHaveLeader(q) {
			q.Error = leaderUnknown
		} else if q.Leader == "" {
			q.Error = cluster.ErrNoLeader.Error()
		} else if err := q.readGroups(c.Call(ctx, q.Leader, req)); err != nil {
			q.Error = err.Error()
			q.Refused = isRefusal(err)
		} else {
			askElections(ctx, c, q, s.isDrained)
		}
	})
	s.separateRivals()
	answering := Answering(c, s.nameServers)
	dropRetiredGroups(ctx, answering, s)
	s.holds = describeMoves(ctx, answering, s)
	s.translateGroups()
	surveyBrokers(ctx, c, s.matchReplicas(), !o.WithoutAlerts)
	s.findDrainedHosts() // A master that no name server lists has only just been asked.
	if !o.WithoutAlerts {
		recountHolders(ctx, c, s)
		takeClientsPath(ctx, c, s)
	}
	probes := o.Prober != nil && !o.WithoutAlerts
	if probes {
		s.probes = o.Prober.run(ctx, c, s, s.planProbes(s.assess()))
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	status := s.assess()
	status.ProbesOff = !probes
	if o.CompareSettings {
		status.Differences = DifferingSettings(ctx, c, status)
	}
	if o.JudgeConsumers {
		status.AddConsumers(status.JudgeConsumers(ctx, c))
	}
	status.ChooseNext()
	return status, nil
}

const leaderUnknown = "unknown, because this tool cannot ask the controller that may lead"

// mayHaveLeader reports whether a quorum may have a leader although none has answered as such. A
// member that keeps the tool out may lead, and a member may follow one that the tool cannot reach.
func (s *survey) mayHaveLeader(q *quorumReport) bool {
	return slices.ContainsFunc(s.controllers, func(v cluster.Controller) bool {
		mayLeadOrFollow := cluster.Advice(v.Err) != "" || v.ControllerLeaderAddress != ""
		return mayLeadOrFollow && slices.Contains(q.Addrs(), v.Addr)
	})
}

// readGroups takes the answer to CONTROLLER_GET_SYNC_STATE_DATA.
func (q *quorumReport) readGroups(r *remoting.Reply, err error) error {
	info, err := cluster.Body[body.BrokerReplicasInfo](r, err)
	if err != nil {
		return err
	}
	q.groups = info.ReplicasInfoTable
	for field, into := range map[string]any{
		election.FieldWaiting: &q.waiting, adminext.LearnersField: &q.learners, adminext.PodsField: &q.pods,
	} {
		if text, ok := r.Ext(field); ok {
			err = cmp.Or(err, json.Unmarshal([]byte(text), into))
		}
	}
	return err
}

// surveyNameServers starts a survey with the brokers that any name server lists.
func surveyNameServers(ctx context.Context, c *adminclient.Client, clusterName string) *survey {
	s := &survey{
		cluster: clusterName, now: c.Clock.Now(), namedAddrs: map[string]string{},
		nameServers: make([]NameServerStatus, len(c.NameServers)), health: make([]routeext.Health, len(c.NameServers)),
		routes: make([]*routeTable, len(c.NameServers)),
	}
	listed := make([][]adminclient.Broker, len(c.NameServers))
	reports := make([]routeext.Listeners, len(c.NameServers))
	cluster.Parallel(c.NameServers, func(i int, addr string) {
		n := &s.nameServers[i]
		info, err := c.At(addr).ClusterInfoWith(ctx,
			map[string]any{routeext.ListenersField: &reports[i], routeext.HealthField: &s.health[i]})
		s.routes[i] = &routeTable{addr: addr, health: s.health[i], info: info}
		if err == nil {
			listed[i] = adminclient.BrokersIn(info, clusterName)
			n.Pod = s.health[i].Pod
			n.Listener = reports[i].Asked
			n.Version = adminclient.ServerVersion(s.health[i].Version)
			n.Drained, err = c.DrainedBrokers(ctx, addr)
		}
		n.Addr = addr
		n.Error = errorText(err)
		n.Refused = cluster.Advice(err) != ""
		n.err = err
	})
	for _, report := range reports {
		s.addListeners(report, clusterName)
	}
	for _, b := range slices.Concat(listed...) {
		// With Apache's name server, a standby registers its address under a second name.
		if !slices.ContainsFunc(s.brokers, func(r *brokerReport) bool { return r.Addr == b.Addr }) {
			s.brokers = append(s.brokers, &brokerReport{Broker: b, registered: true})
		}
	}
	return s
}

func surveyBrokers(ctx context.Context, c *adminclient.Client, brokers []*brokerReport, alerts bool) {
	cluster.Parallel(brokers, func(_ int, b *brokerReport) {
		b.BrokerState, b.err = c.ReadBroker(ctx, b.Addr)
		if b.err == nil && alerts {
			askConditions(ctx, c, b)
		}
		if b.err == nil && b.registered && b.ID == 0 {
			b.reconciliation, b.reconciliationErr = c.Reconciliation(ctx, b.Addr)
		}
		b.controllers = cluster.SplitAddrs(b.ControllerList())
	})
}

// isMember reports whether a quorum lists the controller at addr.
func (s *survey) isMember(addr string) bool {
	return slices.ContainsFunc(s.quorums, func(q *quorumReport) bool {
		return slices.Contains(q.Addrs(), addr)
	})
}

// addSilentQuorums adds the quorums that brokers name and of which no member answers.
func (s *survey) addSilentQuorums() {
	for _, b := range s.brokers {
		own := slices.DeleteFunc(slices.Clone(s.controllers), func(v cluster.Controller) bool {
			return !slices.Contains(b.controllers, v.Addr)
		})
		if !slices.ContainsFunc(own, func(v cluster.Controller) bool { return v.Err == nil || s.isMember(v.Addr) }) {
			s.quorums = append(s.quorums, groupQuorums(own)...)
		}
	}
}

// groupQuorums sorts controllers into quorums, preferring a leader's member list to a follower's.
// If no controller responds, all addresses are reported as one quorum.
func groupQuorums(views []cluster.Controller) (quorums []*quorumReport) {
	var leaders, followers []cluster.Controller
	var down []ControllerStatus
	failures := map[string]string{}
	versions := map[string]string{}
	health := map[string]adminext.ControllerHealth{}
	for _, v := range views {
		if v.Err == nil {
			versions[v.Addr] = adminclient.ServerVersion(v.Version)
			health[v.Addr] = v.Health
		}
		switch {
		case v.Err != nil:
			down = append(down, ControllerStatus{Addr: v.Addr, Error: errorText(v.Err)})
			failures[v.Addr] = errorText(v.Err)
		case v.IsLeader:
			leaders = append(leaders, v)
		default:
			followers = append(followers, v)
		}
	}
	slices.SortStableFunc(leaders, func(a, b cluster.Controller) int {
		return cmp.Compare(b.Health.Term, a.Health.Term)
	})
	assigned := map[string]bool{}
	for _, v := range slices.Concat(leaders, followers) {
		// A leader that a revival has left out has a quorum of its own, until the fence reaches it.
		isRival := v.IsLeader && slices.ContainsFunc(quorums, func(q *quorumReport) bool {
			return slices.Contains(q.Excluded, v.Addr)
		})
		isKnown := slices.ContainsFunc(v.Members(), func(m conf.Peer) bool { return assigned[m.Addr] }) && !isRival
		if assigned[v.Addr] || isKnown {
			continue
		}
		q := &quorumReport{QuorumStatus: QuorumStatus{Excluded: v.Health.Excluded}}
		if v.IsLeader {
			q.Leader = v.Addr
		}
		for _, m := range v.Members() {
			status := ControllerStatus{ID: m.ID, Addr: m.Addr, Leader: v.IsLeader && m.ID == v.ControllerLeaderID}
			assigned[m.Addr] = true
			if !status.Leader {
				status.Error = failures[m.Addr]
			}
			status.Version = versions[m.Addr]
			status.Trouble = health[m.Addr].Trouble
			status.Pod = health[m.Addr].Pod
			q.Members = append(q.Members, status)
		}
		quorums = append(quorums, q)
	}
	if len(quorums) == 0 && len(down) > 0 {
		return []*quorumReport{{QuorumStatus: QuorumStatus{Members: down}}}
	}
	return quorums
}

// errorText describes an error in a Status, which gives the advice for a refused tool once, as a problem.
func errorText(err error) string {
	if err == nil {
		return ""
	}
	if cluster.Advice(err) != "" {
		return "it runs, but does not accept the TLS settings, user or cluster secret of this tool"
	}
	return firstLine(err.Error())
}

// Answering returns a client that does not wait again for the name servers that have been silent.
func Answering(c *adminclient.Client, nameServers []NameServerStatus) *adminclient.Client {
	cfg := c.Config
	cfg.NameServers = nil
	for _, n := range nameServers {
		if n.Error == "" {
			cfg.NameServers = append(cfg.NameServers, n.Addr)
		}
	}
	return adminclient.New(cfg)
}

func firstLine(s string) string {
	s, _, _ = strings.Cut(strings.TrimSpace(s), "\n")
	return s
}
