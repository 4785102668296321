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

const liteResetTimes = "That cannot be undone, and makes no dead letters. " +
	"With a time in place of now, it goes to the first message from then on"

// errLiteReset refuses a form of castor consumer reset for which lite topics have no command. It is nil for -to.
func errLiteReset(f resetFlags) error {
	switch {
	case *f.undo:
		return errors.New("the reset of a lite topic cannot be undone; reset it to an earlier time instead")
	case *f.skip != "":
		return errors.New("no single message of a lite topic can be skipped; " +
			"a failing one becomes a dead letter after its retries")
	}
	return nil
}

// errLiteGroup refuses the reset of a group in the parent of its lite topics.
func errLiteGroup(group, parent string) error {
	return fmt.Errorf("%s has an offset in each lite topic of %s. `%v` lists those that lag, and `%v` skips all "+
		"messages of the one named NAME. %s", group, parent,
		cmdline.Build("castor admin getLiteGroupInfo -g %s -p %s", group, parent),
		liteReset(group, parent, "NAME"), liteResetTimes)
}

// errLightQueue refuses the reset of a light message queue or a lite topic.
func errLightQueue(group, queue string, f resetFlags) error {
	parent, name, isLite := rocketmq.SplitLiteQueue(queue)
	if !isLite {
		return fmt.Errorf("this command does not reset light message queues. `%v` skips all messages of this one, "+
			"if PARENT is a topic on its broker groups", cmdline.Build(
			"castor admin resetOffsetByTime -g %s -c PARENT -t %s -s now", group, queue))
	}
	if err := errLiteReset(f); err != nil {
		return err
	}
	return fmt.Errorf("this command does not reset lite topics. `%v` skips all messages of this one. %s",
		liteReset(group, parent, name), liteResetTimes)
}
