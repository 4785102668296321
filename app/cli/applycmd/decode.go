package applycmd

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"reflect"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/base/textfile"
	"github.com/castor-mq/castor/internal/base/typed"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
)

const (
	// aliasBudget is the number of values that aliases may add to those that a file has room for.
	aliasBudget = 200_000
	// maxMergeDepth bounds a chain of merge keys, which may be a circle.
	maxMergeDepth = 16
)

// decoder fills a document from YAML nodes. The library's own decoder would turn the names true and
// 0x10 into other types, drop the name null, and quote values, which may be misplaced passwords.
type decoder struct {
	*file
	budget int
}

// decode returns a file with all the problems of its form. The values are checked by the plan.
func decode(path string, text []byte) *file {
	f := &file{path: path, lines: map[place]int{}, problems: map[problem]bool{}}
	switch roots, err := parse(text); {
	case err != nil:
		line := failingLine(text, err)
		f.refuseLine(line, "this is not valid YAML: %s%s", libraryNoise.ReplaceAllString(err.Error(), ""),
			likelyCause(text, line))
	case len(roots) == 0:
		f.refuseLine(1, "the file is empty")
	case len(roots) > 1:
		f.refuseLine(roots[1].Line, "a second document begins here, but a file has only one")
	default:
		d := decoder{f, aliasBudget + 2*len(text)}
		d.value(roots[0].Content[0], reflect.ValueOf(&f.document).Elem(), top, "the file")
		for _, t := range f.Topics {
			storeAttributes(t.Attributes, schema.TopicAttributes)
		}
		for _, g := range f.Groups {
			storeAttributes(g.Attributes, schema.GroupAttributes)
		}
	}
	return f
}

// storeAttributes rewrites values as a broker stores them, so that a plan can compare the two.
func storeAttributes(values map[string]string, known map[string]schema.Attribute) {
	for name, value := range values {
		a := known[name]
		values[name] = a.Stored(value)
	}
}

// libraryNoise matches the library's line, which is often that of the enclosing block, and a quoted alias.
var libraryNoise = regexp.MustCompile(`^yaml: (line \d+: )?| '[\w-]{2,}'`)

// parse returns the documents of a text that are not empty.
func parse(text []byte) (roots []*yaml.Node, _ error) {
	for in := yaml.NewDecoder(bytes.NewReader(text)); ; {
		root := new(yaml.Node)
		if err := in.Decode(root); errors.Is(err, io.EOF) {
			return roots, nil
		} else if err != nil {
			return nil, err
		}
		if len(root.Content) > 0 && !isNull(root.Content[0]) {
			roots = append(roots, root)
		}
	}
}

// failingLine returns the number of lines from which a text fails as it does as a whole.
func failingLine(text []byte, whole error) int {
	var ends []int
	end := 0
	for line := range bytes.Lines(text) {
		end += len(line)
		ends = append(ends, end)
	}
	return 1 + sort.Search(len(ends), func(i int) bool {
		_, err := parse(text[:ends[i]])
		return err != nil && err.Error() == whole.Error()
	})
}

// likelyCause names a character of a failing line, or of the one before it, that looks harmless in an editor.
func likelyCause(text []byte, failing int) string {
	lines := bytes.Split(text, []byte("\n"))
	for n := min(failing, len(lines)); n >= max(failing-1, 1); n-- {
		if cause := textfile.OddInYAML(string(lines[n-1]), n); cause != "" {
			return cause
		}
	}
	return ""
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }

// resolve follows an alias. It returns nil for a node that it has refused.
func (d *decoder) resolve(n *yaml.Node) *yaml.Node {
	line := n.Line
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if d.budget < 0 {
		return nil
	}
	d.budget -= 1 + len(n.Value)/16
	if d.budget < 0 {
		d.refuseLine(line, "the aliases expand to too many values")
		return nil
	}
	if n.Style&yaml.TaggedStyle != 0 && n.ShortTag() != "!!str" {
		d.refuseLine(line, "tags are not supported; quote a value that begins with !")
		return nil
	}
	return n
}

