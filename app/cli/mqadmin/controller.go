package mqadmin

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/header"
)

func controllerCommands() []command {
	controllers := opt("a", "controllerAddress", kindName, "controllers, as host:port;host:port (default: looked up)")
	name := required("bn", "brokerName", kindName, "broker name")
	oneName := opt("b", "brokerName", kindName, "the brokers of this name")
	return []command{{
		name: "getControllerMetaData", brief: "Shows the controllers and their leader.",
		example: "-n 127.0.0.1:9876",
		run:     getControllerMetaData, options: []option{controllers},
	}, {
		name: "getControllerConfig", brief: "Shows the configuration of the given controllers.",
		example: "-a 127.0.0.1:9878",
		run:     getControllerConfig, json: true, options: []option{controllers},
	}, {
		name: "updateControllerConfig", brief: "Changes a setting of the given controllers.",
		example: "-k enableElectUncleanMaster -v false",
		run:     updateControllerConfig, options: []option{controllers, keyOption, valueOption},
	}, {
		name: "getSyncStateSet", brief: "Shows which replicas the controllers consider in sync.",
		example: "-b broker-a",
		run:     repeating(getSyncStateSet), json: true,
		options: []option{controllers, clusterOption, oneName, intervalOption},
	}, {
		name: "getBrokerEpoch", brief: "Shows the master epochs in the log of each broker.",
		example: "-b broker-a",
		run:     repeating(listing(getBrokerEpoch)), oneOf: brokerOrCluster,
		options: []option{clusterOption, oneName, intervalOption},
	}, {
		name: "electMaster", brief: "Makes a replica the master of its broker group.",
		example: "-bn broker-a -b 2",
		loss:    given("l", loses("Acknowledged messages that replica %s of %s lacks are lost.", "b", "bn")),
		run:     electMaster,
		options: []option{
			controllers, name,
			required("b", "brokerId", kindInt64, "replica id, as getSyncStateSet shows it"),
			opt("c", "clusterName", kindName, "cluster (default: looked up)"),
			acceptLossOption, masterEpochOption,
		},
	}, {
		name: "cleanBrokerMetadata", brief: "Removes retired replicas from the controllers.",
		example: "-bn broker-a -b 3",
		loss:    cleanBrokerMetadataLoss,
		run:     cleanBrokerMetadata,
		options: []option{
			controllers, name,
			opt("b", "brokerControllerIdsToClean", kindName, "replica ids, as 1;2 (default all)"),
			opt("c", "clusterName", kindText, "cluster (default: looked up)"),
			opt("l", "cleanLivingBroker", kindFlag, "also remove running replicas"),
		},
	}}
}

func getControllerMetaData(t *tool) error {
	controllers, err := t.findControllers("")
	if err != nil {
		return err
	}
	h, err := t.client.ControllerMetadata(t.ctx, controllers)
	if err != nil {
		return err
	}
	t.printf("\n#ControllerGroup\t%s\n#ControllerLeaderId\t%s\n#ControllerLeaderAddress\t%s\n",
		h.Group, h.ControllerLeaderID, h.ControllerLeaderAddress)
	peers := cli.SplitList(h.Peers, ";")
	for _, peer := range peers {
		t.printf("#Peer:\t%s\n", peer)
	}
	t.printJSON(cli.Object{
		"group": cli.OrNull(h.Group), "leaderId": cli.OrNull(h.ControllerLeaderID),
		"leaderAddress": cli.OrNull(h.ControllerLeaderAddress), "peers": peers,
	})
	return nil
}

func getControllerConfig(t *tool) error {
	controllers, err := t.findControllers("")
	if err != nil {
		return err
	}
	return adminclient.ForEach(controllers, func(addr string) error {
		config, err := t.client.ControllerConfig(t.ctx, addr)
		if err == nil {
			t.printConfig(addr, config)
		}
		return err
	})
}

func updateControllerConfig(t *tool) error {
	key := t.opts.text("k")
	value := t.opts.text("v")
	controllers, err := t.findControllers("")
	if err != nil {
		return err
	}
	err = adminclient.ForEach(controllers, func(addr string) error {
		remark, err := t.client.UpdateControllerConfig(t.ctx, addr, key, value)
		if err == nil {
			t.warnOfUnknownSetting(addr, t.client.ControllerConfig)
			t.printRemark(addr, remark)
		}
		return err
	})
	return t.confirm(err, "update controller config success!%s\n%s : %s\n", javaList(controllers), key, value)
}

// brokerNames returns the name of -b, or else the names in the cluster of -c or in all clusters.
func (t *tool) brokerNames() (names []string, _ error) {
	if t.opts.has("b") {
		return []string{t.opts.text("b")}, nil
	}
	brokers, err := t.client.Brokers(t.ctx, t.opts.text("c"))
	return adminclient.Names(brokers), err
}

func getSyncStateSet(t *tool) error {
	names, err := t.brokerNames()
	if err != nil {
		return err
	}
	var info *body.BrokerReplicasInfo
	err = t.askLeader(names[0], func(controllers []string) (err error) {
		info, err = t.client.SyncStateSets(t.ctx, controllers, names)
		return err
	})
	if err != nil {
		return err
	}
	if t.wantsJSON() {
		t.printDocument(info)
	}
	return adminclient.ForEach(names, func(name string) error {
		g, ok := info.ReplicasInfoTable[name]
		if !ok {
			return fmt.Errorf("the controllers know no broker name %q", name)
		}
		t.printSyncStateSet(name, &g)
		return nil
	})
}

