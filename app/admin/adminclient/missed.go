package adminclient

import (
	"context"
	"errors"
	"fmt"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// BrokerMiss is a range of missed messages, with the name of its broker group.
type BrokerMiss struct {
	adminext.Miss
	Broker string
}

// CountMissed returns the number of messages in a list.
func CountMissed(list []BrokerMiss) (n int64) {
	for _, m := range list {
		n += m.Count
	}
	return n
}

// MissRequest is Client.Missed or Client.DismissMissed.
type MissRequest func(ctx context.Context, addr string, q adminext.MissQuery) ([]adminext.Miss, error)

// AskMisses sends a request to one broker of each name. It returns the answers of the masters, and an error
// that names each broker group which has given none.
func AskMisses(
	ctx context.Context, brokers []Broker, q adminext.MissQuery, ask MissRequest,
) (list []BrokerMiss, _ error) {
	parts := make([][]adminext.Miss, len(brokers))
	errs := make([]error, len(brokers))
	cluster.Parallel(brokers, func(i int, b Broker) {
		errs[i] = b.Masterless()
		if errs[i] != nil {
			return
		}
		var err error
		parts[i], err = ask(ctx, b.Addr, q)
		if Code(err) == code.RequestCodeNotSupported {
			errs[i] = fmt.Errorf("%s runs a release that cannot report the messages that consumer groups have missed",
				b.Name)
		} else if err != nil {
			errs[i] = fmt.Errorf("%s: %w", b.Name, err)
		}
	})
	for i, part := range parts {
		for _, m := range part {
			list = append(list, BrokerMiss{m, brokers[i].Name})
		}
	}
	return list, errors.Join(errs...)
}

// Missed returns the messages that consumer groups have missed on a broker group.
func (c *Client) Missed(ctx context.Context, addr string, q adminext.MissQuery) ([]adminext.Miss, error) {
	return c.askMisses(ctx, addr, code.GetMissed, q)
}

// DismissMissed ends the report of missed messages, and returns those that it has dismissed.
func (c *Client) DismissMissed(ctx context.Context, addr string, q adminext.MissQuery) ([]adminext.Miss, error) {
	return c.askMisses(ctx, addr, code.DismissMissed, q)
}

func (c *Client) askMisses(
	ctx context.Context, addr string, rc code.Request, q adminext.MissQuery,
) ([]adminext.Miss, error) {
	reply, err := c.Call(ctx, addr, request{Code: rc, Body: fastjson.Marshal(&q), Timeout: statsTimeout})
	all, err := decodeValue[adminext.Misses](reply, err)
	return all.Misses, err
}
