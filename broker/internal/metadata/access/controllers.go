package access

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
)

const resolveInterval = 10 * time.Second

// IsControllerHost reports whether controllerAddr names the address. A controller that has only
// Java's keys cannot sign its requests.
func (s *Service) IsControllerHost(addr netip.Addr) bool {
	hosts := s.controllers.Load()
	return hosts != nil && slices.Contains(*hosts, addr)
}

func (s *Service) resolveControllers(ctx context.Context) {
	checksSignatures := s.Authenticates() || s.LogsOnly()
	if !checksSignatures || !s.deps.Config().EnableControllerMode {
		return
	}
	for ok := true; ok; ok = clock.Sleep(ctx, s.deps.Clock, resolveInterval) {
		var hosts []netip.Addr
		for addr := range strings.SplitSeq(s.deps.Config().ControllerAddr, ";") {
			// The connections to the controllers already report addresses that do not resolve.
			host, _, _ := net.SplitHostPort(strings.TrimSpace(addr))
			found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
			for _, ip := range found {
				hosts = append(hosts, ip.Unmap().WithZone(""))
			}
		}
		s.controllers.Store(&hosts)
	}
}
