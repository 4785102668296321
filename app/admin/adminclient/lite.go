package adminclient

import (
	"context"
	"math"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// BrokerLiteInfo returns a broker's totals of lite topics, and its parents and their groups.
func (c *Client) BrokerLiteInfo(ctx context.Context, addr string) (*body.GetBrokerLiteInfoResponseBody, error) {
	return cluster.Body[body.GetBrokerLiteInfoResponseBody](c.Call(ctx, addr, request{Code: code.GetBrokerLiteInfo}))
}

// ParentInfo describes a parent of lite topics on one broker.
func (c *Client) ParentInfo(ctx context.Context, addr, parent string) (*body.GetParentTopicInfoResponseBody, error) {
	return cluster.Body[body.GetParentTopicInfoResponseBody](c.Call(ctx, addr, request{
		Code: code.GetParentTopicInfo, Header: &header.GetParentTopicInfoRequest{Topic: parent},
	}))
}

// LiteTopicInfo returns the offsets and the subscribers of a lite topic on one broker.
func (c *Client) LiteTopicInfo(
	ctx context.Context, addr, parent, name string,
) (*body.GetLiteTopicInfoResponseBody, error) {
	return cluster.Body[body.GetLiteTopicInfoResponseBody](c.Call(ctx, addr, request{
		Code: code.GetLiteTopicInfo, Header: &header.GetLiteTopicInfoRequest{ParentTopic: parent, LiteTopic: name},
	}))
}

// LiteClientInfo returns the subscriptions of a client on one broker.
func (c *Client) LiteClientInfo(
	ctx context.Context, addr, parent, group, clientID string,
) (*body.GetLiteClientInfoResponseBody, error) {
	return cluster.Body[body.GetLiteClientInfoResponseBody](c.Call(ctx, addr, request{
		Code: code.GetLiteClientInfo, Header: &header.GetLiteClientInfoRequest{
			ParentTopic: parent, Group: group, ClientID: clientID, MaxCount: header.Some[int32](math.MaxInt32),
		},
	}))
}

// LiteGroupInfo returns a group's lag in one lite topic or, without a name, in the topK that lag most.
func (c *Client) LiteGroupInfo(
	ctx context.Context, addr, group, name string, topK int32,
) (*body.GetLiteGroupInfoResponseBody, error) {
	return cluster.Body[body.GetLiteGroupInfoResponseBody](c.Call(ctx, addr, request{
		Code: code.GetLiteGroupInfo, Timeout: statsTimeout,
		Header: &header.GetLiteGroupInfoRequest{Group: group, LiteTopic: name, TopK: header.Some(topK)},
	}))
}

// TriggerLiteDispatch makes a broker look for the backlog of a group, or of one of its clients.
func (c *Client) TriggerLiteDispatch(ctx context.Context, addr, group, clientID string) error {
	h := &header.TriggerLiteDispatchRequest{Group: group, ClientID: clientID}
	return c.Do(ctx, addr, request{Code: code.TriggerLiteDispatch, Header: h})
}

// LiteGroups returns the groups that are bound to a topic on a broker. Only a LITE topic has any.
func (c *Client) LiteGroups(ctx context.Context, addr, topic string) ([]string, error) {
	config, err := c.TopicConfig(ctx, addr, topic)
	if Code(err) == code.RequestCodeNotSupported { // Release 4 has no attributes.
		return nil, nil
	}
	if err != nil || config.Attributes["message.type"] != "LITE" {
		return nil, err
	}
	info, err := c.ParentInfo(ctx, addr, topic)
	if err != nil {
		return nil, err
	}
	return info.Groups, nil
}
