package mqadmin

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/remoting/body"
)

func popCommands() []command {
	return []command{{
		name: "setConsumeMode", brief: "Makes a consumer group pull or pop a topic.",
		example: "-c DefaultCluster -t Orders -g billing -m POP",
		run:     setConsumeMode, anyOf: brokerOrCluster,
		options: []option{
			brokerOption, mastersOption,
			required("t", "topicName", kindName, "topic"),
			required("g", "groupName", kindName, "consumer group"),
			required("m", "mode", kindName, "PULL or POP"),
			opt("q", "popShareQueueNum", kindInt32, "other members whose queues a member also pops (default all)"),
		},
	}, {
		name: "exportPopRecord", brief: "Makes a Java broker move its POP state from RocksDB into its CommitLog.",
		example: "-c DefaultCluster -d true",
		run:     exportPopRecord, anyOf: brokerOrCluster,
		options: []option{brokerOption, mastersOption, opt("d", "dryRun", kindBool, "only list the brokers")},
	}}
}

func setConsumeMode(t *tool) error {
	m := &body.SetMessageRequestModeRequestBody{
		Topic: t.opts.text("t"), ConsumerGroup: t.opts.text("g"), PopShareQueueNum: t.opts.int32("q", 0),
		Mode: body.MessageRequestMode(strings.ToUpper(t.opts.text("m"))),
	}
	if m.Mode != body.ModePull && m.Mode != body.ModePop {
		return fmt.Errorf("option -m: %q is neither PULL nor POP", t.opts.text("m"))
	}
	if err := cmp.Or(cli.CheckName(m.Topic), cli.CheckName(m.ConsumerGroup)); err != nil {
		return err
	}
	err := t.changeMasters(func(b adminclient.Broker) error {
		return t.confirm(t.client.SetRequestMode(t.ctx, b.Addr, m), "set consume mode to %s success.\n", b.Addr)
	})
	return t.confirm(err, "topic[%s] group[%s] consume mode[%s] popShareQueueNum[%d]\n",
		m.Topic, m.ConsumerGroup, m.Mode, m.PopShareQueueNum)
}

func exportPopRecord(t *tool) error {
	dryRun := t.opts.bool("d", false)
	return t.changeMasters(func(b adminclient.Broker) error {
		config, err := t.client.BrokerConfig(t.ctx, b.Addr)
		if err == nil && !dryRun {
			err = t.client.ExportPopRecords(t.ctx, b.Addr)
		}
		return t.confirm(err, "Export broker records, brokerName=%s, brokerAddr=%s, dryRun=%t\n",
			config["brokerName"], b.Addr, dryRun)
	})
}
