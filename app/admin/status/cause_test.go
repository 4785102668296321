package status

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// withEffects lists the findings, each with its effects in brackets.
func withEffects(s *Status) string {
	var texts []string
	for _, a := range s.Findings {
		text := brief(&Status{Alerts: []Alert{a}})
		if len(a.Effects) > 0 {
			text += " [" + brief(&Status{Alerts: a.Effects}) + "]"
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, "; ")
}

func TestLostHostIsOneFinding(t *testing.T) {
	alerts := func(proxyAnswers bool) string {
		gone := errors.New("connection refused")
		replica := &brokerReport{err: gone}
		replica.Addr = "10.0.0.3:10911"
		s := &survey{
			nameServers: []NameServerStatus{{Addr: "10.0.0.1:9876"}, {Addr: "10.0.0.3:9876", Error: gone.Error()}},
			brokers:     []*brokerReport{replica},
			proxies:     []*ProxyStatus{{Name: "mq-3:8081", Addr: "10.0.0.3:8081", Answers: proxyAnswers}},
		}
		s.proxies[0].Down = !proxyAnswers
		f := &findings{causes: map[caseID][]caseID{}}
		for _, addr := range []string{"10.0.0.3:9876", "10.0.0.3:9878", replica.Addr} {
			f.add(adminext.ProcessDown, addr, "", 0)
		}
		f.findInProxy(s.proxies[0])
		f.add(adminext.ReplicaOutOfSync, "g", "3", 0)
		f.explainByReplicas(caseID{adminext.ReplicaOutOfSync, "g"}, s.brokers)
		s.findLostHosts(f)
		var st Status
		f.report(&st)
		check.Equal(t, "the alerts name a host", strings.Contains(brief(&st), "host"), false)
		return withEffects(&st)
	}
	check.Equal(t, "a lost host", alerts(false), "ProcessDown host 10.0.0.3 [ProcessDown 10.0.0.3:10911; "+
		"ProcessDown 10.0.0.3:9876; ProcessDown 10.0.0.3:9878; ProcessDown proxy mq-3:8081; ReplicaOutOfSync g|3]")
	check.Equal(t, "a host that runs", alerts(true), "ProcessDown 10.0.0.3:10911 [ReplicaOutOfSync g|3]; "+
		"ProcessDown 10.0.0.3:9876; ProcessDown 10.0.0.3:9878")
}

// castor server names its proxy after the host, but the proxy announces an IP address.
func TestAProxyBelongsToTheLostHostWhoseNameItHas(t *testing.T) {
	s := &survey{
		nameServers: []NameServerStatus{{Addr: "mq0:9876", Error: "timeout"}},
		proxies:     []*ProxyStatus{{Name: "mq0:8081", Addr: "10.0.0.3:8081", Down: true}},
	}
	f := &findings{causes: map[caseID][]caseID{}}
	f.add(adminext.ProcessDown, "mq0:9876", "", 0)
	f.findInProxy(s.proxies[0])
	s.findLostHosts(f)
	var st Status
	f.report(&st)
	check.Equal(t, "the findings", withEffects(&st),
		"ProcessDown host mq0 [ProcessDown mq0:9876; ProcessDown proxy mq0:8081]")
}

func TestOneCauseIsOneFinding(t *testing.T) {
	for want, change := range map[string]func(*watched){
		"ProcessDown b3 [ReplicaOutOfSync g|3]": func(w *watched) {
			w.down = []string{"b3"}
			w.leavesSet(false)
		},
		"ProcessDown b1 [GroupRefusesSends g]": func(w *watched) { w.down = []string{"b1"} },
		"GroupRefusesSends g": func(w *watched) {
			w.says("b1", adminext.GroupRefusesSends, "", "", 0)
		},
		"ProcessDown c1 [ControllersHaveNoLeader c1, c2, c3; ProcessNotReady c3|no leader of the quorum is known]; " +
			"ProcessDown c2": func(w *watched) { w.down = []string{"c1", "c2"} },
		"ProcessDown b3 [SingleCopy g]": func(w *watched) {
			w.down = []string{"b3"}
			w.says("b1", adminext.SingleCopy, "", "", 1)
		},
		"ProcessDown b2; ReplicaOutOfSync g|3": func(w *watched) {
			w.down = []string{"b2"}
			w.leavesSet(true)
		},
		"ConsumerLagging G|12m0s|U [ConsumerLagging G|11m0s|T; MessagesExpiring G|T|80%]; " +
			"MessagesExpiring H|T|80%": func(w *watched) {
			w.says("b1", adminext.ConsumerLagging, "G", "T", 660_000)
			w.says("b1", adminext.ConsumerLagging, "G", "U", 720_000)
			w.says("b1", adminext.MessagesExpiring, "G", "T", .8)
			w.says("b1", adminext.MessagesExpiring, "H", "T", .8)
		},
		"ColdStorageFailing b1 [ColdStorageBehind b2|1 B; ColdStorageFailing b2]": func(w *watched) {
			w.says("b1", adminext.ColdStorageFailing, "", "", 0)
			w.says("b2", adminext.ColdStorageFailing, "", "", 0)
			w.says("b2", adminext.ColdStorageBehind, "", "", 1)
		},
	} {
		w := newWatched()
		change(w)
		check.Equal(t, "findings", withEffects(w.status(t)), want)
	}
}

func TestCriticalEffectKeepsItsWeight(t *testing.T) {
	w := newWatched()
	w.down = []string{"b1"}
	s := w.status(t)
	check.Equal(t, "the severity of the finding", s.Findings[0].Severity, "critical")
	check.Equal(t, "the effect has its remedy", s.Findings[0].Effects[0].Remedy.Text != "", true)
	check.Equal(t, "the alerts that scripts read", brief(s), "GroupRefusesSends g; ProcessDown b1")
}

func TestEffectsAreBounded(t *testing.T) {
	w := newWatched()
	for i := range 100 {
		w.says("b1", adminext.ConsumerLagging, "G", fmt.Sprint("T", i), 700_000)
	}
	s := w.status(t)
	check.Equal(t, "findings", fmt.Sprint(len(s.Findings), len(s.Findings[0].Effects), s.Findings[0].MoreEffects),
		"1 20 79")
}

func TestLagSaysThatAGroupIsOffline(t *testing.T) {
	w := newWatched()
	w.answers["b1"] = adminext.Conditions{Conditions: []adminext.Condition{
		{Name: adminext.ConsumerLagging, Subject: "G", Detail: "T", Value: 660_000, Offline: true},
	}}
	a := w.status(t).Alerts[0]
	check.Equal(t, "summary", a.Summary.Text, "G is offline, and is 11m0s behind in T.")
	check.Equal(t, a.Remedy.Text, strings.HasPrefix(a.Remedy.Text, "Start the consumers."), true)
	w.says("b2", adminext.ConsumerLagging, "G", "T", 660_000)
	check.Equal(t, "with a member elsewhere", w.status(t).Alerts[0].Summary.Text, "G is 11m0s behind in T.")
}

func TestAlertEndsWithTheLastOpenDeadLetter(t *testing.T) {
	w := newWatched()
	w.says("b1", adminext.DeadLetters, "G", "", 3)
	w.dead = map[string]adminext.DeadLetterCount{"G": {Total: 3}}
	check.Equal(t, "alerts", brief(w.status(t)), "")
}
