package mqadmin

import (
	"fmt"

	"github.com/castor-mq/castor/app/admin/adminclient"
)

var timerEngines = map[string]string{"F": "FILE_TIME_WHEEL", "R": "ROCKSDB_TIMELINE"}

func timerCommands() []command {
	return []command{{
		name: "switchTimerEngine", brief: "Selects the engine for timer messages. A Castor broker has only F.",
		example: "-c DefaultCluster -e F",
		run:     switchTimerEngine, oneOf: brokerOrCluster,
		options: []option{
			brokerOption, mastersOption, required("e", "engineType", kindText, "F for files, R for RocksDB"),
		},
	}}
}

func switchTimerEngine(t *tool) error {
	engine := t.opts.text("e")
	if timerEngines[engine] == "" {
		return fmt.Errorf("option -e: %q is neither F nor R", engine)
	}
	return t.changeMasters(func(b adminclient.Broker) error {
		err := t.client.SwitchTimerEngine(t.ctx, b.Addr, engine)
		return t.confirm(err, "switchTimerEngine to %s success, %s\n", timerEngines[engine], b.Addr)
	})
}
