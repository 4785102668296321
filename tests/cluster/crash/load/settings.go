package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/remoting/body"
)

// manySlots makes a setting create new things throughout, which no later write replaces.
const manySlots = 256

// settings returns those of the workload at a faster pace, and consumer groups and users.
func settings(ctx context.Context, client *adminclient.Client) []workload.Setting {
	all := workload.Settings()
	for i := range all {
		all[i].Pause /= 40
		if all[i].Name == "topic" {
			all[i].Slots = manySlots
		}
	}
	return append(all, groups(ctx, client), users(ctx, client))
}

// groups creates and updates consumer groups, whose number of retries holds the version.
func groups(ctx context.Context, client *adminclient.Client) workload.Setting {
	return workload.Setting{
		Name: "group", Slots: manySlots, Pause: 50 * time.Millisecond,
		Write: func(_ *workload.Workload, addr string, slot, version int) error {
			var group body.SubscriptionGroupConfig
			group.SetDefaults()
			group.GroupName = fmt.Sprint("group-", slot)
			group.RetryMaxTimes = int32(version)
			return client.PutGroup(ctx, addr, &group)
		},
		Read: func(_ *workload.Workload, addr string, slot int) (int, error) {
			all, err := client.Groups(ctx, addr)
			if err != nil {
				return 0, err
			}
			return int(all.SubscriptionGroupTable[fmt.Sprint("group-", slot)].RetryMaxTimes), nil
		},
	}
}

// users creates a user for each version, whose name ends with it.
func users(ctx context.Context, client *adminclient.Client) workload.Setting {
	prefix := func(slot int) string { return fmt.Sprintf("user-%d-", slot) }
	return workload.Setting{
		Name: "user", Slots: manySlots, Pause: 50 * time.Millisecond,
		Write: func(_ *workload.Workload, addr string, slot, version int) error {
			name := fmt.Sprint(prefix(slot), version)
			return client.CreateUser(ctx, addr, body.UserInfo{Username: name, Password: "secret of " + name})
		},
		Read: func(_ *workload.Workload, addr string, slot int) (last int, _ error) {
			list, err := client.Users(ctx, addr, prefix(slot))
			for _, user := range list {
				version, _ := strconv.Atoi(strings.TrimPrefix(user.Username, prefix(slot))) // Others count as 0.
				last = max(last, version)
			}
			return last, err
		},
	}
}
