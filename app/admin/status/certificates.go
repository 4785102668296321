package status

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/telemetry/servercert"
)

// CertificateStatus describes the certificate that a server shows to clients, unless it has generated it.
type CertificateStatus struct {
	Addr    string    `json:"addr"`
	Subject string    `json:"subject"`
	End     time.Time `json:"end"`
	Problem string    `json:"problem,omitempty"` // Why clients that check it refuse it.
}

type certificateReport struct {
	cluster.Handshake
	addr string
	err  error
}

// fetchCertificates makes an ordinary TLS handshake with each server in service that clients use and that
// has answered. The tool's own connections show nothing if they are plain, or prove its membership.
func fetchCertificates(ctx context.Context, c *adminclient.Client, s *survey) {
	var addrs []string
	for _, n := range s.nameServers {
		runs := n.Error == "" || n.Refused
		if runs && !s.isDrained(n.Addr) {
			addrs = append(addrs, n.Addr)
		}
	}
	for _, b := range s.brokers {
		if b.runs() && s.isInService(b) {
			addrs = append(addrs, b.Addr)
		}
	}
	for _, p := range s.proxies {
		if p.Answers {
			addrs = append(addrs, p.Addr)
		}
	}
	slices.Sort(addrs)
	addrs = slices.Compact(addrs)
	s.certificates = make([]certificateReport, len(addrs))
	cluster.Parallel(addrs, func(i int, addr string) {
		ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.Timeout, cluster.DefaultTimeout))
		defer cancel()
		h, err := cluster.HandshakeOver(ctx, c.Transport, addr)
		s.certificates[i] = certificateReport{h, addr, err}
	})
}

// findInCertificate returns no status for a server without a certificate of the operator.
func (f *findings) findInCertificate(r certificateReport, now time.Time) []CertificateStatus {
	if r.err != nil {
		f.unchecked = append(f.unchecked, reasonf("the certificate of %s: %v", r.addr, reasonOf(r.err)))
	}
	dates, ok := servercert.OfChain(r.Chain)
	if !ok {
		return nil
	}
	day := func(t time.Time) string { return t.UTC().Format(time.DateOnly) }
	c := CertificateStatus{Addr: r.addr, Subject: r.Chain[0].Subject.String(), End: dates.End.UTC()}
	switch start := r.Chain[0].NotBefore; {
	case now.After(dates.End):
		c.Problem = "it ended on " + day(dates.End)
	case now.Before(start):
		c.Problem = "it begins only on " + day(start)
	case r.Untrusted != nil:
		c.Problem = errorText(r.Untrusted)
	}
	if c.Problem != "" {
		f.add(adminext.CertificateInvalid, r.addr, c.Problem, 0)
	} else if now.After(dates.Overdue) {
		f.add(adminext.CertificateExpiring, r.addr, day(dates.End), 0)
	}
	return []CertificateStatus{c}
}
