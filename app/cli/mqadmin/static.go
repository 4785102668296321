package mqadmin

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/static"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/textfile"
	"github.com/castor-mq/castor/remoting/body"
)

func staticCommands() []command {
	options := []option{
		opt("c", "clusters", kindName, "all groups of these clusters, separated by commas"),
		opt("b", "brokers", kindName, "these broker names, separated by commas"),
		topicOption,
		opt("mf", "mapFile", kindName, "give the queues the groups that they have in this .before or .after file"),
		opt("fr", "forceReplace", kindBool, "move queues back to an older file, or repair a damaged mapping"),
	}
	return []command{{
		name: "updateStaticTopic", brief: "Creates a static topic, or gives it more queues.",
		example: "-c DefaultCluster -t Orders -qn 16",
		run:     updateStaticTopic, oneOf: brokerOrCluster,
		options: append(slices.Clone(options), required("qn", "totalQueueNum", kindInt32, "number of queues")),
	}, {
		name: "remappingStaticTopic", brief: "Spreads the queues of a static topic over some broker groups.",
		example: "-b broker-a,broker-b -t Orders",
		run:     remappingStaticTopic, oneOf: brokerOrCluster, options: options,
	}}
}

// staticPlanner plans a change for the groups of -b or -c.
type staticPlanner func(l *static.Layout, groups []string) ([]static.Queue, error)

func updateStaticTopic(t *tool) error {
	return t.changeStatic("new", func(l *static.Layout, groups []string) ([]static.Queue, error) {
		return l.Grow(int(t.opts.int32("qn", 0)), groups)
	})
}

// Apache's remappingStaticTopic calls both of its files old.
func remappingStaticTopic(t *tool) error {
	return t.changeStatic("old", (*static.Layout).Spread)
}

func (t *tool) changeStatic(afterWord string, plan staticPlanner) (err error) {
	change := static.Change{Topic: t.opts.text("t"), Force: t.opts.bool("fr", false)}
	if err := t.requireRunningGroups(change.Force); err != nil {
		return err
	}
	if t.opts.has("mf") {
		return t.followStaticFile(change)
	}
	change.Groups, err = t.staticGroups()
	if err != nil {
		return err
	}
	saved := false
	change.Plan = func(l *static.Layout, epoch int64) ([]static.Queue, error) {
		want, err := plan(l, change.Groups)
		if err != nil || saved {
			return want, err
		}
		before, after := l.Files(want, epoch)
		if err := t.saveStaticFile(before, "old", ".before"); err != nil {
			return nil, err
		}
		saved = true
		return want, t.saveStaticFile(after, afterWord, ".after")
	}
	_, err = static.Apply(t.ctx, t.client, change)
	return err
}

// requireRunningGroups refuses to change a static topic while a group that may have it is down, unless
// force accepts the loss of its queues. The change itself waits for a group that elects a master.
func (t *tool) requireRunningGroups(force bool) error {
	t.change.judged = true
	if !force {
		return adminclient.NothingChanged(t.change.Stopped())
	}
	for _, b := range t.change.Stopped() {
		t.warnf("%v, so it keeps the mapping that it has", b.Masterless())
	}
	return nil
}

// staticGroups returns the broker names of -b, or those of the clusters of -c.
func (t *tool) staticGroups() (groups []string, _ error) {
	for _, cluster := range cli.SplitList(t.opts.text("c"), ",") {
		brokers, err := t.client.Brokers(t.ctx, cluster)
		if err != nil {
			return nil, err
		}
		for _, b := range adminclient.WithoutStandbys(brokers) {
			groups = append(groups, b.Name)
		}
	}
	return append(slices.Compact(groups), cli.SplitList(t.opts.text("b"), ",")...), nil
}

// saveStaticFile shows the path at once, because it is needed most if the command is killed.
func (t *tool) saveStaticFile(f *static.File, word, suffix string) error {
	path := filepath.Join(filepath.Dir(t.tempDir), fmt.Sprint(safeFileName(f.Topic), "-", f.Epoch, suffix))
	if err := cli.WriteFile(path, fastjson.Marshal(f)); err != nil {
		return err
	}
	t.printf("The %s mapping data is written to file %s\n", word, path)
	return t.out.Flush()
}

func (t *tool) followStaticFile(change static.Change) error {
	path := t.opts.text("mf")
	data, err := textfile.Read(path)
	if err != nil {
		return err
	}
	var file static.File
	if err := t.decodeFile(path, data, &file); err != nil {
		return err
	}
	saved, err := file.Layout(change.Topic)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if n := len(saved.Queues); int(t.opts.int32("qn", int32(n))) != n {
		return fmt.Errorf("%s has %d queues, and -qn says %s", path, n, t.opts.text("qn"))
	}
	for _, q := range saved.Queues {
		if len(q) > 0 {
			change.Groups = append(change.Groups, q.Leader())
		}
	}
	change.Plan = func(l *static.Layout, _ int64) ([]static.Queue, error) {
		return l.Follow(saved, change.Force)
	}
	_, err = static.Apply(t.ctx, t.client, change)
	return err
}

// takeStaticTopics moves the static topics of a broker's table into another, with their numbers of
// logical queues. An import must not create them as ordinary topics.
func takeStaticTopics(all *body.TopicConfigAndMappingSerializeWrapper, into map[string]body.TopicConfig) {
	for name, mapping := range all.TopicQueueMappingDetailMap {
		c, ok := all.TopicConfigTable[name]
		isBestSoFar := c.WriteQueueNums > 0 || into[name].TopicName == ""
		if ok && isBestSoFar {
			c.ReadQueueNums = mapping.TotalQueues
			c.WriteQueueNums = mapping.TotalQueues
			into[name] = c
		}
		delete(all.TopicConfigTable, name)
	}
}

// importStaticTopics creates those of an export on the cluster of -c. An existing one stays as it is.
func (t *tool) importStaticTopics(topics map[string]body.TopicConfig) error {
	names := slices.Sorted(maps.Keys(topics))
	if len(names) == 0 {
		return nil
	}
	if t.opts.has("b") {
		return fmt.Errorf("the static topics %q can be imported only with -c", names)
	}
	if err := t.requireRunningGroups(false); err != nil {
		return err
	}
	groups, err := t.staticGroups()
	if err != nil {
		return err
	}
	for _, name := range names {
		config := topics[name]
		config.TopicName = name
		had, err := static.Create(t.ctx, t.client, config, groups)
		if err != nil {
			return err
		}
		if had != 0 && had != int(config.WriteQueueNums) {
			t.warnf("the static topic %q keeps its %d queues", name, had)
		}
	}
	return nil
}
