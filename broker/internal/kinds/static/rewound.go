package static

// Rewound makes this group ask the previous owners of a topic's queues again how far a consumer group
// has got, after its offsets were moved on each of them. s may be nil.
func (s *Service) Rewound(group, topic string) {
	if s == nil {
		return
	}
	if v := s.view(topic); v != nil {
		for id := range v.HostedQueues {
			v.settled.Delete(consumed{group, id})
		}
		v.gates.Clear()
	}
}
