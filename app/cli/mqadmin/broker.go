package mqadmin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

func brokerCommands() []command {
	cleanOptions := []option{brokerOption, opt("c", "cluster", kindName, "all masters of this cluster")}
	return []command{{
		name: "brokerStatus", brief: "Shows the counters and gauges of a broker.",
		example: "-b 127.0.0.1:10911",
		run:     brokerStatus, json: true, oneOf: brokerOrCluster, options: []option{brokerOption, clusterOption},
	}, {
		name: "getBrokerConfig", brief: "Shows the configuration of a broker.",
		example: "-b 127.0.0.1:10911",
		run:     getBrokerConfig, json: true, oneOf: brokerOrCluster, options: []option{brokerOption, clusterOption},
	}, {
		name: "updateBrokerConfig", brief: "Changes a setting of a broker.",
		example: "-c DefaultCluster -k fileReservedTime -v 168",
		run:     updateBrokerConfig, anyOf: brokerOrCluster,
		options: []option{
			brokerOption, mastersOption, keyOption, valueOption,
			opt("a", "updateAllBroker", kindBool, "with -c, include the replicas"),
		},
	}, {
		name: "haStatus", brief: "Shows the replication progress of a broker.",
		example: "-c DefaultCluster",
		run:     repeating(listing(haStatus)), anyOf: brokerOrCluster,
		options: []option{mastersOption, brokerOption, intervalOption},
	}, {
		name: "cleanExpiredCQ", brief: "Deletes queue files whose messages have expired.",
		example: "-c DefaultCluster",
		run:     cleanup(code.CleanExpiredConsumeQueue), options: cleanOptions,
	}, {
		name: "cleanUnusedTopic", brief: "Deletes the queues of deleted topics.",
		example: "-c DefaultCluster",
		loss:    loses("The queues of topics that the brokers no longer list are deleted."),
		run:     cleanup(code.CleanUnusedTopic), options: cleanOptions,
	}, {
		name: "deleteExpiredCommitLog", brief: "Deletes log segments that are past their retention time.",
		example: "-b 127.0.0.1:10911",
		loss:    loses("Messages past their retention time are deleted now, also if they were not consumed."),
		run:     cleanup(code.DeleteExpiredCommitLog), options: cleanOptions,
	}}
}

func brokerStatus(t *tool) error {
	return t.forEachBroker(func(b adminclient.Broker) error {
		info, err := t.client.BrokerStatus(t.ctx, b.Addr)
		if err != nil {
			return err
		}
		if t.wantsJSON() {
			t.printDocument(map[string]map[string]string{b.Addr: info.Table})
			return nil
		}
		for _, key := range slices.Sorted(maps.Keys(info.Table)) {
			if t.opts.has("c") {
				t.printf("%-24s ", b.Addr)
			}
			t.printf("%-32s: %s\n", key, info.Table[key])
		}
		return nil
	})
}

// forEachTitledBroker is forEachBroker with the heading that Apache's tool gives each broker.
func (t *tool) forEachTitledBroker(f func(addr, title string) error) error {
	masters := map[string]string{} // A master is listed before its replicas.
	return t.forEachBroker(func(b adminclient.Broker) error {
		title := b.Addr
		if b.ID != 0 {
			title = fmt.Sprintf("My Master: %s=====Slave: %s", cmp.Or(masters[b.Name], "none"), b.Addr)
		} else if !t.opts.has("b") {
			title = "Master: " + b.Addr
			masters[b.Name] = b.Addr
		}
		return f(b.Addr, title)
	})
}

func getBrokerConfig(t *tool) error {
	return t.forEachTitledBroker(func(addr, title string) error {
		config, err := t.client.BrokerConfig(t.ctx, addr)
		if err != nil {
			return err
		}
		t.printConfig(title, config)
		t.printf("\n")
		return nil
	})
}

