package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/castor-mq/castor/remoting/code"
)

// siteFaults returns the faults of a mode with sites, and nil for any other mode. The master is in
// site a when a round begins.
func siteFaults(mode string) []fault {
	killMaster := fault{name: "kill-master", description: "kill -9 of the master", inject: kill(master)}
	cutLink := fault{name: "cut-link", description: "sites a and b do not reach each other",
		inject: cutSiteLink, halts: true}
	loseB := fault{name: "lose-b", description: "site b is lost, and minInSyncZones is lowered",
		inject: combine(loseSite(siteB), continueIn(siteA))}
	switch mode {
	case threeSites:
		return []fault{
			{name: "lose-a", description: "the master's site is lost", inject: loseSite(siteA)},
			{name: "lose-b", description: "another site is lost", inject: loseSite(siteB)},
			{name: "cut-a", description: "the master's site is cut off", inject: isolateSite(siteA)},
			killMaster,
		}
	case twoSites:
		loseA := fault{name: "lose-a", description: "the master's site is lost, and minInSyncZones is lowered",
			inject: combine(loseSite(siteA), continueIn(siteB))}
		return []fault{loseA, loseB, cutLink, killMaster}
	case twoSitesAlone:
		revive := fault{name: "revive", description: "the site with the quorum is cut off, and the other is revived",
			inject: reviveSiteB, lengthy: true}
		return []fault{revive, loseB, cutLink}
	}
	return nil
}

func isolateSite(index int) injectFunc {
	return func(_ context.Context, c *cluster) (repairFunc, error) {
		c.setIsolated(index, true)
		return func() error {
			c.setIsolated(index, false)
			return nil
		}, nil
	}
}

// loseSite drops a site's packets and then kills its servers, so that no peer gets a reset.
func loseSite(index int) injectFunc {
	return combine(isolateSite(index), func(_ context.Context, c *cluster) (repairFunc, error) {
		servers := c.inSite(index, c.servers())
		return func() error { return forEach(servers, (*process).start) }, forEach(servers, (*process).kill)
	})
}

// cutSiteLink separates the two sites and waits until sends are refused.
func cutSiteLink(ctx context.Context, c *cluster) (repairFunc, error) {
	c.wan.setCut(siteA, siteB, true)
	return func() error {
		c.wan.setCut(siteA, siteB, false)
		return nil
	}, c.waitZoneRefusal(ctx, c.brokers)
}

// continueIn acts as the operator who lets the surviving site take sends.
func continueIn(index int) injectFunc {
	return func(ctx context.Context, c *cluster) (repairFunc, error) {
		survivors := c.inSite(index, c.brokers)
		require := func(zones int) error {
			update := request{Code: code.UpdateBrokerConfig, Body: fmt.Append(nil, "minInSyncZones=", zones)}
			return forEach(survivors, func(p *process) error { return c.call(ctx, p.addr, update) })
		}
		return func() error { return require(2) }, errors.Join(c.waitZoneRefusal(ctx, survivors), require(1))
	}
}

// waitZoneRefusal waits until one of the brokers is a master that lacks a zone.
func (c *cluster) waitZoneRefusal(ctx context.Context, brokers []*process) error {
	return retry(ctx, func() error {
		_, err := find(brokers, "master that lacks a zone", func(p *process) bool {
			info, err := c.ask(queryTimeout).BrokerStatus(ctx, p.addr)
			return err == nil && info.LacksZone()
		})
		return err
	})
}

// reviveSiteB revives site b while site a keeps running. The repair connects the sites, expects all
// servers of site a to stop, and adds them again with empty stores.
func reviveSiteB(ctx context.Context, c *cluster) (repairFunc, error) {
	survivor := c.inSite(siteB, c.controllers)[0]
	fenced := c.inSite(siteA, c.servers())
	c.setIsolated(siteA, true)
	err := retry(ctx, func() error {
		command := exec.CommandContext(ctx, c.binary, "admin", "reviveSite", "-a", survivor.addr, "-z", "b")
		if output, err := command.CombinedOutput(); err != nil {
			return fmt.Errorf("run mqadmin reviveSite: %w: %s", err, output)
		}
		return nil
	})
	if err != nil {
		return noRepair, err
	}
	waitFenced := func(p *process) error { return p.waitFenced(ctx) }
	return func() error {
		// The replaced controllers name their own master until they are fenced, so they must not
		// count as responsive.
		c.setLinksCut(siteA, false)
		// A fenced server must also stop if it is started again with its store.
		for _, step := range []func(*process) error{waitFenced, (*process).start, waitFenced, (*process).restartEmpty} {
			if err := forEach(fenced, step); err != nil {
				return err
			}
		}
		return c.setMembers(ctx, survivor, c.controllers)
	}, nil
}

// waitFenced waits until the process exits, and checks that it names the fence.
func (p *process) waitFenced(ctx context.Context) error {
	err := retry(ctx, func() error {
		if p.checkAlive() == nil {
			return fmt.Errorf(
				"%s is still running, but must exit after mqadmin reviveSite has excluded its data center", p.name)
		}
		return nil
	})
	if log, _ := os.ReadFile(p.path("log")); err == nil && !strings.Contains(string(log), "is fenced because") {
		return fmt.Errorf("%s exited without logging that it is fenced; see %s", p.name, p.path("log"))
	}
	return err
}

func forEach(processes []*process, f func(*process) error) (err error) {
	for _, p := range processes {
		err = errors.Join(err, f(p))
	}
	return err
}
