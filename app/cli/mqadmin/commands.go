package mqadmin

import (
	"slices"
	"strings"
)

// command is one mqadmin command.
type command struct {
	name    string
	brief   string // One sentence for the help text.
	example string // The options of the example in the help text.
	options []option
	oneOf   []string // Exactly one of these options must be given.
	anyOf   []string // At least one of these options must be given.
	// json gives a command the --json that may be abbreviated. Any other that reads gets addedJSON.
	json bool
	run  func(*tool) error
	// loss, if set, says what the command line destroys; see loss.go.
	loss func(*tool) string
}

// commands returns all commands in the order of the help text.
func commands() []command {
	return slices.Concat(
		clusterCommands(),
		statusCommands(),
		identityCommands(),
		topicCommands(),
		topicUpdateCommands(),
		staticCommands(),
		groupCommands(),
		popCommands(),
		liteCommands(),
		progressCommands(),
		offsetCommands(),
		recoveryCommands(),
		missedCommands(),
		historyCommands(),
		connectionCommands(),
		queryCommands(),
		traceCommands(),
		readCommands(),
		compactionCommands(),
		sendCommands(),
		latencyCommands(),
		transactionCommands(),
		brokerCommands(),
		coldReadCommands(),
		coldStoreCommands(),
		timerCommands(),
		statsCommands(),
		namesrvCommands(),
		controllerCommands(),
		siteCommands(),
		containerCommands(),
		userCommands(),
		aclCommands(),
		quotaCommands(),
		exportCommands(),
	)
}

// findCommand looks up a command in any letter case. It returns nil for an unknown name.
func findCommand(name string) *command {
	for _, c := range commands() {
		if strings.EqualFold(c.name, name) {
			return &c
		}
	}
	return nil
}

func commandNames() (names []string) {
	for _, c := range commands() {
		names = append(names, c.name)
	}
	return names
}

// absentCommands lists the commands of RocketMQ 5.5.0 that this tool does not have.
var absentCommands = []string{
	"resetMasterFlushOffset",
	"startMonitoring",
	"exportMetadataInRocksDB", "rocksDBConfigToJson", "checkRocksdbCqWriteProgress",
}

func isAbsent(name string) bool {
	return slices.ContainsFunc(absentCommands, func(n string) bool { return strings.EqualFold(n, name) })
}
