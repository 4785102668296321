package metrics

import "github.com/castor-mq/castor/internal/identity"

var definitionSection = section{metrics: []Metric{
	{
		Name: "rocketmq_go_definitions_unchecked", Type: gauge,
		Help:    "1 while a master serves although no other broker group has told it what it missed while it was away.",
		Collect: onMaster(func(s *scrape) { s.addBool(s.Reconciler.Unchecked()) }),
	},
	{
		Name: "rocketmq_go_definition_conflicts", Type: gauge,
		Help:    "Topics and consumer groups whose definition for the cluster is not applied in this broker group.",
		Collect: onMaster(func(s *scrape) { s.add(float64(len(s.Meta.Conflicts()))) }),
	},
	{
		Name: "rocketmq_go_foreign_broker_groups", Type: gauge, Labels: []string{"other_group"},
		Help: "1 for each running broker group that has this cluster's name, but the history of another cluster.",
		Collect: onMaster(func(s *scrape) {
			for _, name := range s.Reconciler.Foreign() {
				s.add(1, name)
			}
		}),
	},
	{
		Name: "rocketmq_go_second_histories", Type: gauge, Labels: []string{"other"},
		Help:    "1 for each second history that this server has met, until it is dismissed.",
		Collect: func(s *scrape) { s.Conflicts.Export(identity.SecondHistory, s.add) },
	},
	{
		Name: "rocketmq_go_saved_messages", Type: gauge,
		Help: "Messages and open transactions that `castor site rejoin` has saved here, in files that are neither " +
			"sent nor dismissed.",
		Collect: func(s *scrape) { s.add(float64(s.SavedFiles.Messages())) },
	},
	{
		Name: "rocketmq_go_definitions_adopted_total", Type: counter,
		Help:    "Changed definitions that this broker has taken over from other broker groups.",
		Collect: func(s *scrape) { s.add(float64(s.Reconciler.Adopted())) },
	},
}}
