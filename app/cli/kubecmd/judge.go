package kubecmd

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/base/cmdline"
)

const peersKey = "controllerDLegerPeers"

// verdict collects the findings about a wanted release. The notes matter if nothing is refused.
type verdict struct {
	*wanted
	refusals, notes []*finding
	serves          bool // A master runs. Otherwise the change may be the repair.
}

// finding is a few sentences, and the commands that they introduce.
type finding struct {
	Text     string   `json:"text"`
	Commands []string `json:"commands"`
}

func (f *finding) run(commands ...string) { f.Commands = append(f.Commands, commands...) }

func (v *verdict) refuse(format string, args ...any) *finding {
	f := &finding{Text: fmt.Sprintf(format, args...)}
	if !slices.ContainsFunc(v.refusals, func(other *finding) bool { return other.Text == f.Text }) {
		v.refusals = append(v.refusals, f)
	}
	return f
}

func (v *verdict) note(format string, args ...any) *finding {
	f := &finding{Text: fmt.Sprintf(format, args...)}
	v.notes = append(v.notes, f)
	return f
}

// castor returns a command for the operator's shell. Its arguments are those of cmdline.Build.
func (v *verdict) castor(pattern string, args ...any) string {
	return strings.TrimSpace(v.exec + " " + cmdline.Build("castor").With(pattern, args...).String())
}

func (v *verdict) setCommand(group, key string, value any) string {
	return v.castor("config set %s=%s -broker %s -yes", key, value, group)
}

func (v *verdict) waitCommand() string { return v.castor("status -wait 10m") }

// judge compares the wanted release with the running one.
func (v *verdict) judge(r *running) {
	v.serves = len(r.refusing) > 0 || slices.ContainsFunc(r.groups, hasMaster)
	for _, set := range slices.Sorted(maps.Keys(v.pods)) {
		old := v.lastPods[set]
		next := v.pods[set]
		if next != nil && v.serves {
			v.judgeModes(old, next, r.settings[set])
		}
		if next != nil && old != nil {
			v.judgeVolumes(set, old.mounts(), next.mounts())
			if v.serves {
				v.judgePod(set, old, next)
			}
		}
	}
	if len(r.refusing) > 0 {
		v.refuse("%s does not admit this command. Give it the Secrets with which the cluster runs (%s).",
			r.refusing[0], r.advice)
		return
	}
	v.judgeRoles(r)
	for _, q := range r.quorums {
		v.judgeQuorum(q, r.groups)
	}
	var brokers []settings
	added := maps.Clone(v.groups)
	for _, g := range r.groups {
		v.judgeGroup(g)
		brokers = append(brokers, r.settings[g.Name]...)
		delete(added, g.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(added)) {
		v.judgeNewGroup(name, brokers)
	}
	for _, set := range slices.Sorted(maps.Keys(v.settings)) {
		v.judgeSettings(set, r.settings[set])
	}
}

// judgeRoles refuses the removal of a whole role.
func (v *verdict) judgeRoles(r *running) {
	usesApacheNameServers := slices.ContainsFunc(r.nameServers, func(n status.NameServerStatus) bool {
		return n.Version == adminclient.VersionUnknown
	})
	if v.nameServers == 0 && !usesApacheNameServers {
		v.refuse("without a name server, clients find no broker. Keep at least one.")
	}
	if v.controllers == 0 {
		v.refuse("without a controller, no broker becomes master. Keep at least one.")
	}
	if v.proxies > 0 || len(r.proxies) == 0 {
		return
	}
	p := r.proxies[0]
	// A Deployment adds two words to its name for each pod.
	words := strings.Split(cmp.Or(p.Pod.Name, adminclient.HostOf(p.Name)), "-")
	deployment := strings.Join(words[:max(1, len(words)-2)], "-")
	command := cmdline.Build("kubectl scale --replicas=0 deployment %s", deployment)
	if p.Pod.Namespace != "" {
		command = command.With("-n %s", p.Pod.Namespace)
	}
	v.refuse("without a proxy, gRPC clients are not served. If no client needs the proxies, stop them first:").
		run(command.String())
}

func (v *verdict) judgeGroup(g status.GroupStatus) {
	retire := v.castor("group retire %s -yes", g.Name)
	isRemoved := v.groups[g.Name] == 0
	switch {
	case isRemoved && slices.ContainsFunc(g.Replicas, answers):
		v.refuse("the broker group %s would be deleted with its messages. Retire it first:", g.Name).run(retire)
	case isRemoved:
		v.refuse("the broker group %s is down, and may hold messages. Bring it back, and retire it first:", g.Name).
			run(retire)
	case g.Cluster != "" && g.Cluster != v.cluster:
		v.refuse("the stores of %s belong to the cluster %q, and would not start in %q. Keep the name.",
			g.Name, g.Cluster, v.cluster)
	default:
		v.judgeReplicas(g, v.groups[g.Name])
	}
}

// judgeQuorum relies on the chart's ids: the controller in pod 2 is n2.
func (v *verdict) judgeQuorum(q status.QuorumStatus, groups []status.GroupStatus) {
	var staying, leaving []string
	areFit := q.Leader != ""
	for _, m := range q.Members {
		switch n, err := strconv.Atoi(strings.TrimPrefix(m.ID, "n")); {
		case m.ID == "": // No member answers.
		case err == nil && n >= int(v.controllers):
			leaving = append(leaving, m.ID)
		default:
			staying = append(staying, m.ID+"-"+m.Addr)
			areFit = areFit && m.Error == "" && m.Trouble == ""
		}
	}
	size := len(staying) + len(leaving)
	if size == 0 {
		for _, g := range groups {
			size = max(size, len(g.Controllers))
		}
	}
	change := func(peers string) string {
		return v.castor("admin updateControllerConfig -a %s -k "+peersKey+" -v %s", q.Leader, peers)
	}
	switch added := int(v.controllers) - size; {
	case size == 0, v.controllers == 0:
	case len(leaving) > 0 && areFit && len(staying) > 0:
		v.refuse("the quorum would lose its members %s. Take them out of it first:", strings.Join(leaving, ", ")).
			run(change(strings.Join(staying, ";")))
	case len(leaving) > 0, added < 0:
		v.refuse("the quorum cannot shrink while it lacks a leader, or a controller that is to stay. Repair it first:").
			run(v.waitCommand())
	case added > size && q.Leader == "":
		v.refuse("while the quorum has no leader, %d new controllers could found another. Repair it first:", added).
			run(v.waitCommand())
	case added > 0 && q.Leader != "":
		v.note("the new controllers wait until they are added to the quorum:").
			run(change(cmp.Or(v.settings[status.PartController][peersKey], "MEMBERS")))
	}
}
