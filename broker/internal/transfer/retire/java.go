package retire

import (
	"errors"

	"github.com/castor-mq/castor/store"
)

// ImportJava implements store.JavaConverter. A Java broker has no outboxes.
func (*State) ImportJava(*store.Store) error { return nil }

// ExportJava implements store.JavaConverter. A Java broker would never deliver a message in an outbox.
func (s *State) ExportJava(*store.Store, string) error {
	if _, outboxes := s.view(); inTransit(outboxes) {
		return errors.New("messages are on their way to another broker group: run the broker until they have arrived")
	}
	return nil
}
