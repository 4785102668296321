package rpc

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

func TestSpellingOfAForwardedBodyIsCheckedWhileAReplicaMayBeOlder(t *testing.T) {
	heartbeat := route{placement: local, permission: permission{Needs: auth.NeedsOf(code.HeartBeat)}}
	for level, want := range map[format.Level]bool{format.Level7: false, format.Level8: true} {
		f := &Forwarder{Level: func() format.Level { return level }}
		served := false
		serve := f.placeRow(&heartbeat, func(*remoting.Request) error {
			served = true
			return nil
		})
		text := []byte(`{"ConsumerDataSet":[{"groupName":"G"}]}`)
		err := serve(newRequest(t, extFields{rocketmq.HopField: "192.0.2.7:1"}, text))
		check.Equal(t, fmt.Sprint("served at level ", level, " with ", err), served, want)
	}
}
