package adminclient

import (
	"context"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// ControllerConfig returns the configuration of a controller.
func (c *Client) ControllerConfig(ctx context.Context, addr string) (map[string]string, error) {
	return cluster.Properties(c.Call(ctx, addr, request{Code: code.GetControllerConfig}))
}

// UpdateControllerConfig sets a configuration key and returns the controller's remark, if any.
func (c *Client) UpdateControllerConfig(ctx context.Context, addr, key, value string) (string, error) {
	req := request{Code: code.UpdateControllerConfig, Body: conf.AppendProperty(nil, key, value)}
	return decodeRemark(c.Call(ctx, addr, req))
}

// SyncStateSets returns the controllers' view of broker names. Unknown names are left out.
func (c *Client) SyncStateSets(ctx context.Context, controllers, names []string) (*body.BrokerReplicasInfo, error) {
	req := request{Code: code.ControllerGetSyncStateData, Body: fastjson.Marshal(names)}
	return cluster.Body[body.BrokerReplicasInfo](c.CallLeader(ctx, controllers, req))
}

// Election is the result of ElectMaster.
type Election struct {
	header.ElectMasterResponse
	Members map[int64]string // Addresses by replica id.
}

// LossConsent is an operator's consent to an election that loses acknowledged messages.
type LossConsent struct {
	// Epoch is that of the running master which may be deposed, in decimal. It may be empty.
	Epoch string
}

// ElectMaster makes the replica with a controller-assigned id the master of its group. With
// consent, its log may lack acknowledged messages.
func (c *Client) ElectMaster(
	ctx context.Context, controllers []string, clusterName, name string, id int64, consent *LossConsent,
) (*Election, error) {
	req := request{Code: code.ControllerElectMaster, Header: &header.ElectMasterRequest{
		ClusterName: clusterName, BrokerName: name, BrokerID: id, DesignateElect: true,
		InvokeTime: c.Clock.NowMs(),
	}}
	if consent != nil {
		req.Header = rocketmq.WithFields(req.Header,
			election.FieldAcceptLoss, "true", election.FieldDeposeEpoch, consent.Epoch)
	}
	r, err := c.CallLeader(ctx, controllers, req)
	h, err := cluster.Header[header.ElectMasterResponse](r, err)
	result, err := cluster.Body[body.ElectMasterResponseBody](r, err)
	if err != nil {
		return nil, err
	}
	e := &Election{ElectMasterResponse: h}
	if result.BrokerMemberGroup != nil {
		e.Members = result.BrokerMemberGroup.BrokerAddrs
	}
	return e, nil
}

// CleanBrokerData removes replicas from the controllers' records.
func (c *Client) CleanBrokerData(
	ctx context.Context, controllers []string, h header.CleanControllerBrokerDataRequest,
) error {
	h.InvokeTime = c.Clock.NowMs()
	_, err := c.CallLeader(ctx, controllers, request{Code: code.CleanBrokerData, Header: &h})
	return err
}
