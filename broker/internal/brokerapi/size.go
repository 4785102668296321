package brokerapi

import (
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/remoting/code"
)

// CheckBodySize refuses the body of a send that exceeds maxMessageSize.
func CheckBodySize(cfg *conf.Broker, bodyBytes int, isBatch bool) error {
	switch limit := int(cfg.MaxMessageSize); {
	case bodyBytes <= limit:
		return nil
	case isBatch:
		return code.New(code.MessageIllegal, "the batch has %d bytes, the limit is %d", bodyBytes, limit)
	}
	return OversizedMessage(cfg)
}

// OversizedMessage returns Java's refusal of a message whose body or properties are too large.
func OversizedMessage(cfg *conf.Broker) error {
	return code.New(code.MessageIllegal, "the message is illegal, maybe msg body or properties length not matched. "+
		"msg body length limit %dB, msg properties length limit 32KB.", cfg.MaxMessageSize)
}
