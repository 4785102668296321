package admin

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/castor-mq/castor/internal/tools/adminclient"
)

// statusCommands returns the commands that Apache's tool does not have.
func statusCommands() []command {
	return []command{{
		name: "status", brief: "Checks that every broker group can take sends and fail over. Castor only.",
		run: repeating(status), json: true,
		options: []option{
			opt("c", "clusterName", kindText, "only this cluster"),
			opt("a", "controllerAddress", kindName, "controllers to ask besides those that the brokers name"),
			intervalOption,
		},
	}}
}

func status(t *tool) error {
	s, err := t.client.Status(t.ctx, adminclient.StatusOptions{Cluster: t.opts.text("c"), Controllers: t.controllers()})
	if err != nil {
		return err
	}
	s.Differences = t.client.DifferingSettings(t.ctx, s)
	if t.wantsJSON() {
		encoder := json.NewEncoder(t.out)
		encoder.SetIndent("", "  ")
		err = encoder.Encode(s)
	} else {
		t.printStatus(s)
	}
	if !s.Healthy {
		return errors.New(strings.Join(s.Problems, "; "))
	}
	return err
}

// WriteStatus prints the text form of a status.
func WriteStatus(w io.Writer, s *adminclient.Status) {
	t := &tool{out: bufio.NewWriter(w), terminal: true}
	t.printStatus(s)
	_ = t.out.Flush()
}

func (t *tool) printStatus(s *adminclient.Status) {
	t.printf("name servers\n")
	for _, n := range s.NameServers {
		state := "up"
		if n.Listener != "" {
			state += ", listener " + n.Listener
		}
		t.printServer("", n.Addr, state, n.Error)
	}
	for _, q := range s.Quorums {
		t.printf("controllers\n")
		for _, m := range q.Members {
			role := "follower"
			if m.Leader {
				role = "leader"
			}
			t.printServer(m.ID, m.Addr, role, m.Error)
		}
		t.printNote("cannot elect masters", q.Error)
	}
	for _, g := range s.Groups {
		t.printf("%s (%s)\n", oneLine(g.Name), oneLine(cmp.Or(g.Cluster, "not registered")))
		for _, r := range g.Replicas {
			t.printReplicaStatus(r)
		}
		t.printNote("cannot take sends", g.SendProblem)
		t.printNote("cannot fail over", g.FailoverProblem)
		if g.AcceptsSends {
			t.printNote("acknowledged means", g.Guarantee)
		}
		t.printNote("cold storage", g.ColdStorage)
		if g.FormatLevelBlocked != "" {
			t.printf("  format level %d; newer features are refused: %s\n", g.FormatLevel, g.FormatLevelBlocked)
		} else if g.FormatLevel > 0 {
			t.printf("  format level %d\n", g.FormatLevel)
		}
	}
	t.printDifferences(s.Differences)
}

func (t *tool) printDifferences(lines []string) {
	const maxShown = 20
	if len(lines) > 0 {
		t.printf("settings that differ between groups\n")
	}
	for _, line := range lines[:min(len(lines), maxShown)] {
		t.printf("  %s\n", oneLine(line))
	}
	if len(lines) > maxShown {
		t.printf("  and %d more, which --json lists\n", len(lines)-maxShown)
	}
}

func (t *tool) printReplicaStatus(r adminclient.ReplicaStatus) {
	role, state := "replica", fmt.Sprintf("log end %d, %d bytes behind", r.LogEnd, r.BehindBytes)
	switch {
	case r.Master:
		role, state = "master", fmt.Sprintf("log end %d, %d bytes not confirmed", r.LogEnd, r.UnconfirmedBytes)
	case r.InSync != nil && *r.InSync:
		state += ", in sync"
	case r.InSync != nil:
		state += ", not in sync"
	}
	if r.Zone != "" {
		state += ", zone " + r.Zone
	}
	if r.Note != "" {
		state += ", " + r.Note
	}
	if r.Retention != "" {
		state += ", " + r.Retention
	}
	if r.Unhealthy != "" {
		state += ", sick: " + r.Unhealthy
	}
	t.printServer(fmt.Sprintf("%-7s %d", role, r.ID), r.Addr, state, r.Error)
}

func (t *tool) printServer(label, addr, state, failure string) {
	if failure != "" {
		state = "absent: " + failure
	}
	t.printf("  %-11s %-22s %s\n", oneLine(label), oneLine(addr), oneLine(state))
}

func (t *tool) printNote(label, text string) {
	if text != "" {
		t.printf("  %s: %s\n", label, oneLine(text))
	}
}