// value decodes n into v. Its errors call the value what.
func (d *decoder) value(n *yaml.Node, v reflect.Value, at place, what string) {
	line := n.Line
	if n = d.resolve(n); n == nil {
		return
	}
	if v.Kind() == reflect.Pointer {
		v.Set(reflect.New(v.Type().Elem()))
		v = v.Elem()
	}
	setDefaults(v)
	wanted := ""
	switch kind := v.Kind(); {
	case kind == reflect.Slice && n.Kind != yaml.SequenceNode && !isNull(n):
		wanted = "a list, such as [a, b]"
	case kind == reflect.Slice:
		v.SetZero()
		for i := 0; i < len(n.Content) && d.budget >= 0; i++ {
			item := reflect.New(v.Type().Elem()).Elem()
			d.lines[at.in(i)] = n.Content[i].Line
			d.value(n.Content[i], item, at.in(i), "an item of "+what)
			v.Set(reflect.Append(v, item))
		}
	case kind == reflect.String && n.Kind == yaml.SequenceNode && at.isList():
		var items []string
		d.value(n, reflect.ValueOf(&items).Elem(), at, what)
		v.SetString(strings.Join(items, schema.GroupSeparator))
	case kind != reflect.Map && kind != reflect.Struct:
		wanted = scalar(n, v, unitOf(what))
	case n.Kind != yaml.MappingNode && !isNull(n):
		wanted = "a mapping, with lines such as name: value" + textfile.OddInYAML(n.Value, n.Line)
	case kind == reflect.Map:
		d.mapping(n, v, at)
	default:
		d.structure(n, v, at, what)
	}
	if wanted != "" {
		d.refuseLine(line, "%s must be %s", what, wanted)
	}
}

// unitOf returns the unit of a number, by the words that errors have for it.
func unitOf(what string) string {
	switch what {
	case `"bytesIn"`, `"bytesOut"`:
		return typed.Bytes
	case "initial", "max", "an item of next":
		return typed.Millis
	case "consumeTimeoutMinute":
		return typed.Minutes
	}
	return ""
}

// scalar stores a node in v, or else says what v takes. A text is taken as it is written.
func scalar(n *yaml.Node, v reflect.Value, unit string) (wanted string) {
	switch v.Kind() {
	case reflect.String:
		v.SetString(n.Value)
		isMissing := isNull(n) && n.Value == ""
		if n.Kind != yaml.ScalarNode || isMissing {
			return "a text"
		}
	case reflect.Bool:
		v.SetBool(strings.EqualFold(n.Value, "true"))
		if !v.Bool() && !strings.EqualFold(n.Value, "false") {
			return "true or false"
		}
	default:
		number, ok := typed.Number(n.Value, unit)
		_, err := strconv.ParseInt(n.Value, 10, 64)
		digits := strings.TrimLeft(n.Value, "+-")
		overflows := ok && v.OverflowInt(number)
		switch {
		case errors.Is(err, strconv.ErrRange) || overflows:
			return "a smaller number"
		case !ok:
			return typed.Want(unit, "")
		case err == nil && len(digits) > 1 && digits[0] == '0':
			return "a whole number without leading zeros" // YAML 1.1 reads 010 as 8.
		}
		v.SetInt(number)
	}
	return ""
}

func (d *decoder) mapping(n *yaml.Node, v reflect.Value, at place) {
	v.Set(reflect.MakeMap(v.Type()))
	for _, e := range d.entries(n, at, 0) {
		item := reflect.New(v.Type().Elem()).Elem()
		isText := item.Kind() == reflect.String
		if isText && e.cutFrom != "" {
			d.refuseLine(e.line, commaProblem, e.cutFrom)
			continue
		}
		d.value(e.value, item, at.in(e.key), strconv.Quote(clip(e.key)))
		isEmptyList := isText && e.value.Kind == yaml.SequenceNode && item.IsZero()
		if !isEmptyList { // An attribute cannot be empty.
			v.SetMapIndex(reflect.ValueOf(e.key), item)
		}
	}
}

func (d *decoder) structure(n *yaml.Node, v reflect.Value, at place, what string) {
	names, indexes := fieldsOf(v.Type())
	for _, e := range d.entries(n, at, 0) {
		switch i := slices.Index(names, e.key); {
		case i >= 0:
			d.value(e.value, v.FieldByIndex(indexes[i]), at.in(e.key), e.key)
		case at == top && strings.HasPrefix(e.key, "x-"): // It holds anchors, as in Docker Compose.
		case e.cutFrom != "" && !strings.ContainsAny(e.key, ":："):
			d.refuseLine(e.line, commaProblem, e.cutFrom)
		case strings.EqualFold(e.key, "password"):
			d.refuseLine(e.line, "the file holds no passwords; use passwordEnv or passwordFile")
		default:
			name, _, _ := strings.Cut(e.key, ":") // {name:value} is one key, whose value is not to be shown.
			name, _, _ = strings.Cut(name, "：")
			d.refuseLine(e.line, "%s has no field %q%s", what, clip(name),
				cmp.Or(textfile.OddInYAML(e.key, e.line), attributeHint(name, v.Type()), hint(name, names)))
		}
	}
}

