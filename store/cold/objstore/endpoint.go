package objstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// endpoint is where and how the requests for a bucket are sent.
type endpoint struct {
	url         *url.URL
	region      string
	virtualHost bool
}

// resolveEndpoint refuses the settings with which no request could succeed. It contacts nothing.
func resolveEndpoint(c Config, bucket string) (endpoint, error) {
	u, ok := parseHTTP(strings.ToLower(strings.TrimSuffix(c.Endpoint, "/")))
	if !ok || u.String() != u.Scheme+"://"+u.Host {
		// The value is not quoted because it may hold a password.
		return endpoint{}, errors.New(
			"an S3 location needs an endpoint of the form http[s]://host[:port] in objectStoreEndpoint")
	}
	e := endpoint{u, cmp.Or(c.Region, s3utils.GetRegionFromURL(*u), "us-east-1"), c.VirtualHost}
	if _, err := netip.ParseAddr(u.Hostname()); err == nil && c.VirtualHost {
		return e, errors.New("objectStoreVirtualHost=true needs a host name in objectStoreEndpoint, not an IP address")
	}
	if !isWord(e.region) || strings.ContainsAny(e.region, "/,") {
		return e, fmt.Errorf("objectStoreRegion=%q is not the name of a region", e.region)
	}
	if !s3utils.IsAmazonEndpoint(*u) {
		return e, nil
	}
	// The client replaces an Amazon endpoint with that of the region, or of us-east-1 for a region
	// that it does not know.
	used := &url.URL{Scheme: u.Scheme, Host: e.hostOfRequests(bucket)}
	switch named := s3utils.GetRegionFromURL(*u); {
	case used.Hostname() == u.Hostname():
	case named != "" && named != e.region:
		return e, fmt.Errorf("objectStoreEndpoint is in the region %s, but objectStoreRegion is %s", named, e.region)
	case s3utils.GetRegionFromURL(*used) != e.region:
		return e, fmt.Errorf("this release knows no Amazon region %q: check objectStoreEndpoint and objectStoreRegion",
			e.region)
	default:
		e.url = used
	}
	return e, nil
}

// parseHTTP parses an HTTP or HTTPS URL without a user.
func parseHTTP(text string) (*url.URL, bool) {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.User != nil {
		return nil, false
	}
	if u.Scheme != "http" && u.Scheme != "https" {
		return nil, false
	}
	port, err := strconv.ParseUint(cmp.Or(u.Port(), "80"), 10, 16)
	return u, err == nil && port > 0
}

// isWord reports whether text has only visible ASCII characters, and so fits into a header.
func isWord(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' })
}

func (e endpoint) client(creds *credentials.Credentials, t http.RoundTripper, attempts int) (*minio.Core, error) {
	// With a region, the client does not ask for the bucket's location.
	options := &minio.Options{
		Creds: creds, Secure: e.url.Scheme == "https", Transport: t, Region: e.region, MaxRetries: attempts,
	}
	if e.virtualHost {
		options.BucketLookup = minio.BucketLookupDNS
	}
	core, err := minio.NewCore(e.url.Host, options)
	if err != nil {
		return nil, fmt.Errorf("create the S3 client for the endpoint %s: %w", e.url, err)
	}
	core.SetS3EnableDualstack(strings.Contains(e.url.Host, ".dualstack."))
	return core, nil
}

// hostOfRequests returns the host that the client would contact, without the bucket's name.
func (e endpoint) hostOfRequests(bucket string) string {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	host := e.url.Host
	record := roundTripper(func(req *http.Request) (*http.Response, error) {
		host = strings.TrimPrefix(req.URL.Host, bucket+".")
		cancel()
		return nil, ctx.Err()
	})
	if core, err := e.client(credentials.NewStaticV4("a", "a", ""), record, 1); err == nil {
		_, _ = core.BucketExists(ctx, bucket)
	}
	return host
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }
