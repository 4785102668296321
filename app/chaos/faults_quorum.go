package chaos

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	peersKey  = "controllerDLegerPeers"
	selfIDKey = "controllerDLegerSelfId"
	// electionWait exceeds the controllers' longest election timeout.
	electionWait = 1500 * time.Millisecond
)

func (c *cluster) newControllerID() string {
	c.nextControllerID++
	return fmt.Sprint("n", c.nextControllerID-1)
}

func peerList(members []*process) string {
	var peers []string
	for _, p := range members {
		peers = append(peers, p.keys[selfIDKey]+"-"+p.addr)
	}
	return strings.Join(peers, ";")
}

// growQuorum shrinks the quorum to its leader, adds two new members and then restarts all three.
// A controller that restarts with an outdated membership would elect itself as a second leader.
func growQuorum(ctx context.Context, c *cluster) (repairFunc, error) {
	first, err := leader(ctx, c)
	if err != nil {
		return noRepair, err
	}
	if err := c.setMembers(ctx, first, []*process{first}); err != nil {
		return noRepair, err
	}
	newcomers := except(c.controllers, first)
	for _, p := range newcomers {
		p.keys[selfIDKey] = c.newControllerID()
		err = errors.Join(err, p.kill(), p.wipe())
	}
	for _, p := range newcomers {
		p.keys[peersKey] = peerList(c.controllers)
		err = errors.Join(err, p.writeConfig(), p.start())
	}
	if err := errors.Join(err, c.setMembers(ctx, first, c.controllers)); err != nil {
		return noRepair, err
	}
	err = first.kill()
	clock.Pause(ctx, electionWait) // The newcomers elect a leader, if both are voters by now.
	err = errors.Join(err, first.start())
	clock.Pause(ctx, electionWait)
	for _, p := range newcomers {
		if err := errors.Join(err, c.waitAgreement(ctx, c.controllers), p.restart()); err != nil {
			return noRepair, err
		}
	}
	return noRepair, c.waitAgreement(ctx, c.controllers)
}

// setMembers changes the quorum as mqadmin updateControllerConfig does, and waits for the change.
func (c *cluster) setMembers(ctx context.Context, via *process, members []*process) error {
	update := request{Code: code.UpdateControllerConfig, Body: []byte(peersKey + "=" + peerList(members) + "\n")}
	if err := retry(ctx, func() error { return c.call(ctx, via.addr, update) }); err != nil {
		return fmt.Errorf("change the quorum to %s: %w", peerList(members), err)
	}
	return c.waitAgreement(ctx, members)
}

// waitAgreement waits until all members know the size of the quorum and name the same leader.
func (c *cluster) waitAgreement(ctx context.Context, members []*process) error {
	return retry(ctx, func() error {
		want := c.metadata(ctx, members[0]).ControllerLeaderID
		for _, p := range members {
			view := c.metadata(ctx, p)
			if want == "" || view.ControllerLeaderID != want || strings.Count(view.Peers, ";") != len(members) {
				return fmt.Errorf("the controllers disagree: %s has leader %q and peers %q, want %q and %d peers",
					p.name, view.ControllerLeaderID, view.Peers, want, len(members))
			}
		}
		return nil
	})
}
