package kubecmd

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/cli"
)

const (
	apiTimeout     = 10 * time.Second
	maxAnswerBytes = 4 << 20
)

// apiServer is the API server of the Kubernetes cluster in which this process runs.
type apiServer struct {
	addr    string
	account string // It is the folder with the files of the service account.
}

// statusError is an answer of the API server other than success.
type statusError struct {
	code int
	text string
}

func (e *statusError) Error() string { return "the API server answers " + e.text }

func (a *apiServer) define(flags *flag.FlagSet) {
	flags.StringVar(&a.account, "account", "/var/run/secrets/kubernetes.io/serviceaccount",
		"the `folder` with the service account's token and ca.crt")
}

// locate finds the server. It also fails without the further variable that the caller needs.
func (a *apiServer) locate(env cli.Env, variable string) error {
	for _, name := range []string{variable, "KUBERNETES_SERVICE_HOST", "KUBERNETES_SERVICE_PORT"} {
		if env.Getenv(name) == "" {
			return fmt.Errorf("%s is not set; run this command in a pod of the chart", name)
		}
	}
	a.addr = net.JoinHostPort(env.Getenv("KUBERNETES_SERVICE_HOST"), env.Getenv("KUBERNETES_SERVICE_PORT"))
	return nil
}

// call sends JSON and returns the answer. It uses no proxy and follows no redirect.
func (a *apiServer) call(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	token, err := os.ReadFile(filepath.Join(a.account, "token"))
	if err != nil {
		return nil, err
	}
	authority, err := os.ReadFile(filepath.Join(a.account, "ca.crt"))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(authority) {
		return nil, errors.New("the service account's ca.crt has no certificate")
	}
	ctx, cancel := context.WithTimeout(ctx, apiTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, "https://"+a.addr+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	request.Header.Set("Content-Type", "application/json")
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK && response.StatusCode != http.StatusCreated {
		return nil, &statusError{response.StatusCode, response.Status}
	}
	return io.ReadAll(io.LimitReader(response.Body, maxAnswerBytes))
}