func updateBrokerConfig(t *tool) error {
	forEach := t.changeMasters
	if !t.opts.has("b") && t.opts.bool("a", false) {
		forEach = t.forEachBroker
	}
	return forEach(func(b adminclient.Broker) error {
		remark, err := t.client.UpdateBrokerConfig(t.ctx, b.Addr, t.opts.text("k"), t.opts.text("v"))
		if err != nil {
			return err
		}
		t.warnOfUnknownSetting(b.Addr, t.client.BrokerConfig)
		t.printf("update broker config success, %s\n", b.Addr)
		t.printRemark(b.Addr, remark)
		return nil
	})
}

// warnOfUnknownSetting warns if nobody knows the key of -k, which a server has then ignored. The
// server may be newer than this tool, so read asks for its settings.
func (t *tool) warnOfUnknownSetting(addr string, read func(context.Context, string) (map[string]string, error)) {
	key := t.opts.text("k")
	if cli.IsSetting(key) {
		return
	}
	config, _ := read(t.ctx, addr) // Without them, only the tool's own list counts.
	if _, listed := config[key]; !listed {
		t.warnf("%s has no setting %q%s", addr, key, cli.SettingHint(key, slices.Sorted(maps.Keys(config))))
	}
}

// cleanup returns a command that sends a request without fields to each selected master.
func cleanup(rc code.Request) func(*tool) error {
	return func(t *tool) error {
		err := t.changeMasters(func(b adminclient.Broker) error {
			return t.client.Do(t.ctx, b.Addr, cluster.Request{Code: rc})
		})
		return t.confirm(err, "success\n")
	}
}

func haStatus(t *tool) error {
	return t.forEachMaster(func(b adminclient.Broker) error {
		info, err := t.client.HAStatus(t.ctx, b.Addr)
		if err == nil {
			t.printHAStatus(b.Addr, info)
		}
		return err
	})
}

func (t *tool) printHAStatus(addr string, info *body.HARuntimeInfo) {
	kib := func(bytes int64) twoPlaces { return twoPlaces(bytes) / 1024 }
	if !info.Master {
		c := info.HAClientRuntimeInfo
		t.collect(cli.Members(c, cli.Object{"addr": addr, "master": false}))
		t.printf("\n#MasterAddr\t%s\n#CommitLogMaxOffset\t%d\n", c.MasterAddr, c.MaxOffset)
		t.printf("#TransferSpeed(KB/s)\t%v\n", kib(c.TransferredByteInSecond))
		t.printf("#LastReadTime\t%s\n", t.formatTime(c.LastReadTimestamp, layoutMillis, ""))
		t.printf("#LastWriteTime\t%s\n", t.formatTime(c.LastWriteTimestamp, layoutMillis, ""))
		t.printf("#MasterFlushOffset\t%d\n", c.MasterFlushOffset)
		return
	}
	if t.wantsJSON() { // The table would be a document of its own.
		t.collect(cli.Object{
			"addr": addr, "master": true, "maxOffset": info.MasterCommitLogMaxOffset,
			"inSyncSlaveNums": info.InSyncSlaveNums, "slaves": info.HAConnectionInfo,
		})
		return
	}
	t.printf("\n#MasterAddr\t%s\n#MasterCommitLogMaxOffset\t%d\n#SlaveNum\t%d\n#InSyncSlaveNum\t%d\n",
		addr, info.MasterCommitLogMaxOffset, len(info.HAConnectionInfo), info.InSyncSlaveNums)
	tb := t.table("%-32v  %-16v %16v %16v %16v %16v",
		"#SlaveAddr", "#SlaveAckOffset", "#Diff", "#TransferSpeed(KB/s)", "#Status", "#TransferFromWhere")
	for _, c := range info.HAConnectionInfo {
		state := "Fall Behind"
		if c.InSync {
			state = "OK"
		}
		tb.add(c.Addr, c.SlaveAckOffset, c.Diff, kib(c.TransferredByteInSecond), state, c.TransferFromWhere)
	}
	tb.end(nil)
}
