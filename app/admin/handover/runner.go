package handover

import (
	"context"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
)

// Runner carries out the steps of one command.
type Runner struct {
	Client *adminclient.Client
	// Printf shows plans and progress. Its arguments can be the text of clients.
	Printf func(format string, args ...any)
	// Confirm fails unless the operator answers a question with yes.
	Confirm func(question string) error
}

// withNameServers returns a runner with a client of its own, which asks only some name servers. The
// client of run stays as it is, because the command's other steps share it.
func (run *Runner) withNameServers(addrs []string) *Runner {
	cfg := run.Client.Config
	cfg.NameServers = addrs
	client := *run.Client
	client.Client = cluster.New(cfg)
	own := *run
	own.Client = &client
	return &own
}

// WithoutSilentNameServers returns a runner that goes on with the name servers that answer, and the
// addresses of the others. If none answers, it keeps them all, so that its requests say why.
func (run *Runner) WithoutSilentNameServers(ctx context.Context) (_ *Runner, silent []string) {
	all := run.Client.NameServers
	errs := make([]error, len(all))
	cluster.Parallel(all, func(i int, addr string) { errs[i] = run.Client.Answers(ctx, addr) })
	silent = filter(all, func(addr string) bool { return errs[slices.Index(all, addr)] != nil })
	if len(silent) == len(all) {
		return run, silent
	}
	return run.withNameServers(except(all, silent)), silent
}

// mastersOf returns the masters of some groups, and fails if one has none.
func (run *Runner) mastersOf(ctx context.Context, groups []string) (brokers []adminclient.Broker, _ error) {
	masters, err := run.Client.Masters(ctx)
	for _, name := range groups {
		if err == nil && masters[name] == "" {
			err = fmt.Errorf("%s has no master", name)
		}
		brokers = append(brokers, adminclient.Broker{Name: name, Addr: masters[name]})
	}
	return brokers, err
}

// MasterOf returns the address of a group's master, and fails if it has none.
func (run *Runner) MasterOf(ctx context.Context, group string) (string, error) {
	brokers, err := run.mastersOf(ctx, []string{group})
	return brokers[0].Addr, err
}

// Section prints a list under its title, unless it is empty.
func (run *Runner) Section(title string, lines []string) {
	if len(lines) > 0 {
		run.Printf("%s:\n", title)
	}
	for _, line := range lines {
		run.Printf("  %s\n", line)
	}
}
