package cli

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"math"
	"reflect"
	"strings"
)

// JSONFlag adds -json, which every command takes that only reads.
func JSONFlag(fs *flag.FlagSet) *bool { return fs.Bool("json", false, "print JSON") }

// Object is a JSON object.
type Object map[string]any

// Members returns the fields of a struct that have a json tag, and more members, which take precedence.
// An empty text with the option omitempty is null.
func Members(structure any, more Object) Object {
	o := Object{}
	v := reflect.Indirect(reflect.ValueOf(structure))
	for i := range v.NumField() {
		name, options, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ",")
		if name == "" || name == "-" {
			continue
		}
		o[name] = v.Field(i).Interface()
		if v.Field(i).Kind() == reflect.String && strings.Contains(options, "omitempty") {
			o[name] = OrNull(v.Field(i).String())
		}
	}
	maps.Copy(o, more)
	return o
}

// Known returns v, or nil if it is not known.
func Known(v any, known bool) any {
	if !known {
		return nil
	}
	return v
}

// OrNull returns a text, or nil if it is empty.
func OrNull(text string) any { return Known(text, text != "") }

// JSONLine returns v as one line of JSON. A nil slice or map is empty, and NaN is null. So is a member
// whose name ends in Timestamp if it is not above 0, since servers state an unknown time as 0 or -1.
// It panics for a type that has no JSON, which is a fault of the program.
func JSONLine(v any) string {
	var line strings.Builder
	encoder := json.NewEncoder(&line)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(normalize(v)); err != nil {
		panic(err)
	}
	return line.String()
}

// PrintJSON writes JSONLine of v.
func PrintJSON(w io.Writer, v any) error { return Env{Stdout: w}.Print(JSONLine(v)) }

// normalize applies the rules of JSONLine.
func normalize(value any) any {
	v := reflect.Indirect(reflect.ValueOf(value))
	if !v.IsValid() {
		return nil
	}
	switch value.(type) {
	case json.Marshaler, []byte:
		return value
	}
	switch v.Kind() {
	case reflect.Struct:
		return normalize(Members(value, nil))
	case reflect.Slice:
		list := make([]any, v.Len())
		for i := range list {
			list[i] = normalize(v.Index(i).Interface())
		}
		return list
	case reflect.Map:
		o := Object{}
		for key, member := range v.Seq2() {
			name := fmt.Sprint(key)
			item := normalize(member.Interface())
			ms, isNumber := item.(int64)
			o[name] = Known(item, !isNumber || ms > 0 || !strings.HasSuffix(name, "Timestamp"))
		}
		return o
	case reflect.Float32, reflect.Float64:
		return Known(value, !math.IsNaN(v.Float()) && !math.IsInf(v.Float(), 0))
	}
	return value
}
