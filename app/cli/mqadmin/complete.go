package mqadmin

import (
	"strings"

	"github.com/castor-mq/castor/app/cli"
)

// Commands describes the commands for the completion.
func Commands() (list []cli.Command) {
	for _, c := range commands() {
		described := cli.Command{Name: c.name, Brief: c.brief, Example: c.exampleLine(), OwnHelp: true}
		for _, o := range c.allOptions() {
			for _, name := range o.spellings() {
				described.Options = append(described.Options, cli.Option{
					Name: name, Brief: o.brief, Switch: o.kind == kindFlag, Kind: o.valueKind(),
				})
			}
		}
		list = append(list, described)
	}
	return list
}

func (c *command) exampleLine() string {
	return strings.TrimSpace("mqadmin " + c.name + " " + c.example)
}

// spellings returns the names of an option with their dashes.
func (o option) spellings() []string {
	if o.short == "" {
		return []string{"--" + o.long}
	}
	return []string{"-" + o.short, "--" + o.long}
}

// valueKind derives from an option's long name which names of the cluster it takes.
func (o option) valueKind() cli.Kind {
	switch o.long {
	case "topic", "topicName", "parentTopic", "lmqParentTopic", "routeTopic", "traceTopic":
		return cli.Topic
	case "group", "groupName", "consumerGroup", "consumer", "srcGroup", "destGroup":
		return cli.Group
	case "cluster", "clusters", "clusterName":
		return cli.Cluster
	case "brokerName", "brokers":
		return cli.BrokerName
	}
	return ""
}
