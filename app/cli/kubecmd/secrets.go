package kubecmd

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/mint"
)

// certificateYears is long, because nothing renews this certificate.
const certificateYears = 10

// secretData has the files of a Secret.
type secretData = map[string][]byte

func runSecrets(ctx context.Context, env cli.Env, args []string) error {
	flags := flag.NewFlagSet("castor kube secrets", flag.ContinueOnError)
	certificate := flags.String("certificate", "", "the `name` of the Secret with a certificate and its authority")
	membership := flags.String("membership", "", "the `name` of the Secret with the cluster secret")
	users := flags.String("users", "", "the `name` of the Secret with the first user and the inner user")
	key := flags.String("key", "", "the `name` of the Secret with the key that encrypts passwords")
	var hosts []string
	cli.ListFlag(flags, "host", "a `name` or address that the certificate covers", func(host string) error {
		hosts = append(hosts, host)
		return nil
	})
	var api apiServer
	api.define(flags)
	asJSON := cli.JSONFlag(flags)
	if err := cli.Parse(flags, args); err != nil {
		return usageError(err)
	}
	if err := api.locate(env, "CASTOR_NAMESPACE"); err != nil {
		return err
	}
	tlsData, err := newCertificate(hosts, time.Now())
	if err != nil {
		return fmt.Errorf("make a certificate: %w", err)
	}
	created := cli.Object{}
	for _, s := range []struct {
		name string
		data secretData
	}{
		{*key, secretData{"auth.key": mint.Secret()}}, // It is first, because a pod does not wait for it.
		{*certificate, tlsData},
		{*membership, secretData{"cluster.secret": mint.Secret()}},
		{*users, secretData{
			"initAuthenticationUser": mint.Admin(), "innerClientAuthenticationCredentials": mint.Inner(),
		}},
	} {
		if s.name == "" {
			continue
		}
		isNew, err := createSecret(ctx, &api, env.Getenv("CASTOR_NAMESPACE"), s.name, s.data)
		if err != nil {
			return fmt.Errorf("create the Secret %q: %w", s.name, err)
		}
		created[s.name] = isNew
		if isNew {
			env.Remarkf("Created the Secret %s.", s.name)
		} else {
			env.Remarkf("The Secret %s exists, and stays as it is.", s.name)
		}
	}
	if *asJSON {
		return cli.PrintJSON(env.Stdout, cli.Object{"created": created})
	}
	return nil
}

// newCertificate returns the files that cert-manager would write, and the key of a new authority.
func newCertificate(hosts []string, now time.Time) (secretData, error) {
	authority, authorityKey, err := mint.Authority(now)
	if err != nil {
		return nil, err
	}
	issuer, err := tls.X509KeyPair(authority, authorityKey)
	if err != nil {
		return nil, err
	}
	cert, key, err := mint.Certificate(&issuer, hosts, now, certificateYears)
	return secretData{"tls.crt": cert, "tls.key": key, "ca.crt": authority, "ca.key": authorityKey}, err
}

// createSecret leaves an existing Secret as it is, and needs no right to read it. A new one has neither
// an owner nor the release's label, so no tool that deploys the chart prunes it.
func createSecret(ctx context.Context, api *apiServer, namespace, name string, data secretData) (isNew bool, _ error) {
	kind := "Opaque"
	if data["tls.crt"] != nil {
		kind = "kubernetes.io/tls"
	}
	body, err := json.Marshal(map[string]any{
		"apiVersion": "v1", "kind": "Secret", "type": kind, "metadata": map[string]string{"name": name}, "data": data,
	})
	if err != nil {
		return false, err
	}
	_, err = api.call(ctx, http.MethodPost, "/api/v1/namespaces/"+url.PathEscape(namespace)+"/secrets", body)
	if status, ok := errors.AsType[*statusError](err); ok && status.code == http.StatusConflict {
		return false, nil
	}
	return err == nil, err
}
