package cli

import (
	"context"
	"flag"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
)

// lookupTimeout bounds the time for which a completion waits for the cluster.
const lookupTimeout = time.Second

// Kind says what a value is. It is the word in backquotes in a flag's usage, or an operand in
// lower case. The shell completes other kinds as files.
type Kind string

// The kinds whose values come from the cluster.
const (
	Topic      Kind = "topic"
	Group      Kind = "group"
	BrokerName Kind = "brokername"
	Cluster    Kind = "cluster"
	User       Kind = "user"
	Host       Kind = "host"
	// SettingName is completed without the cluster.
	SettingName Kind = "setting"
	// These are the operands of castor quota.
	quotaSubject Kind = "subject"
	quotaName    Kind = "quota"
	// resetTarget is that of castor consumer reset.
	resetTarget Kind = "earliest|latest|time"
)

// Option describes a flag for the completion.
type Option struct {
	Name   string // With its dashes.
	Brief  string
	Switch bool // It takes no value.
	Kind   Kind
}

func optionsOf(fs *flag.FlagSet) (options []Option) {
	if fs == nil {
		return nil
	}
	fs.VisitAll(func(f *flag.Flag) {
		described := f
		if long, ok := strings.CutPrefix(f.Usage, shortPrefix); ok {
			described = fs.Lookup(long)
		}
		kind, brief := flag.UnquoteUsage(described)
		options = append(options, Option{"-" + f.Name, brief, IsSwitch(f), Kind(strings.ToLower(kind))})
	})
	return options
}

// Candidate is a way to complete a word.
type Candidate struct{ Word, Brief string }

// Lookup returns the names of a kind in a cluster. nameServers is the value of -n, or empty.
type Lookup func(ctx context.Context, nameServers string, kind Kind) []string

// Complete returns the candidates for the last of words, which follow the program's name. If ok is
// false, the word may be a file.
func (c *Command) Complete(ctx context.Context, words []string, lookup Lookup) (_ []Candidate, ok bool) {
	if len(words) == 0 {
		return nil, false
	}
	last := len(words) - 1
	in := c.resolveForCompletion(words[:last])
	options := in.Options
	if options == nil {
		options = optionsOf(in.Flags(ctx))
	}
	at := locate(options, in.Args)
	var all []Candidate
	kind := Kind("")
	operands := strings.Fields(strings.ToLower(in.Operands))
	if strings.HasSuffix(in.Operands, "...") {
		at.operands = min(at.operands, len(operands)-1)
	}
	takesOnlyFlags := len(in.Sub) == 0 && at.operands >= len(operands)
	switch {
	case at.pending != nil:
		kind = at.pending.Kind
	case strings.HasPrefix(words[last], "-") || takesOnlyFlags:
		for _, o := range options {
			if in.Options == nil && strings.HasPrefix(words[last], "--") {
				o.Name = "-" + o.Name // Package flag takes either form.
			}
			all = append(all, Candidate{o.Name, o.Brief})
		}
	case len(in.Args) == 0 && len(in.Sub) > 0:
		for _, s := range in.listed() {
			all = append(all, Candidate{s.Name, s.Brief})
		}
	case at.operands < len(operands) && strings.Contains(operands[at.operands], "|"):
		for word := range strings.SplitSeq(strings.Fields(in.Operands)[at.operands], "|") {
			all = append(all, Candidate{Word: word})
		}
	case at.operands < len(operands):
		name, _, _ := strings.Cut(strings.Trim(operands[at.operands], "[]."), "=")
		kind = Kind(name)
	}
	names := func(k Kind) []string { return lookup(ctx, at.nameServers, k) }
	if values, known := offerValues(kind, words[last], names); known {
		all = values
	} else if at.pending != nil {
		return nil, false
	}
	typed := strings.ReplaceAll(words[last], `\`, "") // The shells escape the | of a name.
	return slices.DeleteFunc(all, func(c Candidate) bool { return !strings.HasPrefix(c.Word, typed) }), true
}

// offerValues returns the values of a kind, if it is one that can be completed.
func offerValues(kind Kind, typed string, names func(Kind) []string) (all []Candidate, known bool) {
	switch kind {
	case Topic, Group, BrokerName, Cluster, User, Host:
		all = offerNames(names(kind), typed)
	case SettingName:
		for _, k := range conf.Keys(&conf.Broker{}) {
			all = append(all, Candidate{Word: k.Name})
		}
	case quotaName:
		for _, name := range adminext.QuotaKinds {
			all = append(all, Candidate{Word: name})
		}
	case quotaSubject:
		for _, prefix := range schema.QuotaSubjects {
			for _, c := range offerNames(names(Kind(strings.ToLower(prefix))), "") {
				all = append(all, Candidate{Word: prefix + ":" + c.Word})
			}
		}
	case resetTarget:
		all = []Candidate{{Word: "earliest"}, {Word: "latest"}}
	default:
		return nil, false
	}
	return all, true
}

// resolveForCompletion is Resolve, but also enters commands with their own help, and passes "help".
func (c *Command) resolveForCompletion(words []string) Invocation {
	in := c.Resolve(words)
	if in.OwnSub != nil {
		described := *in.Command
		described.Sub = in.OwnSub()
		in.Command = &described
	}
	switch {
	case len(in.Sub) > 0 && len(in.Args) > 0 && in.Args[0] == "help":
		return c.resolveForCompletion(slices.Concat(in.Path[1:], in.Args[1:]))
	case in.OwnHelp && len(in.Args) > 0:
		i := slices.IndexFunc(in.Sub, func(s Command) bool { return strings.EqualFold(s.Name, in.Args[0]) })
		if i >= 0 {
			in.Command = &in.Sub[i]
			in.Args = in.Args[1:]
		}
	}
	return in
}

// position is what the words before the cursor tell.
type position struct {
	pending     *Option // The flag that awaits its value.
	operands    int
	nameServers string
}

func locate(options []Option, words []string) (at position) {
	for _, word := range words {
		name, value, hasValue := strings.Cut(strings.TrimLeft(word, "-"), "=")
		i := slices.IndexFunc(options, func(o Option) bool { return strings.TrimLeft(o.Name, "-") == name })
		switch {
		case at.pending != nil:
			name = strings.TrimLeft(at.pending.Name, "-")
			value = word
			at.pending = nil
		case !strings.HasPrefix(word, "-"):
			at.operands++
			continue
		case i >= 0 && !options[i].Switch && !hasValue:
			at.pending = &options[i]
		}
		if name == "n" || name == "namesrvAddr" {
			at.nameServers = strings.NewReplacer(`"`, "", `'`, "", `\`, "").Replace(value)
		}
	}
	return at
}

