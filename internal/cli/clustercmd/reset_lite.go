package clustercmd

import (
	"errors"
	"fmt"

	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq"
)

// liteReset returns the command that skips the messages of one lite topic.
func liteReset(group, parent, name string) cmdline.Line {
	return cmdline.Build("castor admin resetOffsetByTime -g %s -c %s -t %s -s now",
		group, parent, rocketmq.LiteQueue(parent, name))
}

const liteResetTimes = "With a time in place of now, it goes to the first message from then on"

// errLiteGroup refuses the reset of a group in the parent of its lite topics.
func errLiteGroup(group, parent string) error {
	return fmt.Errorf("%s has an offset in each lite topic of %s. `%v` lists those that lag, and `%v` skips the "+
		"messages of the one named NAME. %s", group, parent,
		cmdline.Build("castor admin getLiteGroupInfo -g %s -p %s", group, parent),
		liteReset(group, parent, "NAME"), liteResetTimes)
}

// errLightQueue refuses the reset of a light message queue or a lite topic.
func errLightQueue(group, queue string) error {
	parent, name, isLite := rocketmq.SplitLiteQueue(queue)
	if !isLite {
		return errors.New("reset a light message queue with castor admin resetOffsetByTime")
	}
	return fmt.Errorf("this command does not reset lite topics. `%v` skips the messages of this one. %s",
		liteReset(group, parent, name), liteResetTimes)
}
