// Command crowd connects many idle consumers to a broker group, and runs until it is killed. It prints
// a line each time that the group has answered all of them on their present connections.
//
// Consumer i reads queue i mod 10 of the topic "t" and i/10, in the group "g" and i/10. With -pulls, it
// only leaves that many pulls waiting, on the queues of the same topics and in the group "g0".
package main

import (
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	queuesPerTopic = 10
	pullsPerConn   = 400
	// These are the intervals and timeouts of Java's push consumer.
	heartbeatInterval = 30 * time.Second
	listInterval      = 20 * time.Second
	commitInterval    = 5 * time.Second
	holdTime          = 15 * time.Second
	requestTimeout    = 3 * time.Second
)

type crowd struct {
	addrs  []string
	tls    *tls.Config
	size   int64
	joined atomic.Int64
}

func main() {
	addrs := flag.String("addrs", "", "the replicas, with commas; consumers try them in this order")
	clients := flag.Int("clients", 0, "consumers, each with its own connection")
	pulls := flag.Int("pulls", 0, "pulls that wait at the first replica")
	secure := flag.Bool("tls", false, "connect with TLS")
	flag.Parse()
	c := &crowd{addrs: strings.Split(*addrs, ","), size: int64(*clients)}
	if *secure {
		c.tls = &tls.Config{InsecureSkipVerify: true} // The benchmark has made the certificate.
	}
	for i := range *clients {
		go c.consume(i)
	}
	if *pulls > 0 {
		if err := c.holdPulls(*pulls); err != nil {
			log.Fatal(err)
		}
		fmt.Println("ready")
	}
	time.Sleep(time.Hour)
}

func pullOf(group string, i int, hold time.Duration) *header.PullMessageRequest {
	return &header.PullMessageRequest{
		ConsumerGroup: group, Topic: fmt.Sprint("t", i/queuesPerTopic), QueueID: int32(i % queuesPerTopic),
		MaxMsgNums: 32, SysFlag: rocketmq.PullCommit | rocketmq.PullSuspend | rocketmq.PullSubscription,
		SuspendTimeoutMillis: hold.Milliseconds(), Subscription: "*", ExpressionType: "TAG",
	}
}

// holdPulls returns when the broker has read n pulls. The program fails if one of them is answered.
func (c *crowd) holdPulls(n int) error {
	ctx := context.Background()
	for first := 0; first < n; first += pullsPerConn {
		conn, err := remoting.NewClient(nil, c.tls).Conn(ctx, c.addrs[0])
		if err != nil {
			return err
		}
		for i := first; i < min(n, first+pullsPerConn); i++ {
			conn.Go(code.PullMessage, pullOf("g0", i, time.Hour), nil, func(r *remoting.Reply, err error) {
				log.Fatalf("pull %d has ended: %v, %v", i, r, err)
			})
		}
		last := &header.GetConsumerListByGroupRequest{ConsumerGroup: "g0"}
		if _, err := conn.Call(ctx, code.GetConsumerListByGroup, last, nil); err != nil {
			return err
		}
	}
	return nil
}

// consume runs consumer i. After a failure it turns to the next replica.
func (c *crowd) consume(i int) {
	changed := make(chan struct{}, 1)
	notified := remoting.Route{Code: code.NotifyConsumerIDsChanged, Serve: func(*remoting.Request) error {
		select {
		case changed <- struct{}{}:
		default:
		}
		return nil
	}}
	client := remoting.NewClient(remoting.NewRouter(zap.NewNop(), []remoting.Route{notified}), c.tls)
	for turn := 0; ; turn++ {
		addr := c.addrs[turn%len(c.addrs)]
		if conn, err := client.Conn(context.Background(), addr); err == nil {
			c.idle(conn, i, changed)
		}
		client.Drop(addr)
		time.Sleep(time.Second)
	}
}

// idle does what consumer i does without messages, until its connection ends.
func (c *crowd) idle(conn *remoting.Conn, i int, changed <-chan struct{}) {
	group := fmt.Sprint("g", i/queuesPerTopic)
	pull := pullOf(group, i, holdTime)
	heartbeat := heartbeatOf(fmt.Sprint("client", i), group, pull.Topic)
	call := func(rc code.Request, h header.Appender, data []byte, timeout time.Duration) bool {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		reply, err := conn.Call(ctx, rc, h, data)
		return err == nil && reply.Err() == nil
	}
	for !call(code.HeartBeat, nil, heartbeat, heartbeatInterval) { // The next heartbeat would follow only then.
		if !conn.Alive() {
			return
		}
		time.Sleep(requestTimeout)
	}
	if c.joined.Add(1) == c.size {
		fmt.Println("ready")
	}
	defer c.joined.Add(-1)

	go func() {
		for conn.Alive() {
			began := time.Now()
			call(code.PullMessage, pull, nil, 2*holdTime)
			time.Sleep(requestTimeout - time.Since(began)) // A refused pull is repeated after a pause.
		}
	}()
	beats := time.NewTimer(rand.N(heartbeatInterval))
	lists := time.NewTimer(rand.N(listInterval))
	commits := time.NewTimer(rand.N(commitInterval))
	list := &header.GetConsumerListByGroupRequest{ConsumerGroup: group}
	commit := &header.UpdateConsumerOffsetRequest{
		ConsumerGroup: group, Topic: pull.Topic,
		QueueID: header.Some(pull.QueueID), CommitOffset: header.Some(int64(0)),
	}
	for conn.Alive() {
		select {
		case <-beats.C:
			beats.Reset(heartbeatInterval)
			call(code.HeartBeat, nil, heartbeat, requestTimeout)
		case <-lists.C:
			lists.Reset(listInterval)
			call(code.GetConsumerListByGroup, list, nil, requestTimeout)
		case <-changed:
			call(code.GetConsumerListByGroup, list, nil, requestTimeout)
		case <-commits.C:
			commits.Reset(commitInterval)
			_ = conn.Oneway(code.UpdateConsumerOffset, commit, nil) // A failure ends the loop.
		}
	}
}

func heartbeatOf(clientID, group, topic string) []byte {
	consumer := body.ConsumerData{
		GroupName: group, ConsumeType: body.ConsumePassively, MessageModel: body.Clustering,
		ConsumeFromWhere: body.ConsumeFromFirstOffset,
	}
	for _, name := range []string{topic, message.RetryPrefix + group} {
		all := body.SubscriptionData{Topic: name, SubString: "*", ExpressionType: "TAG"}
		consumer.SubscriptionDataSet = append(consumer.SubscriptionDataSet, all)
	}
	return fastjson.Marshal(&body.HeartbeatData{ClientID: clientID, ConsumerDataSet: []body.ConsumerData{consumer}})
}
