package kubecmd

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/cli"
)

const (
	apiTimeout   = 10 * time.Second
	maxNodeBytes = 4 << 20
)

// labelValue matches what Kubernetes allows. The chart puts the output into a configuration.
var labelValue = regexp.MustCompile(`^[\w.-]{1,63}$`)

func runZone(ctx context.Context, env cli.Env, args []string) error {
	flags := flag.NewFlagSet("castor kube zone", flag.ContinueOnError)
	label := flags.String("label", "topology.kubernetes.io/zone", "the node's `label` that names its zone")
	account := flags.String("account", "/var/run/secrets/kubernetes.io/serviceaccount",
		"the `folder` with the service account's token and ca.crt")
	asJSON := cli.JSONFlag(flags)
	if err := cli.Parse(flags, args); err != nil {
		return usageError(err)
	}
	for _, name := range []string{"CASTOR_NODE", "KUBERNETES_SERVICE_HOST", "KUBERNETES_SERVICE_PORT"} {
		if env.Getenv(name) == "" {
			return fmt.Errorf("%s is not set; run this command in a pod of the chart", name)
		}
	}
	node := env.Getenv("CASTOR_NODE")
	server := net.JoinHostPort(env.Getenv("KUBERNETES_SERVICE_HOST"), env.Getenv("KUBERNETES_SERVICE_PORT"))
	labels, err := readLabels(ctx, "https://"+server+"/api/v1/nodes/"+url.PathEscape(node), *account)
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

// readLabels gets an object from the API server. It uses no proxy and follows no redirect.
func readLabels(ctx context.Context, address, account string) (map[string]string, error) {
	token, err := os.ReadFile(filepath.Join(account, "token"))
	if err != nil {
		return nil, err
	}
	authority, err := os.ReadFile(filepath.Join(account, "ca.crt"))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(authority) {
		return nil, errors.New("the service account's ca.crt has no certificate")
	}
	ctx, cancel := context.WithTimeout(ctx, apiTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the API server answers %s", response.Status)
	}
	var object struct {
		Metadata struct{ Labels map[string]string }
	}
	err = json.NewDecoder(io.LimitReader(response.Body, maxNodeBytes)).Decode(&object)
	return object.Metadata.Labels, err
}
