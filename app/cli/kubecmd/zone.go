package kubecmd

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"regexp"

	"github.com/castor-mq/castor/app/cli"
)

// labelValue matches what Kubernetes allows. The chart puts the output into a configuration.
var labelValue = regexp.MustCompile(`^[\w.-]{1,63}$`)

func runZone(ctx context.Context, env cli.Env, args []string) error {
	flags := flag.NewFlagSet("castor kube zone", flag.ContinueOnError)
	label := flags.String("label", "topology.kubernetes.io/zone", "the node's `label` that names its zone")
	var api apiServer
	api.define(flags)
	asJSON := cli.JSONFlag(flags)
	if err := cli.Parse(flags, args); err != nil {
		return usageError(err)
	}
	if err := api.locate(env, "CASTOR_NODE"); err != nil {
		return err
	}
	node := env.Getenv("CASTOR_NODE")
	labels, err := readLabels(ctx, &api, node)
	switch zone := labels[*label]; {
	case err != nil:
		return fmt.Errorf("get the node %q: %w", node, err)
	case *asJSON:
		return cli.PrintJSON(env.Stdout, cli.Object{"node": node, "zone": cli.OrNull(zone)})
	case zone == "":
		env.Remarkf("the node %q has no label %q", node, *label)
		return nil
	case !labelValue.MatchString(zone):
		return fmt.Errorf("%.63q is not the value of a label", zone)
	default:
		return env.Print(zone + "\n")
	}
}

func readLabels(ctx context.Context, api *apiServer, node string) (map[string]string, error) {
	text, err := api.call(ctx, http.MethodGet, "/api/v1/nodes/"+url.PathEscape(node), nil)
	if err != nil {
		return nil, err
	}
	var object struct {
		Metadata struct{ Labels map[string]string }
	}
	err = json.Unmarshal(text, &object)
	return object.Metadata.Labels, err
}
