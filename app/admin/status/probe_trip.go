package status

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/promise"
	"github.com/castor-mq/castor/app/admin/status/internal/grpcprobe"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/probe"
	"github.com/castor-mq/castor/remoting/code"
)

// This file sends a probe and reads it back, with the requests of an ordinary client.

const (
	// probeTimeout bounds a send and its read. Clients wait that long for a send.
	probeTimeout = 3 * time.Second
	// rereadPause is the time between two reads from a replica that does not have the probe yet.
	rereadPause = 20 * time.Millisecond
)

var errProbeMissing = errors.New("the probe message is not at the offset that the send has named")

// trip holds what all probes of one status need.
type trip struct {
	client     *adminclient.Client
	handshakes map[string]certificateReport // By address.
}

// toGroup probes a broker group at the address that its route gives to clients.
func (t *trip) toGroup(ctx context.Context, name string) outcome {
	route, err := t.client.Route(ctx, probe.Topic)
	if err != nil {
		return outcome{notProbed: reasonf("there is no route: %v", causeOf(err))}
	}
	isWritable := func(s cluster.Shard) bool { return s.Broker == name && s.Writable > 0 }
	if !slices.ContainsFunc(cluster.Shards(route), isWritable) {
		return outcome{notSent: reasonf("its route has no writable queue").run(
			cmdline.Build("castor admin addWritePerm -b %s", name))}
	}
	master := cluster.RouteMasters(route)[name]
	_, o := t.sendAndRead(ctx, name, master)
	if o.notRead.Text != "" && t.isReaderDisabled(ctx, master) {
		return outcome{notProbed: reasonf("the consumer group %s is disabled", probe.Group).run(
			cmdline.Build("castor admin updateSubGroup -b %s -g %s -s true", master, probe.Group))}
	}
	return o
}

// isReaderDisabled reports whether an operator has stopped the group that reads probes, which no application notices.
func (t *trip) isReaderDisabled(ctx context.Context, master string) bool {
	table, err := t.client.OneGroup(ctx, master, probe.Group)
	if err != nil {
		return false
	}
	reader, exists := table[probe.Group]
	return exists && !reader.ConsumeEnable
}

// sendAndRead passes a probe through the remoting server at addr, and returns the probe's offset.
func (t *trip) sendAndRead(ctx context.Context, group, addr string) (offset int64, _ outcome) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	queue := adminclient.Broker{Name: group, Addr: addr}.Queue(probe.Topic, 0)
	sent, err := t.client.Send(ctx, queue, adminclient.Outgoing{Body: []byte(probe.Body)})
	if err != nil {
		return 0, t.judgeSend(group, addr, err)
	}
	if sent.Status != "SEND_OK" {
		return 0, outcome{notSent: reasonf("a probe got %s; check the disks and the replicas", sent.Status)}
	}
	if err := t.readBack(ctx, queue, sent); err != nil {
		return 0, t.judgeRead(group, addr, err)
	}
	return sent.Offset, outcome{}
}

// readBack reads a probe by its offset, so the probes of other tools do not disturb it.
func (t *trip) readBack(ctx context.Context, queue adminclient.Queue, sent *adminclient.SendResult) error {
	for {
		result, err := t.client.Pull(ctx, queue, adminclient.PullOptions{
			Offset: sent.Offset, Limit: 1, Group: probe.Group,
		})
		switch {
		case err != nil:
			return err
		case len(result.Messages) > 0 && result.Messages[0].ID() == sent.ID:
			return nil
		case result.Status != adminclient.NoNewMessage, !clock.Pause(ctx, rereadPause):
			return errProbeMissing
		}
	}
}

// judgeSend tells a refusal of this user from a fault that producers meet too.
func (t *trip) judgeSend(group, addr string, err error) outcome {
	switch {
	case t.isDenied(err):
		return outcome{notProbed: reasonf("this user lacks Pub on Topic:%s", probe.Topic)}
	case adminclient.Code(err) == code.NoPermission, concernsUser(err):
		return outcome{notProbed: causeOf(err)}
	}
	return outcome{notSent: reasonf("a probe to %s failed: %v; %v", addr, causeOf(err), remedyOf(group, err))}
}

// judgeRead is judgeSend for consumers.
func (t *trip) judgeRead(group, addr string, err error) outcome {
	switch {
	case t.isDenied(err):
		return outcome{notProbed: reasonf("this user lacks Sub on Topic:%s or on Group:%s", probe.Topic, probe.Group)}
	case adminclient.Code(err) == code.SubscriptionGroupNotExist, concernsUser(err):
		return outcome{notProbed: causeOf(err)}
	}
	return outcome{notRead: reasonf("a probe was not read from %s: %v; %v", addr, causeOf(err), remedyOf(group, err))}
}