// safeName matches the names that are offered. A shell or a terminal could interpret others.
var safeName = regexp.MustCompile(`^[%\w][%|\w.-]*$`)

// offerNames sorts names. It leaves out those of the system until the user has begun to type.
func offerNames(names []string, typed string) (list []Candidate) {
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		system := rocketmq.TopicIs(name, rocketmq.System) || rocketmq.IsGroupTopic(name) || rocketmq.IsSystemGroup(name)
		isShown := typed != "" || !system
		if safeName.MatchString(name) && isShown {
			list = append(list, Candidate{Word: name})
		}
	}
	return list
}

// LookUp is the Lookup that asks the cluster. It returns what it has learned after lookupTimeout.
func (e Env) LookUp(ctx context.Context, nameServers string, kind Kind) (names []string) {
	e.Stderr = io.Discard // A note would land in the line that is being typed.
	client, closeAll, err := e.Connect(nameServers)
	if err != nil {
		return nil
	}
	defer closeAll()
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if kind == Topic {
		names, _ = client.Topics(ctx)
		return names
	}
	brokers, _ := client.Brokers(ctx, "")
	var mu sync.Mutex
	cluster.Parallel(adminclient.WithoutStandbys(brokers), func(_ int, b adminclient.Broker) {
		found := map[Kind][]string{BrokerName: {b.Name}, Cluster: {b.Cluster}, Host: {adminclient.HostOf(b.Addr)}}[kind]
		if kind == User && b.ID == 0 {
			users, _ := client.Users(ctx, b.Addr, "")
			for _, u := range users {
				found = append(found, u.Username)
			}
		}
		if kind == Group && b.ID == 0 {
			if groups, err := client.Groups(ctx, b.Addr); err == nil {
				found = slices.Collect(maps.Keys(groups.SubscriptionGroupTable))
			}
		}
		mu.Lock()
		defer mu.Unlock()
		names = append(names, found...)
	})
	return names
}
