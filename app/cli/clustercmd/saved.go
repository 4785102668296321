package clustercmd

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/savedfile"
)

// SiteResendCommand returns castor site resend, which runs in env.
func SiteResendCommand(env cli.Env) cli.Command {
	return subcommand(env, defineSiteResend, cli.Command{
		Name: "site resend", Operands: "[FILE]...",
		Brief: "send the messages that castor site rejoin has saved, from all hosts",
		Details: `Each message goes once to its queue, however often the command is repeated or interrupted. A value is
left out if its key in a compacted topic has a newer one. FILE adds a copy of a file that no broker
can read. The exit code is 1 if messages still wait, and 3 if a host may have further ones.`,
		Example: "castor site resend\ncastor site resend -commit 7F0000010001\ncastor site resend -dismiss",
	})
}

// savedRefused is the fate of a message that a broker will not take until its cause is mended.
const savedRefused adminext.SavedOutcome = "refused"

// maxNamed bounds the messages that the text names for one fate, and the lines for one file.
const maxNamed = 20

// savedReport is the result of castor site resend.
type savedReport struct {
	Sent    int64 `json:"sent"`
	Present int64 `json:"alreadyStored"`
	// Superseded messages are dealt with. Refused and undecided ones still wait.
	Superseded []leftMessage `json:"superseded"`
	Refused    []leftMessage `json:"refused"`
	Undecided  []leftMessage `json:"undecided"`
	Unreadable []string      `json:"unreadable"`
}

// leftMessage is a saved message that was not sent.
type leftMessage struct {
	ID    string `json:"id"`
	Topic string `json:"topic"`
	Keys  string `json:"keys,omitempty"`
	Cause string `json:"cause,omitempty"`
}

// resender sends the saved messages of some files.
type resender struct {
	*tool
	files   []*savedFile
	groups  map[string]string // An address of each broker group.
	commits map[string]bool   // The ids of the transactions to send, and whether each was found.
	fates   map[[sha256.Size]byte]adminext.SavedOutcome
	report  savedReport
}

func defineSiteResend(flags *flag.FlagSet) func(context.Context, *tool) error {
	none := []leftMessage{}
	r := &resender{commits: map[string]bool{}, fates: map[[sha256.Size]byte]adminext.SavedOutcome{}}
	r.report = savedReport{Superseded: none, Refused: none, Undecided: none, Unreadable: []string{}}
	cli.ListFlag(flags, "commit", "also send the open transactions with these `ids`", func(list string) error {
		for _, id := range cli.SplitList(list, ",") {
			r.commits[id] = false
		}
		return nil
	})
	dismiss := flags.Bool("dismiss", false, "send nothing, and give up the messages that still wait")
	action := newActionFlags(flags)
	return func(ctx context.Context, t *tool) (err error) {
		if *dismiss && len(r.commits)+len(t.operands) > 0 {
			return errors.New("-dismiss sends nothing, so it takes neither -commit nor files")
		}
		if *action.dryRun && len(t.operands) > 0 {
			return errors.New("-dry-run lists the files that the brokers have, and takes no others")
		}
		r.tool = t
		r.files, r.groups, err = t.surveySaved(ctx)
		if err != nil {
			return err
		}
		switch {
		case *action.dryRun:
			return r.list(*action.asJSON)
		case *dismiss:
			return r.dismiss(ctx, action)
		}
		return r.run(ctx, *action.asJSON)
	}
}

func (r *resender) describeFiles() (text string) {
	for _, f := range r.files {
		noun := "message"
		if f.Undecided {
			noun = "open transaction"
		}
		text += printable.Sprintf("%v: %s", f, counted(f.Messages, noun))
		if f.Trouble != "" {
			text += printable.Sprintf("; %s", f.Trouble)
		}
		text += "\n"
	}
	return text
}

func (r *resender) fileObjects() []cli.Object {
	list := []cli.Object{}
	for _, f := range r.files {
		list = append(list, cli.Members(f.SavedFile, cli.Object{"address": f.addr}))
	}
	return list
}

