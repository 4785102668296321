package queuemap

import (
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
)

func TestAnItemBeginsBehindTheOneBefore(t *testing.T) {
	for name, c := range map[string]struct {
		firstEnd, secondLogic int64
		valid                 bool
	}{
		"behind all messages":        {5, 5, true},
		"among the messages":         {5, 4, false},
		"behind an unknown end":      {unknownOffset, 1, true},
		"at an item without an end":  {unknownOffset, 0, false},
		"at an empty item":           {0, 0, false},
		"while a remapping runs":     {5, unknownOffset, true},
		"at another negative offset": {5, -2, false},
	} {
		err := checkItems([]body.LogicQueueMappingItem{
			{BrokerName: "a", EndOffset: c.firstEnd},
			{BrokerName: "b", Gen: 1, LogicOffset: c.secondLogic, EndOffset: unknownOffset},
		})
		check.Equal(t, name, err == nil, c.valid)
	}
}
