package brokerapi

import (
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/remoting/code"
)

// CheckClientID refuses an id that has a control character. Brokers list client ids to tools, and
// those of Apache RocketMQ and of earlier releases print them as they are.
func CheckClientID(id string) error {
	if printable.HasControl(id) {
		return code.New(code.InvalidParameter,
			"the client id %.99q has a control character; change the client's instance name", id)
	}
	return nil
}