const noSavedFiles = "No saved message waits.\n"

func (r *resender) list(asJSON bool) error {
	return r.printResult(asJSON, cli.Object{"files": r.fileObjects(), "dryRun": true}, func() string {
		return cmp.Or(r.describeFiles(), noSavedFiles) + dryRunNote
	})
}

func (r *resender) dismiss(ctx context.Context, action actionFlags) error {
	if len(r.files) == 0 {
		return r.nothingToDo("no saved message waits")
	}
	err := action.agree.confirm(ctx, r.tool, func() string {
		return r.describeFiles() + "This gives up those of the messages that have not been sent."
	})
	if err == nil {
		err = r.settle(ctx, r.files, true)
	}
	if err != nil {
		return err
	}
	return r.printResult(*action.asJSON, cli.Object{"dismissed": r.fileObjects()}, func() string {
		return r.describeFiles() + "Dismissed " + counted(int64(len(r.files)), "file") + ". Nothing was deleted.\n"
	})
}

func (r *resender) settle(ctx context.Context, files []*savedFile, dismissed bool) (err error) {
	for _, f := range files {
		s := adminext.SavedSettlement{Paths: []string{f.Path}, Dismissed: dismissed}
		if failure := r.client.SettleSavedFiles(ctx, f.addr, s); failure != nil {
			err = errors.Join(err, fmt.Errorf("%v still raises its alert; repeat the command: %w", f, failure))
		}
	}
	return err
}

func (r *resender) run(ctx context.Context, asJSON bool) error {
	for _, f := range r.files {
		f.open(r.client.OpenSavedFile(ctx, f.addr, f.Path))
	}
	for _, path := range r.operands {
		in, err := os.Open(path)
		if err != nil {
			return unchanged("%w", err)
		}
		defer in.Close() //nolint:errcheck // It was only read.
		f := &savedFile{}
		f.Path = path
		f.Undecided = strings.Contains(filepath.Base(path), savedfile.Undecided)
		f.open(in)
		r.files = append(r.files, f)
	}
	// Open transactions come last, because the file of another host may have their commits.
	err := r.sendAll(ctx, false)
	if err == nil {
		err = r.sendAll(ctx, true)
	}
	if err == nil {
		err = r.finish(ctx)
	}
	printErr := r.printResult(asJSON, r.report, r.summary)
	if err != nil && len(r.gaps) > 0 {
		return fmt.Errorf("%w; %s", err, strings.Join(r.gaps, "; "))
	}
	return cmp.Or(err, printErr)
}

func (r *resender) sendAll(ctx context.Context, undecided bool) error {
	files := slices.DeleteFunc(slices.Clone(r.files), func(f *savedFile) bool { return f.Undecided != undecided })
	for f, d := range mergeSaved(files) {
		id := d.identity()
		if r.fates[id] == "" {
			fate, err := r.send(ctx, d, f.Undecided)
			if err != nil {
				return fmt.Errorf("stopped at message %s of %s; repeat the command, which sends nothing twice: %w",
					d.origin.id, d.origin.topic, err)
			}
			r.fates[id] = fate
			if len(r.fates)%resendsPerNote == 0 {
				r.Remarkf("%d messages are done", len(r.fates))
			}
		}
		f.waits = f.waits || r.fates[id] == savedRefused || r.fates[id] == adminext.SavedUndecided
	}
	return ctx.Err()
}

