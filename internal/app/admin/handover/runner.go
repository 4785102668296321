package handover

import (
	"context"
	"fmt"

	"github.com/castor-mq/castor/internal/app/admin/adminclient"
)

// Runner carries out the steps of one command.
type Runner struct {
	Client *adminclient.Client
	// Printf shows plans and progress. Its arguments can be the text of clients.
	Printf func(format string, args ...any)
	// Confirm fails unless the operator answers a question with yes.
	Confirm func(question string) error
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
