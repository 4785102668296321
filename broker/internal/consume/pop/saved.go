package pop

import "github.com/castor-mq/castor/store/state"

// SaveLeases returns the change that puts back what a group has received and acknowledged in the
// queue of a state.OffsetPut. It reports false if the offset says it all.
func (s *State) SaveLeases(offset state.Change) (state.Change, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	op, needed := s.table.Save(keyOf(&offset))
	return state.PopOp(op.Group, op.Topic, op.QueueID, string(op.Append(nil))), needed
}
