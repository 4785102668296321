package mqadmin

import (
	"context"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting/code"
)

func namesrvCommands() []command {
	namespace := required("s", "namespace", kindName, "namespace")
	broker := required("b", "brokerName", kindName, "broker name")
	return []command{{
		name: "getNamesrvConfig", brief: "Shows the configuration of the name servers.",
		example: "-n 127.0.0.1:9876",
		run:     getNamesrvConfig, json: true,
	}, {
		name: "updateNamesrvConfig", brief: "Changes a setting of the name servers.",
		example: "-k orderMessageEnable -v true",
		run:     updateNamesrvConfig, options: []option{keyOption, valueOption},
	}, {
		name: "updateKvConfig", brief: "Sets a value in the name servers' key-value store.",
		example: "-s app -k region -v eu",
		run:     updateKvConfig, options: []option{namespace, keyOption, valueOption},
	}, {
		name: "deleteKvConfig", brief: "Deletes a value from the name servers' key-value store.",
		example: "-s app -k region",
		loss:    loses("The value of %s in the namespace %s is deleted.", "k", "s"),
		run:     deleteKvConfig, options: []option{namespace, keyOption},
	}, {
		name: "wipeWritePerm", brief: "Drains a broker group: its queues become read-only in routes.",
		example: "-b broker-a",
		run:     func(t *tool) error { return t.changeWritePerm("wipe", t.client.WipeWritePerm) },
		options: []option{broker},
	}, {
		name: "addWritePerm", brief: "Ends the drain of a broker group.",
		example: "-b broker-a",
		run:     func(t *tool) error { return t.changeWritePerm("add", t.client.AddWritePerm) },
		options: []option{broker},
	}}
}

func getNamesrvConfig(t *tool) error {
	return t.client.ForEachNameServer(func(addr string) error {
		config, err := t.client.NameServerConfig(t.ctx, addr)
		if err == nil {
			t.printConfig(addr, config)
		}
		return err
	})
}

func updateNamesrvConfig(t *tool) error {
	key := t.opts.text("k")
	value := t.opts.text("v")
	err := t.client.ForEachNameServer(func(addr string) error {
		remark, err := t.client.UpdateNameServerConfig(t.ctx, addr, key, value)
		if err == nil {
			t.warnOfUnknownSetting(addr, t.client.NameServerConfig)
			t.printRemark(addr, remark)
		}
		return err
	})
	servers := javaList(t.client.NameServers)
	return t.confirm(err, "update name server config success!%s\n%s : %s\n", servers, key, value)
}

func updateKvConfig(t *tool) error {
	err := t.client.PutKV(t.ctx, t.opts.text("s"), t.opts.text("k"), t.opts.text("v"))
	return t.confirm(err, "create or update kv config to namespace success.\n")
}

func deleteKvConfig(t *tool) error {
	return t.confirm(t.deleteKV(t.opts.text("s"), t.opts.text("k")), "delete kv config from namespace success.\n")
}

func (t *tool) deleteKV(namespace, key string) error {
	_, err := t.client.KV(t.ctx, namespace, key)
	known := adminclient.Code(err) != code.QueryNotFound
	gone := false
	if namespace == routeext.DepartedNamespace {
		gone, err = t.client.ForgetGroup(t.ctx, key)
	} else {
		err = t.client.DeleteKV(t.ctx, namespace, key)
	}
	if !known && !gone {
		t.warnf("the namespace %s has no key %q", namespace, key)
	}
	return err
}

func (t *tool) changeWritePerm(
	verb string, change func(ctx context.Context, addr, name string) (adminclient.PermChange, error),
) error {
	name := t.opts.text("b")
	return t.client.ForEachNameServer(func(addr string) error {
		result, err := change(t.ctx, addr, name)
		if result.Remark != "" {
			t.warnf("%s: %s", addr, result.Remark)
		}
		return t.confirm(err, "%s write perm of broker[%s] in name server[%s] OK, %d\n",
			verb, name, addr, result.Topics)
	})
}
