package doctorcmd

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/store"
)

// diagnosis is the report of castor doctor. Its text is printed as it is found, and its JSON by verdict.
type diagnosis struct {
	asJSON bool
	text   io.Writer // It discards the text if asJSON is set.

	Broker    any      `json:"broker"`
	Store     any      `json:"store"`
	ColdStore string   `json:"coldStore,omitempty"` // The folder or bucket, if it has passed the trial.
	Open      []string `json:"open"`
	Warnings  []string `json:"warnings"`
	Notes     []string `json:"notes,omitempty"` // They concern consumer groups, and raise no alert.
}

func newDiagnosis(asJSON bool) *diagnosis {
	if asJSON {
		return &diagnosis{asJSON: true, text: io.Discard}
	}
	return &diagnosis{text: os.Stdout}
}

func (d *diagnosis) printf(format string, args ...any) {
	_, _ = fmt.Fprint(d.text, printable.Sprintf(format, args...))
}

func (d *diagnosis) addBroker(addr string, s adminclient.BrokerState) {
	printFigures(d.text, addr, s)
	figure := func(n float64) any { return cli.Known(n, n >= 0) }
	offset := func(key string) any {
		n, err := strconv.ParseInt(s.Table[key], 10, 64)
		return cli.Known(n, err == nil && n >= 0)
	}
	d.Broker = cli.Object{
		"name": cli.OrNull(s.Config["brokerName"]), "addr": addr, "version": cli.OrNull(s.Version()),
		"uptimeSeconds": figure(s.Uptime.Seconds()), "toSyncBytes": parseSize(s.Table["remainHowManyDataToFlush"]),
		"minOffset": offset("commitLogMinOffset"), "maxOffset": offset("commitLogMaxOffset"),
		"logDiskRatio": figure(s.LogDiskRatio), "queueDiskRatio": figure(s.QueueDiskRatio),
		"inPerSecond": figure(s.Table.Float("putTps")), "outPerSecond": figure(s.Table.Float("getTransferredTps")),
	}
}

// addVerdict prints the verdict on a broker, and returns those of its faults that are problems.
func (d *diagnosis) addVerdict(v status.BrokerVerdict) (problems []string) {
	d.printf("state      disk: %s\n", strings.ToLower(v.Disk.Name))
	if v.Cold.Level >= status.LevelWarning {
		d.printf("state      cold storage: %s\n", strings.ToLower(v.Cold.Name))
	}
	for _, fault := range v.Faults {
		if fault.Tolerable {
			d.addWarnings([]string{fault.Text})
		} else {
			problems = append(problems, fault.Text)
		}
	}
	return problems
}

// addNotes lists what a status says of consumer groups beside its alerts.
func (d *diagnosis) addNotes(s *status.Status) {
	for _, verdict := range s.Consumers.Troubled {
		d.Notes = append(d.Notes, "consumer group "+verdict.String())
	}
	if s.Consumers.More > 0 {
		d.Notes = append(d.Notes, fmt.Sprintf("%d more consumer groups are not keeping up", s.Consumers.More))
	}
	for _, remark := range s.Remarks {
		d.Notes = append(d.Notes, remark.Text)
	}
}

// parseSize returns the bytes of a broker's rounded figure, such as "1.5 KiB", or nil.
func parseSize(text string) any {
	number, unit, _ := strings.Cut(text, " ")
	n, err := strconv.ParseFloat(number, 64)
	power := slices.Index([]string{"B", "KiB", "MiB", "GiB", "TiB"}, unit)
	return cli.Known(math.Round(math.Ldexp(n, 10*power)), err == nil && power >= 0 && n >= 0)
}

func (d *diagnosis) addStore(root string, in *store.Inspection) {
	d.printf("store      %s\nlog        %d segments, offsets %d to %d, %d records\nqueues     %d\n",
		root, in.Segments, in.LogMin, in.LogEnd, in.Records, in.Queues)
	d.printf("metadata   %d topics, %d consumer groups\nlast stop  %s; the next start reads %d MiB of the log\n",
		in.Topics, in.Groups, map[bool]string{true: "in order", false: "not in order"}[in.Clean], in.RecoverFor>>20)
	d.Store = cli.Object{
		"dir": root, "segments": in.Segments, "minOffset": in.LogMin, "maxOffset": in.LogEnd, "records": in.Records,
		"queues": in.Queues, "topics": in.Topics, "groups": in.Groups, "stoppedInOrder": in.Clean,
		"replayBytes": in.RecoverFor,
	}
}

// addOpen lists access that is left open.
func (d *diagnosis) addOpen(open ...string) {
	for _, text := range open {
		d.printf("open       %s\n", text)
	}
	d.Open = append(d.Open, open...)
}

func (d *diagnosis) addWarnings(warnings []string) {
	for _, text := range warnings {
		d.printf("warning    %s\n", text)
	}
	d.Warnings = append(d.Warnings, warnings...)
}

// verdict ends the report, and fails if there are problems.
func (d *diagnosis) verdict(problems []string) (err error) {
	for _, text := range problems {
		d.printf("problem    %s\n", text)
	}
	for _, text := range d.Notes { // They may advise to give messages up, so they follow all other advice.
		d.printf("note       %s\n", text)
	}
	switch {
	case len(problems) > 0:
		err = fmt.Errorf("%d problems found", len(problems))
	case len(d.Warnings) > 0:
		d.printf("no problem found in this broker, but see the warnings\n")
	default:
		d.printf("no problem found\n")
	}
	if d.asJSON {
		return cmp.Or(cli.PrintJSON(os.Stdout, cli.Members(d, cli.Object{"problems": problems})), err)
	}
	return err
}
