package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"

	"github.com/castor-mq/castor/app/cli"
)

// profileUsers are the commands that reach one running cluster as its client. Servers read the same variables as
// settings of their own, so they get no profile.
var profileUsers = []string{
	"status", "find", "history", "produce", "consume", "bundle", "admin", "doctor", "group", "host", "export", "apply",
	"backup", "bench", "console", "topic", "consumer", "user", "config", "deadletter", "missed", "quota", "upgrade",
	"kube", "site", "rotate",
}

func usesProfile(castor *cli.Command, args []string) bool {
	in := castor.Resolve(args)
	return len(in.Path) > 1 && slices.Contains(profileUsers, in.Path[1])
}

// adviseOnProfile follows a command that has failed.
func adviseOnProfile(castor *cli.Command, args []string) {
	if !usesProfile(castor, args) {
		return
	}
	if advice := cmp.Or(cli.SudoAdvice(os.Getenv, os.Open), cli.OverrideAdvice(os.Getenv, args)); advice != "" {
		fmt.Fprintln(os.Stderr, advice)
	}
}

// applyProfile sets the variables of the tools' profile, if the command line needs them.
func applyProfile(castor *cli.Command, args []string) error {
	if !usesProfile(castor, args) {
		return nil
	}
	variables, warnings, err := cli.Profile(os.Getenv, args)
	for _, warning := range warnings {
		fmt.Fprintln(os.Stderr, "warning:", warning)
	}
	for name, value := range variables {
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	return err
}
