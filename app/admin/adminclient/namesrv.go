package adminclient

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// OrderNamespace is the key-value namespace with the queue counts of ordered topics.
	OrderNamespace = "ORDER_TOPIC_CONFIG"
	// DrainNamespace has a key for each drained broker name.
	DrainNamespace = "CASTOR_DRAINED_BROKERS"
)

// NameServerConfig returns the configuration of a name server.
func (c *Client) NameServerConfig(ctx context.Context, addr string) (map[string]string, error) {
	return cluster.Properties(c.CallNameServer(ctx, addr, request{Code: code.GetNamesrvConfig}))
}

// UpdateNameServerConfig sets a configuration key and returns the server's remark, if any.
func (c *Client) UpdateNameServerConfig(ctx context.Context, addr, key, value string) (string, error) {
	req := request{Code: code.UpdateNamesrvConfig, Body: conf.AppendProperty(nil, key, value)}
	return decodeRemark(c.CallNameServer(ctx, addr, req))
}

// KV returns a value of the name servers' key-value store.
func (c *Client) KV(ctx context.Context, namespace, key string) (string, error) {
	req := request{Code: code.GetKVConfig, Header: &header.GetKVConfigRequest{Namespace: namespace, Key: key}}
	h, err := cluster.Header[header.GetKVConfigResponse](c.Lookup(ctx, req))
	return h.Value, err
}

// PutKV sets a value on every name server.
func (c *Client) PutKV(ctx context.Context, namespace, key, value string) error {
	h := &header.PutKVConfigRequest{Namespace: namespace, Key: key, Value: value}
	return c.broadcast(ctx, request{Code: code.PutKVConfig, Header: h})
}

// DeleteKV deletes a value on every name server.
func (c *Client) DeleteKV(ctx context.Context, namespace, key string) error {
	h := &header.DeleteKVConfigRequest{Namespace: namespace, Key: key}
	return c.broadcast(ctx, request{Code: code.DeleteKVConfig, Header: h})
}

// PermChange is the result of WipeWritePerm and AddWritePerm.
type PermChange struct {
	Topics int32  // The number of topics affected.
	Remark string // The name server's remark, if any.
}

// WipeWritePerm drains a broker name on one name server. An unknown name is an error.
func (c *Client) WipeWritePerm(ctx context.Context, addr, name string) (PermChange, error) {
	req := request{Code: code.WipeWritePermOfBroker, Header: &header.WipeWritePermOfBrokerRequest{BrokerName: name}}
	r, err := c.CallNameServer(ctx, addr, req)
	h, err := cluster.Header[header.WipeWritePermOfBrokerResponse](r, err)
	if err != nil {
		return PermChange{}, err
	}
	return permChange(r, h.WipeTopicCount, addr, name)
}

// AddWritePerm ends a drain on one name server. An unknown name is an error.
func (c *Client) AddWritePerm(ctx context.Context, addr, name string) (PermChange, error) {
	req := request{Code: code.AddWritePermOfBroker, Header: &header.AddWritePermOfBrokerRequest{BrokerName: name}}
	r, err := c.CallNameServer(ctx, addr, req)
	h, err := cluster.Header[header.AddWritePermOfBrokerResponse](r, err)
	if err != nil {
		return PermChange{}, err
	}
	return permChange(r, h.AddTopicCount, addr, name)
}

// permChange detects an unknown name, which name servers report as a success for no topics. Castor
// adds a remark if it has changed the drain of a name without topics.
func permChange(r *remoting.Reply, topics int32, addr, name string) (PermChange, error) {
	if topics == 0 && len(r.Remark) == 0 {
		return PermChange{}, fmt.Errorf("the name server %s knows no broker name %q", addr, name)
	}
	return PermChange{Topics: topics, Remark: string(r.Remark)}, nil
}

// DrainedBrokers lists the broker names that are drained on a Castor name server.
func (c *Client) DrainedBrokers(ctx context.Context, addr string) ([]string, error) {
	table, err := c.kvTableAt(ctx, addr, DrainNamespace)
	return slices.Sorted(maps.Keys(table)), err
}

func (c *Client) kvTableAt(ctx context.Context, addr, namespace string) (map[string]string, error) {
	h := &header.GetKVListByNamespaceRequest{Namespace: namespace}
	req := request{Code: code.GetKVListByNamespace, Header: h}
	list, err := cluster.Body[body.KVTable](c.CallNameServer(ctx, addr, req))
	if Code(err) == code.QueryNotFound {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return list.Table, nil
}
