package mqadmin

import (
	"encoding/json"
	"errors"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
)

func coldReadCommands() []command {
	group := required("g", "consumerGroup", kindName, "consumer group")
	return []command{{
		name: "getColdDataFlowCtrInfo", brief: "Shows the limits on cold reads and their current use.",
		example: "-c DefaultCluster",
		run:     getColdReads, json: true, anyOf: brokerOrCluster, options: []option{brokerOption, clusterOption},
	}, {
		name: "updateColdDataFlowCtrGroupConfig", brief: "Sets a consumer group's limit on cold reads.",
		example: "-c DefaultCluster -g billing -v 52428800",
		run:     setColdReadLimit, anyOf: brokerOrCluster,
		options: []option{
			brokerOption, mastersOption, group, required("v", "threshold", kindBytes, "bytes in five seconds"),
		},
	}, {
		name: "removeColdDataFlowCtrGroupConfig", brief: "Returns a consumer group to the default limit on cold reads.",
		example: "-c DefaultCluster -g billing",
		run:     removeColdReadLimit, anyOf: brokerOrCluster, options: []option{brokerOption, mastersOption, group},
	}, {
		name: "setCommitLogReadAheadMode", brief: "Turns read-ahead in the CommitLog on or off.",
		example: "-c DefaultCluster -m 1",
		run:     setReadAheadMode, anyOf: brokerOrCluster,
		options: []option{
			brokerOption, clusterOption, required("m", "commitLogReadAheadMode", kindName, "0 for on, 1 for off"),
		},
	}}
}

// coldReadReport is body.ColdDataFlowCtrInfo as Apache's tool prints it.
type coldReadReport struct {
	Usage       map[string]coldReadUsage `json:"runtimeTable"`
	Limits      map[string]int64         `json:"configTable"`
	GroupLimit  int64                    `json:"cgColdReadThreshold"`
	GlobalLimit int64                    `json:"globalColdReadThreshold"`
	Total       int64                    `json:"globalAcc"`
}

type coldReadUsage struct {
	Bytes int64  `json:"coldAcc"`
	Last  string `json:"lastColdReadTimeFormat"`
	First string `json:"createTimeFormat"`
}

func getColdReads(t *tool) error {
	return t.forEachTitledBroker(func(addr, title string) error {
		info, err := t.client.ColdReads(t.ctx, addr)
		if err != nil {
			return err
		}
		report := coldReadReport{
			Usage: map[string]coldReadUsage{}, Limits: info.ConfigTable,
			GroupLimit: info.CgColdReadThreshold, GlobalLimit: info.GlobalColdReadThreshold, Total: info.GlobalAcc,
		}
		for group, u := range info.RuntimeTable {
			report.Usage[group] = coldReadUsage{
				Bytes: u.ColdAcc, Last: t.formatTime(u.LastColdReadTimeMills, layoutSeconds, ""),
				First: t.formatTime(u.CreateTimeMills, layoutSeconds, ""),
			}
		}
		if t.wantsJSON() {
			t.printDocument(map[string]coldReadReport{addr: report})
			return nil
		}
		text, err := json.MarshalIndent(report, "", "\t") // Package fastjson would sort the fields.
		if err == nil {
			t.printf(" ============%s============\n", title)
			t.printText(strings.ReplaceAll(string(text), `": `, `":`) + "\n")
		}
		return err
	})
}

func setColdReadLimit(t *tool) error {
	return t.changeMasters(func(b adminclient.Broker) error {
		err := t.client.SetColdReadLimit(t.ctx, b.Addr, t.opts.text("g"), t.opts.int64("v", 0))
		return t.confirm(err, "updateColdDataFlowCtrGroupConfig success, %s\n", b.Addr)
	})
}

func removeColdReadLimit(t *tool) error {
	return t.changeMasters(func(b adminclient.Broker) error {
		err := t.client.RemoveColdReadLimit(t.ctx, b.Addr, t.opts.text("g"))
		return t.confirm(err, "remove broker cold read threshold success, %s\n", b.Addr)
	})
}

func setReadAheadMode(t *tool) error {
	mode := t.opts.text("m")
	if mode != "0" && mode != "1" {
		return errors.New("-m must be 0 (read ahead) or 1 (random reads)")
	}
	return t.forEachTitledBroker(func(addr, title string) error {
		remark, err := t.client.SetReadAheadMode(t.ctx, addr, mode)
		return t.confirm(err, " ============%s============\ncommitLog set readAhead mode rstStr%s\n",
			title, oneLine(remark))
	})
}
