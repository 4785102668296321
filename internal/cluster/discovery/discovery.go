// Package discovery finds name servers and controllers through DNS or an address server, with the
// keys of Apache RocketMQ. A lookup that fails or finds nothing leaves the last good list in use.
package discovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/textfile"
)

const (
	// Interval is the default time between two lookups.
	Interval = 10 * time.Second
	// timeout bounds one lookup, as in Java's DefaultTopAddressing.
	timeout = 3 * time.Second
	// maxAnswerBytes bounds the answer of an address server.
	maxAnswerBytes = 64 << 10
)

// Resolver returns the IP addresses of a host. *net.Resolver implements it.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// Resolve returns the sorted addresses of one host:port. A name with both kinds of address yields
// only those of IPv4, because each server would otherwise be listed twice.
func Resolve(ctx context.Context, r Resolver, addr string) ([]string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	ips, err := r.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, err
	}
	isV4 := func(ip netip.Addr) bool { return ip.Unmap().Is4() }
	if !slices.ContainsFunc(ips, isV4) { // The resolver hides a failure of one kind if the other has answered.
		more, err := r.LookupNetIP(ctx, "ip4", host)
		if failure, ok := errors.AsType[*net.DNSError](err); ok && failure.Temporary() {
			return nil, err
		}
		ips = append(ips, more...)
	}
	hasV4 := slices.ContainsFunc(ips, isV4)
	var addrs []string
	for _, ip := range ips {
		if ip = ip.Unmap(); ip.Is4() == hasV4 {
			addrs = append(addrs, net.JoinHostPort(ip.String(), port))
		}
	}
	if len(addrs) == 0 {
		return nil, fmt.Errorf("the DNS name %s has no address", host)
	}
	slices.Sort(addrs)
	return slices.Compact(addrs), nil
}

// URL returns where an address server has its list (MixAll.getWSAddr).
func URL(domain, subgroup string) string {
	if !strings.Contains(domain, ":") {
		domain += ":8080"
	}
	return "http://" + domain + "/rocketmq/" + cmp.Or(subgroup, "nsaddr")
}

// Fetch returns the sorted addresses in the first line of an address server's answer.
func Fetch(ctx context.Context, url string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	// Like Java, the client ignores the environment's HTTP proxy.
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the address server's answer has the status %d", response.StatusCode)
	}
	text, err := io.ReadAll(io.LimitReader(textfile.NewReader(response.Body), maxAnswerBytes+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxAnswerBytes {
		return nil, fmt.Errorf("the address server's answer exceeds %d bytes", maxAnswerBytes)
	}
	line, _, _ := strings.Cut(strings.TrimSpace(string(text)), "\n")
	addrs, err := conf.Addrs(strings.TrimSpace(line))
	if err != nil || slices.ContainsFunc(addrs, isMalformed) {
		return nil, fmt.Errorf("the address server's answer %.80q is not a list of host:port", line)
	}
	if len(addrs) == 0 {
		return nil, errors.New("the address server's answer is empty")
	}
	slices.Sort(addrs)
	return slices.Compact(addrs), nil
}

func isMalformed(addr string) bool {
	if _, err := netip.ParseAddrPort(addr); err == nil {
		return false
	}
	host, _, err := net.SplitHostPort(addr)
	return err != nil || !netw.IsHost(host)
}

// List remembers the last good result of a lookup. Refresh has one caller at a time, and Addrs any number.
type List struct {
	// Source is the name or the URL that is looked up.
	Source string
	Lookup func(ctx context.Context, source string) ([]string, error)
	Log    *zap.Logger

	addrs   atomic.Pointer[[]string]
	failing bool
}

// Addrs returns nil until a lookup has succeeded. The caller must not modify the result.
func (l *List) Addrs() []string {
	if addrs := l.addrs.Load(); addrs != nil {
		return *addrs
	}
	return nil
}

// Refresh looks the list up. It logs a change, and the first of a run of failures.
func (l *List) Refresh(ctx context.Context) {
	addrs, err := l.Lookup(ctx, l.Source)
	isNews := l.failing || !slices.Equal(addrs, l.Addrs())
	switch {
	case err != nil && !l.failing && ctx.Err() == nil:
		l.Log.Warn("cannot look up the servers' addresses; the known ones stay in use",
			zap.String("source", l.Source), zap.Strings("known", l.Addrs()), zap.Error(err))
	case err == nil && isNews:
		l.Log.Info("discovered the servers' addresses", zap.String("source", l.Source), zap.Strings("addresses", addrs))
		l.addrs.Store(&addrs)
	}
	l.failing = err != nil
}

// Pause returns the time until the next Refresh. It is short until a lookup has succeeded.
func (l *List) Pause(interval time.Duration) time.Duration {
	if l.Addrs() == nil {
		return min(interval, time.Second)
	}
	return interval
}
