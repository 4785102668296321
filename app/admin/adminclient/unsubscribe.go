package adminclient

import (
	"cmp"
	"context"
	"fmt"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// Unsubscribe ends the subscription of a consumer group on all broker groups that have it, and returns the number
// of messages that the group gives up. It first makes a dry run, and changes nothing if a master refuses that, or
// if approve, which gets its number, returns false.
func (c *Client) Unsubscribe(
	ctx context.Context, r *Roster, group, topic string, approve func(messages int64) bool,
) (messages int64, _ error) {
	u := adminext.Unsubscription{Group: group, Topic: topic, DryRun: true}
	var found []Broker
	ask := func(b Broker) error {
		if !u.DryRun && IndexOf(found, b.Name) < 0 {
			return nil
		}
		req := request{Code: code.EndSubscription, Body: fastjson.Marshal(&u), Timeout: statsTimeout}
		answer, err := decodeValue[adminext.Unsubscription](c.Call(ctx, b.Addr, req))
		if Code(err) == code.RequestCodeNotSupported {
			return fmt.Errorf("%s cannot end a subscription; that needs Castor", b.Name)
		}
		if answer.Found {
			found = append(found, b)
		}
		messages += answer.Messages
		return err
	}
	err := r.Send(ask).Err
	if err == nil && len(found) == 0 {
		err = cmp.Or(ForEach(r.Missing, Broker.Masterless),
			fmt.Errorf("the consumer group %q has no subscription to %q", group, topic))
	}
	if err != nil || !approve(messages) {
		return messages, err
	}
	u.DryRun = false
	messages = 0
	err = r.Change(PerGroup, ask)
	return messages, err
}

// CheckRightToDeleteGroup fails if a master says that the user may not delete a consumer group. It changes
// nothing: it asks with the dry run of an unsubscription, which needs the same right. A broker that does not know
// that request leaves the question open.
func (c *Client) CheckRightToDeleteGroup(ctx context.Context, r *Roster, group string) error {
	u := adminext.Unsubscription{Group: group, Topic: rocketmq.AutoCreateTopic, DryRun: true}
	for _, b := range r.Masters() {
		err := c.Do(ctx, b.Addr, request{Code: code.EndSubscription, Body: fastjson.Marshal(&u)})
		if Code(err) == code.NoPermission {
			return err
		}
	}
	return nil
}
