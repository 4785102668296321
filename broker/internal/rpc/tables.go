package rpc

import (
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/cluster/paging"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/header"
)

// pick returns the rows of a table that have these keys.
func pick[V any](table map[string]V, keys []string) map[string]V {
	part := map[string]V{}
	for _, key := range keys {
		if row, ok := table[key]; ok {
			part[key] = row
		}
	}
	return part
}

// replyGroups answers with consumer groups and their read bans.
func replyGroups(r *remoting.Request, h header.Appender, table *body.SubscriptionGroupWrapper) error {
	names := slices.AppendSeq(slices.Collect(maps.Keys(table.SubscriptionGroupTable)), maps.Keys(table.ForbiddenTable))
	slices.Sort(names)
	return paging.Reply(r, h, slices.Compact(names), paging.Name, func(names []string) any {
		return &body.SubscriptionGroupWrapper{
			DataVersion:            table.DataVersion,
			SubscriptionGroupTable: pick(table.SubscriptionGroupTable, names),
			ForbiddenTable:         pick(table.ForbiddenTable, names),
		}
	})
}

// replyOffsets answers with consumer offsets. A row has those of one consumer group in one topic.
func replyOffsets(r *remoting.Request, table *body.ConsumerOffsetSerializeWrapper) error {
	return paging.Reply(r, nil, slices.Sorted(maps.Keys(table.OffsetTable)), paging.Name, func(keys []string) any {
		if len(keys) == len(table.OffsetTable) {
			return table
		}
		page := *table
		page.OffsetTable = pick(table.OffsetTable, keys)
		page.GroupTopicMap = map[string][]string{}
		for _, key := range keys {
			topic, group, _ := strings.Cut(key, "@")
			page.GroupTopicMap[group] = append(page.GroupTopicMap[group], topic)
		}
		return &page
	})
}

// replyRequestModes answers with request modes. A row has those of one topic.
func replyRequestModes(r *remoting.Request, table *body.MessageRequestModeSerializeWrapper) error {
	topics := slices.Sorted(maps.Keys(table.MessageRequestModeMap))
	return paging.Reply(r, nil, topics, paging.Name, func(topics []string) any {
		return &body.MessageRequestModeSerializeWrapper{
			MessageRequestModeMap: pick(table.MessageRequestModeMap, topics),
		}
	})
}
