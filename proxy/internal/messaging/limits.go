package messaging

import (
	"context"

	"github.com/castor-mq/castor/conf"
)

// Limits returns the limits in force.
func (s *Service) Limits() *conf.ProxyLimits { return s.inForce.Load() }

// FollowBrokers reads the brokers' limits and applies them. Producers check the size of a message
// themselves, so it tells them of a new one.
func (s *Service) FollowBrokers(ctx context.Context) {
	next := s.Config.Following(s.Cluster.ReadLimits(ctx))
	if s.inForce.Swap(&next).MaxMessageSize == next.MaxMessageSize {
		return
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, client := range s.sessions {
		if ch := client.channel.Load(); ch.settings().GetPublishing() != nil {
			ch.registerSoon()
		}
	}
}
