package applycmd

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/castor-mq/castor/app/cli"
)

// encode returns the text of a document, with sorted names and without the fields that have their defaults.
func encode(d *document) ([]byte, error) {
	var text bytes.Buffer
	out := yaml.NewEncoder(&text)
	out.SetIndent(2)
	err := errors.Join(out.Encode(nodeOf(reflect.ValueOf(d))), out.Close())
	return text.Bytes(), err
}

// encodeJSON is encode for -json.
func encodeJSON(d *document) ([]byte, error) {
	var tree any
	err := nodeOf(reflect.ValueOf(d)).Decode(&tree)
	return []byte(cli.JSONLine(tree)), err
}

func nodeOf(v reflect.Value) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode}
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.String:
		return textNode(v.String())
	case reflect.Slice:
		n.Kind = yaml.SequenceNode
		if v.Type().Elem().Kind() != reflect.Struct {
			n.Style = yaml.FlowStyle
		}
		for _, item := range v.Seq2() {
			n.Content = append(n.Content, nodeOf(item))
		}
	case reflect.Map:
		keys := v.MapKeys()
		slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })
		for _, key := range keys {
			n.Content = append(n.Content, textNode(key.String()), nodeOf(v.MapIndex(key)))
		}
	case reflect.Struct:
		defaults := reflect.New(v.Type()).Elem()
		setDefaults(defaults)
		names, indexes := fieldsOf(v.Type())
		for i, index := range indexes {
			if f := v.FieldByIndex(index); !reflect.DeepEqual(f.Interface(), defaults.FieldByIndex(index).Interface()) {
				n.Content = append(n.Content, textNode(names[i]), nodeOf(f))
			}
		}
		switch v.Interface().(type) {
		case placement, mode, rule:
			n.Style = yaml.FlowStyle
		}
	default:
		return &yaml.Node{Kind: yaml.ScalarNode, Value: fmt.Sprint(v.Interface())}
	}
	return n
}

var (
	plainText = regexp.MustCompile(`^[A-Za-z][\w.-]*$`)
	// keyword matches the plain texts that some version of YAML takes for another type.
	keyword = regexp.MustCompile(`^(?i:true|false|null|y|yes|n|no|on|off)$`)
)

// textNode quotes whatever another program could misread.
func textNode(text string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
	if !plainText.MatchString(text) || keyword.MatchString(text) {
		n.Style = yaml.DoubleQuotedStyle
	}
	return n
}
