package main

import (
	"fmt"
	"os"
	"slices"

	"github.com/castor-mq/castor/internal/cli"
)

// profileUsers are the commands that reach one running cluster as its client. Servers read the same variables as
// settings of their own, so they get no profile.
var profileUsers = []string{
	"status", "find", "history", "produce", "consume", "bundle", "admin", "doctor", "group", "host", "export", "apply",
	"backup", "bench", "console",
}

// applyProfile sets the variables of the tools' profile, if the command line needs them.
func applyProfile(castor *cli.Command, args []string) error {
	if in := castor.Resolve(args); len(in.Path) < 2 || !slices.Contains(profileUsers, in.Path[1]) {
		return nil
	}
	variables, doubts, err := cli.Profile(os.Getenv, args)
	for _, doubt := range doubts {
		fmt.Fprintln(os.Stderr, "warning:", doubt)
	}
	for name, value := range variables {
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	return err
}