// send deals with a message. It fails if later ones must wait for this one.
func (r *resender) send(ctx context.Context, d *draft, isUndecided bool) (adminext.SavedOutcome, error) {
	o := d.origin
	left := leftMessage{ID: o.id, Topic: o.topic, Keys: d.Properties[message.PropKeys]}
	head := adminext.SavedMessage{Place: o.place(), Half: isUndecided}
	if _, isNamed := r.commits[o.id]; isUndecided && isNamed {
		r.commits[o.id] = true
		head.Commit = true
	}
	if r.groups[o.broker] == "" {
		left.Cause = "the cluster has no broker group " + o.broker
		r.report.Refused = append(r.report.Refused, left)
		return savedRefused, nil
	}
	q := adminclient.Broker{Name: o.broker, Addr: r.groups[o.broker]}.Queue(o.topic, o.queue)
	fate, err := r.client.StoreSaved(ctx, &q, head, d.Outgoing)
	r.groups[o.broker] = q.Addr
	refusal, isAnswer := errors.AsType[*adminclient.ResponseError](err)
	lasting := []code.Response{code.TopicNotExist, code.MessageIllegal, code.InvalidParameter, code.NoPermission}
	switch {
	case isAnswer && slices.Contains(lasting, refusal.Code):
		left.Cause = refusal.Remark
		r.report.Refused = append(r.report.Refused, left)
		return savedRefused, nil
	case err != nil:
		return "", err
	case fate == adminext.SavedSuperseded:
		r.report.Superseded = append(r.report.Superseded, left)
	case fate == adminext.SavedUndecided:
		r.report.Undecided = append(r.report.Undecided, left)
	case fate == adminext.SavedPresent:
		r.report.Present++
	default:
		r.report.Sent++
	}
	return fate, nil
}

// finish settles the files that are dealt with, and fails if others are left.
func (r *resender) finish(ctx context.Context) error {
	var done []*savedFile
	waiting := 0
	for _, f := range r.files {
		if f.Trouble != "" {
			f.faults = append(f.faults, f.Trouble)
		}
		for _, fault := range f.faults {
			r.report.Unreadable = append(r.report.Unreadable, fmt.Sprintf("%v: %s", f, fault))
		}
		if f.waits || len(f.faults) > 0 {
			waiting++
		} else if f.addr != "" {
			done = append(done, f)
		}
	}
	if err := r.settle(ctx, done, false); err != nil {
		return err
	}
	for _, id := range sortedKeys(r.commits) {
		if r.commits[id] {
			continue
		}
		if len(r.report.Undecided) == 0 { // An earlier run may have sent it.
			r.Remarkf("-commit %.80q: no open transaction waits", id)
		} else {
			return fmt.Errorf("-commit: no open transaction that waits has the id %.80q", id)
		}
	}
	if !slices.ContainsFunc(r.files, (*savedFile).waitsAtBroker) && waiting > 0 {
		return errors.New("not all messages of the named files were sent; mend the causes and repeat the command")
	}
	if waiting > 0 {
		return fmt.Errorf("messages of %s still wait; mend the causes and repeat the command, "+
			"or give them up with castor site resend -dismiss", count(waiting, "file"))
	}
	return nil
}

func (r *resender) summary() string {
	if len(r.files) == 0 {
		return noSavedFiles
	}
	text := "Sent " + counted(r.report.Sent, "saved message") + "."
	if r.report.Present > 0 {
		text += fmt.Sprintf(" The cluster already had %d.", r.report.Present)
	}
	return text + "\n" +
		section("Left out, because their keys in compacted topics have newer values", r.report.Superseded) +
		section("Refused", r.report.Refused) +
		section("Open transactions; -commit ID sends one that your application has committed", r.report.Undecided) +
		section("Unreadable", r.report.Unreadable)
}

func (m leftMessage) String() string {
	text := m.ID + " of " + m.Topic
	if m.Keys != "" {
		text += fmt.Sprintf(", key %.80q", m.Keys)
	}
	if m.Cause != "" {
		text += ": " + m.Cause
	}
	return text
}

// section lists the first items below a title. It is empty without items.
func section[T any](title string, items []T) (text string) {
	if len(items) == 0 {
		return ""
	}
	text = fmt.Sprintf("%s (%d):\n", title, len(items))
	for _, item := range items[:min(len(items), maxNamed)] {
		text += printable.Sprintf("  %v\n", item)
	}
	if len(items) > maxNamed {
		text += fmt.Sprintf("  and %d more, which -json lists\n", len(items)-maxNamed)
	}
	return text
}
