package conf

import (
	"errors"
	"fmt"
	"path/filepath"
)

// Controller is the configuration of mqcontroller. Java: ControllerConfig and NettyServerConfig.
type Controller struct {
	Quorum
	Server
	TLS
	Metrics

	Leftovers
}

// Quorum are the keys of the controller itself.
type Quorum struct {
	// Name of the quorum.
	ControllerDLegerGroup string `conf:"controllerDLegerGroup" apply:"startup"`
	// Members of the quorum, id-host:port separated by semicolons. The address serves raft and
	// requests alike. updateControllerConfig with this setting alone changes the membership of a
	// running quorum.
	ControllerDLegerPeers string `conf:"controllerDLegerPeers" form:"peers" apply:"startup"`
	// Id of this controller in controllerDLegerPeers.
	ControllerDLegerSelfId string `conf:"controllerDLegerSelfId" apply:"startup"`
	// Never create a quorum, and do not count towards the majority that creates one. A controller
	// without a log then waits until a quorum that exists has it as a member.
	ControllerJoinOnly bool `conf:"controllerJoinOnly" default:"false" apply:"startup"`
	// Data directory. Empty: DLedgerController in the home directory. A new member that shares its
	// host with another uses the subdirectory raft-ID.
	ControllerStorePath string `conf:"controllerStorePath" apply:"deny"`
	// No effect: brokers time out by their controllerHeartBeatTimeoutMills.
	ScanNotActiveBrokerInterval int64 `conf:"scanNotActiveBrokerInterval" default:"5000" min:"10" unit:"ms" apply:"restart"`
	// Elect an out-of-sync replica when no eligible one is alive. Acknowledged messages can be
	// lost.
	EnableElectUncleanMaster bool `conf:"enableElectUncleanMaster" default:"false" apply:"hot"`
	// Spread the masters over their hosts by planned switches.
	EnableMasterRebalance bool `conf:"enableMasterRebalance" default:"false" apply:"hot"`
	// Time for which such a switch must have been the next one, and so the least time between two.
	MasterRebalanceInterval int32 `conf:"masterRebalanceInterval" default:"2000" min:"250" unit:"ms" apply:"hot"`
	// Tell brokers at once when their role changes.
	NotifyBrokerRoleChanged bool `conf:"notifyBrokerRoleChanged" default:"true" apply:"hot"`
	// Maximum number of queued requests. Further ones get SYSTEM_BUSY.
	ControllerRequestThreadPoolQueueCapacity int32 `conf:"controllerRequestThreadPoolQueueCapacity" default:"50000" min:"1" apply:"restart"`
	// Installation directory. It does not have to exist.
	RocketmqHome string `conf:"rocketmqHome" apply:"deny"`
	// File to which run-time changes are saved. The option -c sets it.
	ConfigStorePath string `conf:"configStorePath" default:"~/controller/controller.properties" apply:"deny"`
	// Settings that cannot be changed at run time, separated by semicolons. Paths never can.
	ConfigBlackList string `conf:"configBlackList" default:"configBlackList;configStorePath" apply:"deny"`
}

func (*Controller) classes() classes {
	return classes{
		listed:   []string{"ControllerConfig", "NettyServerConfig"},
		accepted: []string{"NettyClientConfig", "JraftConfig", "System", "Removed"},
	}
}

func (c *Controller) configFile() *string { return &c.ConfigStorePath }

func (c *Controller) complete(home string, _ *Report) {
	if c.ControllerStorePath == "" {
		c.ControllerStorePath = filepath.Join(home, "DLedgerController")
	}
}

func (c *Controller) check() error {
	peers, err := Peers(c.ControllerDLegerPeers)
	if err != nil {
		return err
	}
	if len(peers) == 0 {
		return errors.New("controllerDLegerPeers: missing; list the controllers as id-host:port")
	}
	for _, p := range peers {
		if p.ID == c.ControllerDLegerSelfId {
			return nil
		}
	}
	return fmt.Errorf("controllerDLegerSelfId: %q is none of controllerDLegerPeers", c.ControllerDLegerSelfId)
}
