package auth

import (
	"strings"
	"unsafe"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
)

// ListedLMQs returns the resources in a value of message.PropMultiDispatch. A send to the topic needs
// Pub on each, unless the topic is one that feeds no LMQs.
func ListedLMQs(topic string, list []byte) (resources []Resource) {
	if len(list) > 0 && !rocketmq.IsGroupTopic(topic) {
		rocketmq.EachListed(list, func(name []byte) { resources = append(resources, Topic(string(name))) })
	}
	return resources
}

// authorizeLMQs checks the LMQs that the messages of a send name.
func (c *Checker) authorizeLMQs(caller *Caller, cmd *remoting.Command) (err error) {
	if c.Unrestricted(caller) {
		return nil
	}
	topic := Field(cmd, send.Topic...)
	check := func(props message.Props) {
		props.Each(func(name, value []byte) bool {
			if string(name) == message.PropMultiDispatch {
				for _, res := range ListedLMQs(topic, value) {
					if err = c.Authorize(caller, res, Pub); err != nil {
						break
					}
				}
			}
			return err == nil
		})
	}
	text := Field(cmd, propertiesField...)
	check(unsafe.Slice(unsafe.StringData(text), len(text)))
	if !IsBatch(cmd) {
		return err
	}
	for batch := message.Batch(cmd.Body); err == nil; {
		item, ok, _ := batch.Next() // The broker refuses a malformed batch as a whole.
		if !ok {
			break
		}
		check(item.Properties)
	}
	return err
}

// These are the two names of a send's fields.
var (
	propertiesField = []string{"i", "properties"}
	batchField      = []string{"m", "batch"}
)

// IsBatch reports whether the body of a send holds several messages.
func IsBatch(cmd *remoting.Command) bool { return strings.EqualFold(Field(cmd, batchField...), "true") }
