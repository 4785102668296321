package objstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// The values of Config.Role.
const (
	roleWebIdentity = "webIdentity"
	roleContainer   = "container"
	roleInstance    = "instance"
)

// The variables that Amazon's platforms set. They are read only if Config.Role is set.
const (
	envRoleARN        = "AWS_ROLE_ARN"
	envIdentityFile   = "AWS_WEB_IDENTITY_TOKEN_FILE"
	envRelativeURI    = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"
	envFullURI        = "AWS_CONTAINER_CREDENTIALS_FULL_URI"
	envContainerFile  = "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"
	envContainerToken = "AWS_CONTAINER_AUTHORIZATION_TOKEN"
)

const (
	roleTimeout = 10 * time.Second
	// podIdentityIPv6 is the agent of EKS Pod Identity. Its IPv4 address is link-local.
	podIdentityIPv6 = "fd00:ec2::23"
)

// role is a service that issues temporary credentials.
type role struct {
	kind           string
	url            *url.URL
	arn, tokenFile string
}

// resolveRole completes the role's settings from the environment. It contacts nothing.
func resolveRole(c Config, e endpoint, getenv func(string) string) (role, error) {
	r := role{kind: c.Role, arn: c.RoleARN, tokenFile: c.RoleTokenFile}
	var amazons string  // The default address.
	var others []string // Variables that would make credentials.IAM use another kind of role.
	address := c.RoleEndpoint
	switch c.Role {
	case roleWebIdentity:
		r.arn = cmp.Or(r.arn, getenv(envRoleARN))
		r.tokenFile = cmp.Or(r.tokenFile, getenv(envIdentityFile))
		if amazons = "https://sts." + e.region + ".amazonaws.com"; strings.HasPrefix(e.region, "cn-") {
			amazons += ".cn"
		}
		amazonNeedsARN := r.arn == "" && address == ""
		if r.tokenFile == "" || amazonNeedsARN {
			return r, fmt.Errorf("set objectStoreRoleTokenFile and objectStoreRoleArn, or %s and %s",
				envIdentityFile, envRoleARN)
		}
	case roleContainer:
		r.tokenFile = cmp.Or(r.tokenFile, getenv(envContainerFile))
		others = []string{envIdentityFile}
		switch relative, full := getenv(envRelativeURI), getenv(envFullURI); {
		case address != "":
		case strings.HasPrefix(relative, "/"):
			amazons = credentials.DefaultECSRoleEndpoint + relative
		case isSafeForToken(full):
			address = full
		default:
			return r, fmt.Errorf("set objectStoreRoleEndpoint, or %s to a path, or %s to an HTTPS or local address",
				envRelativeURI, envFullURI)
		}
	case roleInstance:
		amazons = credentials.DefaultIAMRoleEndpoint
		others = []string{envIdentityFile, envRelativeURI, envFullURI}
		address = strings.TrimSuffix(address, "/")
	default:
		return r, fmt.Errorf("want %s, %s or %s as the kind of role", roleWebIdentity, roleContainer, roleInstance)
	}
	for _, name := range others {
		if getenv(name) != "" {
			return r, fmt.Errorf("the variable %s belongs to another kind of role than objectStoreRole (%s); "+
				"unset it or change that", name, c.Role)
		}
	}
	var ok bool
	r.url, ok = parseHTTP(cmp.Or(address, amazons))
	strayARN := r.kind != roleWebIdentity && r.arn != ""
	strayTokenFile := r.kind == roleInstance && r.tokenFile != ""
	switch {
	case strayARN || strayTokenFile:
		return r, errors.New(
			"objectStoreRoleArn is only for the role webIdentity; objectStoreRoleTokenFile is not for instance")
	case address == "" && !s3utils.IsAmazonEndpoint(*e.url):
		return r, errors.New("objectStoreEndpoint is not Amazon's, so objectStoreRoleEndpoint must be set")
	case !ok:
		return r, errors.New("objectStoreRoleEndpoint must be an HTTP or HTTPS URL without a user")
	}
	return r, nil
}

// isSafeForToken reports whether a token can be sent to address without crossing a network in clear.
func isSafeForToken(address string) bool {
	u, ok := parseHTTP(address)
	if !ok {
		return false
	}
	host := u.Hostname()
	ip, _ := netip.ParseAddr(host)
	return u.Scheme == "https" || host == "localhost" || host == podIdentityIPv6 || ip.IsLoopback() ||
		ip.IsLinkLocalUnicast()
}

func (s *s3) roleSource(c Config) (fetchFunc, error) {
	r, err := resolveRole(c, s.endpoint, os.Getenv)
	if err != nil {
		return nil, err
	}
	base := s.transport.base.Clone()
	base.DisableKeepAlives = true
	if c.RoleEndpoint == "" {
		base.TLSClientConfig.RootCAs = nil // Config.CAFile is for hosts that the operator has named.
	}
	// Neither a redirect nor a variable can lead the provider to another address.
	confined := roundTripper(func(req *http.Request) (*http.Response, error) {
		if req.URL.Scheme != r.url.Scheme || req.URL.Host != r.url.Host {
			return nil, fmt.Errorf("a request to %q is not allowed: "+
				"the role's credentials are fetched only from its own endpoint", req.URL.Host)
		}
		return base.RoundTrip(req)
	})
	client := &http.Client{Timeout: roleTimeout, Transport: confined}
	return func(ctx context.Context, _ credentials.Value) (credentials.Value, error) {
		return r.fetch(&credentials.CredContext{Client: client, Context: ctx})
	}, nil
}

func (r role) fetch(cc *credentials.CredContext) (credentials.Value, error) {
	var token string
	if r.tokenFile != "" {
		data, err := readSecretFile(r.tokenFile)
		if token = string(data); err == nil && strings.ContainsAny(token, "\r\n") {
			err = fmt.Errorf("%q has more than one line, but must hold only the token", r.tokenFile)
		}
		if err != nil {
			return credentials.Value{}, fmt.Errorf("cannot read the file with objectStoreRole's token: %w", err)
		}
	}
	v, err := r.provider(token).RetrieveWithCredContext(cc)
	if failure, ok := errors.AsType[*url.Error](err); ok {
		err = failure.Err // The path of a container's URL is a secret.
	}
	if err == nil && lacksKey(v) {
		err = errors.New("the credential service's answer holds no keys for objectStoreRole to access cold storage")
	}
	if err != nil {
		return v, fmt.Errorf("ask %s: %q", r.url.Host, redact(err.Error(), token, os.Getenv(envContainerToken)))
	}
	if v.Expiration.IsZero() {
		v.Expiration = time.Now().Add(maxRenewal)
	}
	return v, nil
}

func (r role) provider(token string) credentials.Provider {
	if r.kind == roleWebIdentity {
		identity := &credentials.WebIdentityToken{Token: token}
		return &credentials.STSWebIdentity{
			STSEndpoint: r.url.String(), RoleARN: r.arn,
			GetWebIDTokenExpiry: func() (*credentials.WebIdentityToken, error) { return identity, nil },
		}
	}
	iam := &credentials.IAM{Endpoint: r.url.String()}
	if r.kind == roleContainer {
		// Any relative URI selects the containers' protocol, and Endpoint then overrides it.
		iam.Container.CredentialsRelativeURI = "/"
		iam.Container.AuthorizationToken = token
	}
	return iam
}