// isDenied reports whether the rules of the tool's user have refused a request.
func (t *trip) isDenied(err error) bool {
	refusal, ok := errors.AsType[*adminclient.ResponseError](err)
	return ok && refusal.Code == code.NoPermission && auth.IsDenial(refusal.Remark, t.client.Credentials.AccessKey)
}

// concernsUser reports whether the settings of the tool or a quota have refused a request.
func concernsUser(err error) bool {
	refusal, ok := errors.AsType[*adminclient.ResponseError](err)
	isOverQuota := ok && rocketmq.IsQuotaRefusal([]byte(refusal.Remark))
	return cluster.Advice(err) != "" || isOverQuota
}

// causeOf returns the words of the server that has refused a request, or else the error.
func causeOf(err error) Reason {
	refusal, ok := errors.AsType[*adminclient.ResponseError](err)
	if ok && refusal.Remark != "" && cluster.Advice(err) == "" {
		return Reason{Text: firstLine(refusal.Remark)}
	}
	return reasonOf(err)
}

func remedyOf(group string, err error) Reason {
	switch adminclient.Code(err) {
	case 0:
		return reasonf("check that address, and read the log of its server")
	case code.MessageIllegal:
		return reasonf("raise maxMessageSize").run(promise.SetCommand(group, "maxMessageSize", "4MiB"))
	case code.NoPermission:
		return reasonf("check brokerPermission").run(promise.SetCommand(group, "brokerPermission", 6))
	}
	return reasonf("read the log of that server")
}

// throughProxy sends a probe to each of a proxy's groups with remoting, and reads it back with remoting and with
// gRPC. It then sends one with gRPC. hasPassed tells the groups that work without the proxy.
func (t *trip) throughProxy(ctx context.Context, p proxyPath, hasPassed func(group string) bool) outcome {
	groups := slices.DeleteFunc(slices.Clone(p.groups), func(name string) bool { return !hasPassed(name) })
	if len(groups) == 0 {
		return outcome{notProbed: reasonf("none of its broker groups has passed its own probe")}
	}
	shown := t.handshakes[p.addr]
	if shown.err != nil { // Without the handshake, the tool could sign a call without the TLS that it demands.
		return outcome{notProbed: reasonOf(shown.err)}
	}
	conn := grpcprobe.Open(p.addr, shown.Client, t.client.Credentials)
	defer conn.Close()
	outcomes := make([]outcome, len(groups))
	cluster.Parallel(groups, func(i int, name string) {
		var offset int64
		offset, outcomes[i] = t.sendAndRead(ctx, name, p.addr)
		if outcomes[i].passed() {
			outcomes[i] = callGRPC(ctx, shown, func(ctx context.Context) error { return conn.Read(ctx, name, offset) })
		}
	})
	if i := slices.IndexFunc(outcomes, outcome.isFault); i >= 0 {
		return outcomes[i]
	}
	if i := slices.IndexFunc(outcomes, func(o outcome) bool { return !o.passed() }); i >= 0 {
		return outcomes[i]
	}
	// The proxy chooses the group of a gRPC send, and must not be blamed for that group.
	route, err := t.client.Route(ctx, probe.Topic)
	mayFail := func(s cluster.Shard) bool { return s.Writable > 0 && !hasPassed(s.Broker) }
	if err != nil || slices.ContainsFunc(cluster.Shards(route), mayFail) {
		return outcome{}
	}
	return callGRPC(ctx, shown, conn.Send)
}

// callGRPC makes and judges one call to a proxy, which has shown this handshake.
func callGRPC(ctx context.Context, shown certificateReport, call func(context.Context) error) outcome {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	err := call(ctx)
	refusal, isRefusal := errors.AsType[*grpcprobe.Refusal](err)
	mayBeKeptOut := shown.Untrusted != nil || shown.AsksForCertificate
	switch {
	case err == nil:
		return outcome{}
	case isRefusal && refusal.ConcernsUser(), !isRefusal && mayBeKeptOut:
		return outcome{notProbed: reasonf("gRPC refuses this tool: %v", reasonOf(err))}
	}
	return outcome{notRead: reasonf("a probe over gRPC failed: %v", reasonOf(err))}
}