func (t *tool) printSyncStateSet(name string, g *body.ReplicasInfo) {
	masterID := "null"
	if g.MasterBrokerID != nil {
		masterID = fmt.Sprint(*g.MasterBrokerID)
	}
	t.printf("\n#brokerName\t%s\n#MasterBrokerId\t%s\n#MasterAddr\t%s\n", name, masterID, orNull(g.MasterAddress))
	t.printf("#MasterEpoch\t%d\n#SyncStateSetEpoch\t%d\n#SyncStateSetNums\t%d\n",
		g.MasterEpoch, g.SyncStateSetEpoch, len(g.InSyncReplicas))
	printReplicas := func(title string, list []body.ReplicaIdentity) {
		slices.SortFunc(list, func(a, b body.ReplicaIdentity) int { return cmp.Compare(a.BrokerID, b.BrokerID) })
		for _, r := range list {
			t.printf("\n%s:\tReplicaIdentity{brokerName='%s', brokerId=%d, brokerAddress='%s', alive=%t}\n",
				title, r.BrokerName, r.BrokerID, r.BrokerAddress, r.Alive)
		}
	}
	printReplicas("InSyncReplica", g.InSyncReplicas)
	printReplicas("NotInSyncReplica", g.NotInSyncReplicas)
}

func getBrokerEpoch(t *tool) error {
	brokers, err := t.client.Brokers(t.ctx, t.opts.text("c"))
	if err != nil {
		return err
	}
	name := t.opts.text("b")
	brokers = slices.DeleteFunc(brokers, func(b adminclient.Broker) bool { return name != "" && b.Name != name })
	if len(brokers) == 0 {
		return fmt.Errorf("the name server knows no broker of the name %q", name)
	}
	return adminclient.ForEach(brokers, func(b adminclient.Broker) error {
		cache, err := t.client.Epochs(t.ctx, b.Addr)
		if err != nil {
			return err
		}
		t.printf("\n#clusterName\t%s\n#brokerName\t%s\n#brokerAddr\t%s\n#brokerId\t%d\n",
			cache.ClusterName, cache.BrokerName, b.Addr, cache.BrokerID)
		if n := len(cache.EpochList); n > 0 {
			cache.EpochList[n-1].EndOffset = cache.MaxOffset // The current epoch has no end yet.
		}
		t.collect(cli.Members(cache, cli.Object{"brokerAddr": b.Addr}))
		for _, e := range cache.EpochList {
			t.printf("#Epoch: EpochEntry{epoch=%d, startOffset=%d, endOffset=%d}\n",
				e.Epoch, e.StartOffset, e.EndOffset)
		}
		return nil
	})
}

// acceptLossOption is Castor's addition to electMaster.
var acceptLossOption = opt("l", "acceptLoss", kindFlag, "keep this replica's log even if it lacks acknowledged messages")

// masterEpochOption is another.
var masterEpochOption = opt("e", "masterEpoch", kindInt64, "with --acceptLoss, depose the running master of this epoch")

func electMaster(t *tool) error {
	var consent *adminclient.LossConsent
	if t.opts.has("l") {
		consent = &adminclient.LossConsent{Epoch: t.opts.text("e")}
	} else if t.opts.has("e") {
		return errors.New("--masterEpoch needs --acceptLoss")
	}
	name := t.opts.text("bn")
	cluster, err := t.findCluster(name)
	if err != nil {
		return err
	}
	var e *adminclient.Election
	err = t.askLeader(name, func(controllers []string) (err error) {
		e, err = t.client.ElectMaster(t.ctx, controllers, cluster, name, t.opts.int64("b", 0), consent)
		return err
	})
	if err != nil {
		return err
	}
	t.printf("\n#ClusterName\t%s\n#BrokerName\t%s\n#BrokerMasterAddr\t%s\n#MasterEpoch\t%d\n#SyncStateSetEpoch\t%d\n",
		cluster, name, e.MasterAddress, e.MasterEpoch.V, e.SyncStateSetEpoch.V)
	for _, id := range slices.Sorted(maps.Keys(e.Members)) {
		t.printf("\t#Broker\t%d\t%s\n", id, e.Members[id])
	}
	return nil
}

func cleanBrokerMetadata(t *tool) (err error) {
	h := header.CleanControllerBrokerDataRequest{
		ClusterName: t.opts.text("c"), BrokerName: t.opts.text("bn"),
		BrokerControllerIdsToClean: t.opts.text("b"), IsCleanLivingBroker: t.opts.has("l"),
	}
	if !h.IsCleanLivingBroker { // The controllers need the cluster to tell whether a replica runs.
		h.ClusterName, err = t.findCluster(h.BrokerName)
		if err != nil {
			return err
		}
	}
	err = t.askLeader(h.BrokerName, func(addrs []string) error { return t.client.CleanBrokerData(t.ctx, addrs, h) })
	return t.confirm(err, "clear broker %s metadata from controller success! \n", h.BrokerName)
}
