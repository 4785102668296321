// Package kubecmd implements castor kube, the commands that the Helm chart runs.
//
// castor kube check compares a wanted release with the running cluster, and changes nothing. It
// refuses only what the change would take away, so that an upgrade can repair a broken cluster.
// check.go gathers the facts. The decisions are pure: judge.go, pod.go, replicas.go and settings.go.
package kubecmd

import (
	"context"

	"github.com/castor-mq/castor/app/cli"
)

// Commands returns the subcommands of castor kube, which run in env.
func Commands(env cli.Env) []cli.Command {
	return []cli.Command{{
		Name: "check", Brief: "refuse a change of a Helm release that would take data or service away",
		Details: "The flags give the wanted state. The exit code is 0 if the change is safe or no server answers,\n" +
			"1 if it is refused, and 2 for wrong flags.",
		Example: "castor kube check -cluster DefaultCluster -groups broker-a=3 -controllers 3 -namesrvs 2 -proxies 0",
		Run:     func(ctx context.Context, args []string) error { return runCheck(ctx, env, args) },
	}, {
		Name: "secrets", Brief: "create those Secrets of a release that do not exist yet",
		Details: "It works in the namespace $CASTOR_NAMESPACE, and neither reads nor changes an existing Secret.",
		Example: "castor kube secrets -key mq-key -certificate mq-tls -host mq-proxy",
		Run:     func(ctx context.Context, args []string) error { return runSecrets(ctx, env, args) },
	}, {
		Name: "keep", Brief: "write a server's file, and keep the settings that were changed at run time",
		Details: "Such a setting lasts until -from changes it too. Passwords stay out of the file.\n" +
			"The command prints them as variables for a shell.",
		Example: "castor kube keep -from run/castor.conf -to store/.settings/castor.conf",
		Run:     func(_ context.Context, args []string) error { return runKeep(env, args) },
	}, {
		Name: "zone", Brief: "print the zone of this pod's node",
		Details: "It asks the API server for the node $CASTOR_NODE. The pod's service account must be able to get it.",
		Example: "castor kube zone",
		Run:     func(ctx context.Context, args []string) error { return runZone(ctx, env, args) },
	}}
}

// usageError gives an error in the flags its exit code.
func usageError(err error) error { return &cli.Exit{Code: 2, Err: err} }
