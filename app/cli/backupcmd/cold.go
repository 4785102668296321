package backupcmd

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/broker"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/cold/objstore"
	"github.com/castor-mq/castor/store/state"
)

const coldUsage = "usage: castor cold (list [-check] | read [-t TOPIC]) (-c FILE | -dir FOLDER) [-k PREFIX]"

// Cold runs `castor cold`, which needs only the folder or bucket and never changes it.
func Cold(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	flags := flag.NewFlagSet("castor cold", flag.ContinueOnError)
	file := flags.String("c", "", "a broker's properties `file`, for coldStorePath and the objectStore keys")
	cli.Long(flags, "c", "config")
	dir := flags.String("dir", "", "the `folder` of cold storage, instead of the file's coldStorePath")
	prefix := flags.String("k", "", "only the objects whose key has this `prefix`, such as CLUSTER/BROKER/")
	cli.Long(flags, "k", "prefix")
	check := flags.Bool("check", false, "list: read each object, and show its number of messages and their times")
	topic := flags.String("t", "", "read: only the messages of this `topic`")
	cli.Long(flags, "t", "topic")
	asJSON := flags.Bool("json", false, "print a line of JSON for each object, as read does for each message")
	verb := ""
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		verb = args[0]
		args = args[1:]
	}
	if err := cli.Parse(flags, args); err != nil {
		return err
	}
	lists := verb == "list" && *topic == ""
	reads := verb == "read" && !*check
	fits := lists || reads
	if !fits || *file+*dir == "" {
		return errors.New(coldUsage)
	}
	objects, err := openColdStorage(*file, *dir)
	if err != nil {
		return err
	}
	if closer, ok := objects.(io.Closer); ok {
		defer func() { _ = closer.Close() }()
	}
	b := browser{objects: objects, out: bufio.NewWriter(stdout), check: *check, topic: *topic, json: *asJSON}
	show := b.list
	if verb == "read" {
		show = b.read
	}
	return b.each(ctx, *prefix, stderr, show)
}

func openColdStorage(file, dir string) (objstore.Store, error) {
	if dir != "" {
		return objstore.Open(objstore.Config{Location: dir})
	}
	cfg, err := loadConfig(file, nil)
	if err != nil {
		return nil, err
	}
	storeConfig, err := broker.StoreConfig(cfg)
	if err != nil {
		return nil, err
	}
	if storeConfig.Cold.Open == nil {
		return nil, fmt.Errorf("%s does not set coldStorePath", file)
	}
	return storeConfig.Cold.Open()
}

type browser struct {
	objects objstore.Store
	out     *bufio.Writer
	check   bool
	json    bool
	topic   string
}

// each shows the objects in log order. The fault of one is reported, and does not stop the others.
func (b *browser) each(
	ctx context.Context, prefix string, stderr io.Writer, show func(context.Context, objstore.Object) error,
) error {
	var found []objstore.Object
	err := b.objects.List(ctx, prefix, func(o objstore.Object) error {
		if _, ok := cold.ParseKey(o.Key); ok {
			found = append(found, o)
		} else {
			_, _ = fmt.Fprintf(stderr, "%q is not a segment of a CommitLog, and is skipped\n", o.Key)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if len(found) == 0 {
		return fmt.Errorf(
			"nothing to show: the object store %s has no segments of a CommitLog whose object key begins with %q",
			b.objects, prefix)
	}
	slices.SortFunc(found, func(a, b objstore.Object) int { return strings.Compare(a.Key, b.Key) })
	bad := 0
	for _, o := range found {
		err := show(ctx, o)
		if fatal := errors.Join(ctx.Err(), b.out.Flush()); fatal != nil {
			return fatal
		}
		if err != nil {
			bad++
			_, _ = fmt.Fprintf(stderr, "%q is %s: %v\n", o.Key, cmp.Or(cold.FaultOf(err), cold.Unreadable), err)
		}
	}
	if bad > 0 {
		return fmt.Errorf("%d of %d objects could not be read in full", bad, len(found))
	}
	return nil
}

func (b *browser) eachMessage(ctx context.Context, o objstore.Object, f func(*message.View) error) error {
	return cold.EachRecord(ctx, b.objects, o, func(v *message.View) error {
		topic := string(v.Topic())
		isOther := b.topic != "" && topic != b.topic
		if topic == state.Topic || isOther {
			return nil
		}
		return f(v)
	})
}

func (b *browser) list(ctx context.Context, o objstore.Object) (err error) {
	line := fmt.Sprintf("%q\t%d bytes\tuploaded %s", o.Key, o.Size, o.Modified.UTC().Format(time.RFC3339))
	count := 0
	first := int64(math.MaxInt64)
	last := int64(0)
	if b.check {
		err = b.eachMessage(ctx, o, func(v *message.View) error {
			count = count + 1
			first = min(first, v.StoreTimestamp())
			last = max(last, v.StoreTimestamp())
			return nil
		})
		line += fmt.Sprintf("\t%d messages", count)
		if count > 0 {
			line += fmt.Sprintf(" from %s to %s", formatMs(first), formatMs(last))
		}
	}
	line += "\n"
	if b.json {
		counted := b.check && err == nil
		line = cli.JSONLine(cli.Object{
			"object": o.Key, "size": o.Size, "uploadTimestamp": o.Modified.UnixMilli(),
			"messages": cli.Known(count, counted), "firstStoreTimestamp": cli.Known(first, counted && count > 0),
			"lastStoreTimestamp": cli.Known(last, counted),
		})
	}
	_, writeErr := b.out.WriteString(printable.Text(line))
	return errors.Join(err, writeErr)
}

func formatMs(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }

// coldMessage is a line of `castor cold read`. The body is as the producer sent it, in base64.
type coldMessage struct {
	Object          string            `json:"object"`
	Topic           string            `json:"topic"`
	QueueID         int32             `json:"queueId"`
	QueueOffset     int64             `json:"queueOffset"`
	CommitLogOffset int64             `json:"commitLogOffset"`
	BornTimestamp   int64             `json:"bornTimestamp"`
	StoreTimestamp  int64             `json:"storeTimestamp"`
	Flag            int32             `json:"flag"`
	SysFlag         int32             `json:"sysFlag"`
	Properties      map[string]string `json:"properties"`
	Body            []byte            `json:"body"`
}

func (b *browser) read(ctx context.Context, o objstore.Object) error {
	lines := json.NewEncoder(printable.Writer{W: b.out})
	return b.eachMessage(ctx, o, func(v *message.View) error {
		return lines.Encode(coldMessage{
			Object: o.Key, Topic: string(v.Topic()), QueueID: v.QueueID(), QueueOffset: v.QueueOffset(),
			CommitLogOffset: v.PhyOffset(), BornTimestamp: v.BornTimestamp(), StoreTimestamp: v.StoreTimestamp(),
			Flag: v.Flag(), SysFlag: v.SysFlag(), Properties: v.Properties().Map(), Body: v.Body(),
		})
	})
}