type entry struct {
	key   string
	line  int
	value *yaml.Node
	// cutFrom is set if the key may be the rest of that other key's value, as b is in {other: a,b}.
	cutFrom string
}

const commaProblem = "a comma ends the value of %q within { }; write a list as [a, b], or quote the value"

// entries returns those of a mapping, followed by those that its merge key adds.
func (d *decoder) entries(n *yaml.Node, at place, depth int) (list []entry) {
	var merged []entry
	seen := map[string]int{}
	for i := 0; i+1 < len(n.Content) && d.budget >= 0; i += 2 {
		line := n.Content[i].Line
		switch key := d.resolve(n.Content[i]); {
		case key == nil:
		case key.Kind != yaml.ScalarNode || len(key.Value) > 1024:
			d.refuseLine(line, "a key must be a name")
		case seen[key.Value] != 0:
			d.refuseLine(line, "%q is already on line %d", clip(key.Value), seen[key.Value])
		case key.ShortTag() == "!!merge":
			seen[key.Value] = line
			merged = d.merge(n.Content[i+1], at, depth)
		default:
			seen[key.Value] = line
			list = append(list, entry{key.Value, line, n.Content[i+1], cutFrom(n, i)})
		}
	}
	for _, e := range merged {
		if seen[e.key] == 0 {
			seen[e.key] = e.line
			list = append(list, e)
		}
	}
	for _, e := range list {
		d.lines[at.in(e.key)] = e.line
	}
	return list
}

// cutFrom returns entry.cutFrom for the key at an index.
func cutFrom(mapping *yaml.Node, i int) string {
	isBare := func(value *yaml.Node) bool { return isNull(value) && value.Value == "" }
	for ; mapping.Style&yaml.FlowStyle != 0 && i >= 2 && isBare(mapping.Content[i+1]); i -= 2 {
		if before := mapping.Content[i-1]; before.Kind == yaml.ScalarNode && !isNull(before) {
			return clip(mapping.Content[i-2].Value)
		}
	}
	return ""
}

// merge returns the entries of a mapping, or of a list of mappings.
func (d *decoder) merge(n *yaml.Node, at place, depth int) (list []entry) {
	sources := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		sources = n.Content
	}
	for _, source := range sources {
		switch source = d.resolve(source); {
		case source == nil:
			return nil
		case source.Kind != yaml.MappingNode:
			d.refuseLine(n.Line, "<< takes a mapping or a list of mappings")
		case depth == maxMergeDepth:
			d.refuseLine(n.Line, "the aliases refer to themselves, or are nested too deeply")
		default:
			list = append(list, d.entries(source, at, depth+1)...)
		}
	}
	return list
}

// knownFields has the fieldList of each type that was asked for. A file has thousands of values of a few types.
var knownFields sync.Map

type fieldList struct {
	names   []string
	indexes [][]int
}

// fieldsOf returns the names that a structure has in a file, and the index of each field. They must not be modified.
func fieldsOf(t reflect.Type) (names []string, indexes [][]int) {
	if known, ok := knownFields.Load(t); ok {
		list := known.(fieldList)
		return list.names, list.indexes
	}
	for _, f := range reflect.VisibleFields(t) {
		// The name of a consumer group is its key.
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && name != "groupName" {
			names = append(names, name)
			indexes = append(indexes, f.Index)
		}
	}
	knownFields.Store(t, fieldList{names, indexes})
	return names, indexes
}

func setDefaults(v reflect.Value) {
	if d, ok := v.Addr().Interface().(fastjson.Defaulter); ok {
		d.SetDefaults()
	}
}

// attributeHint returns the advice for an attribute that was written as a field of t, or "".
func attributeHint(name string, t reflect.Type) string {
	_, ofTopic := schema.TopicAttributes[name]
	_, ofGroup := schema.GroupAttributes[name]
	isTopic := t == reflect.TypeFor[topic]()
	namesType := name == "type" || name == "messageType"
	switch {
	case isTopic && namesType:
		return "; write attributes: {message.type: FIFO}, or another type"
	case isTopic && ofTopic, t == reflect.TypeFor[consumerGroup]() && ofGroup:
		return "; it belongs under attributes"
	}
	return ""
}

// hint suggests the nearest of some names, or else lists them.
func hint(name string, known []string) string {
	return cmp.Or(nearest.Hint(name, known), "; there are "+strings.Join(known, ", "))
}

func clip(name string) string { return name[:min(len(name), nearest.MaxLength)] }
