package fastjson

import (
	"encoding/json"
	"reflect"
	"runtime"
	"strings"
	"testing"
)

type wide struct {
	Texts  []string          `json:"texts"`
	Table  map[string]string `json:"table"`
	Text   string            `json:"text"`
	Any    any               `json:"any"`
	Nested []wide            `json:"nested"`
}

func listOf(element string, bytes int) []byte {
	return []byte(`{"nested":[` + strings.Repeat(element+",", bytes/(len(element)+1)) + element + "]}")
}

// measure returns the bytes that work allocates, and how many of them stay in use.
func measure(work func() any) (allocated, kept int) {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	result := work()
	runtime.GC()
	runtime.ReadMemStats(&after)
	runtime.KeepAlive(result)
	return int(after.TotalAlloc - before.TotalAlloc), int(after.HeapAlloc) - int(before.HeapAlloc)
}

func TestLongListIsRefusedBeforeItIsAllocated(t *testing.T) {
	// The last one has less than 16 bytes of memory for a byte of text.
	for _, element := range []string{"{}", `{"text":""}`} {
		data := listOf(element, 12<<20)
		for name, decode := range map[string]func([]byte, any) error{"own": Unmarshal, "standard": UnmarshalStandard} {
			var err error
			allocated, _ := measure(func() any {
				err = decode(data, new(wide))
				return nil
			})
			if err == nil || !strings.Contains(err.Error(), "expands too much") || allocated > 1<<20 {
				t.Errorf("%s decoder, %s: allocated %d bytes, and got %v", name, element, allocated, err)
			}
		}
	}
}

func TestDecodedValueStaysWithinItsBudget(t *testing.T) {
	const budget = 4 << 20
	for _, element := range []string{
		`{"table":{"a":"b"}}`, `{"table":{"a":"","b":"","c":"","d":"","e":"","f":"","g":"","h":"","i":""}}`,
		`{"texts":["a","b","c","d","e"]}`, `{"any":[{"a":1000},"b",[[]]]}`, `{"nested":[{},{},{}]}`,
		`{"text":"` + strings.Repeat("x\xff", 200) + `"}`,
	} {
		data := listOf(element, budget/8)
		data = append(data[:len(data)-1], `,"text":"`+strings.Repeat("y", budget)+`"}`...)
		var err error
		_, kept := measure(func() any {
			var v wide
			err = NewBudget(budget).Unmarshal(data, &v)
			return []any{&v, data}
		})
		if err == nil || kept > budget*5/4 {
			t.Errorf("%.40s: kept %d bytes, and got %v", element, kept, err)
		}
	}
}

func TestTrustedDocumentMayExceedTheBoundOfRequests(t *testing.T) {
	data := listOf(`{"text":""}`, 5<<20)
	if err := UnmarshalTrusted(data, new(wide)); err != nil {
		t.Error(err)
	}
}

func FuzzUnmarshalStandard(f *testing.F) {
	f.Add(`{"a":[1,"\"[",{"b":[]}]}`)
	f.Add(`]]"`)
	f.Fuzz(func(t *testing.T, text string) {
		var got, want any
		err := UnmarshalStandard([]byte(text), &got)
		wantErr := json.Unmarshal([]byte(text), &want)
		isSmall := len(text) < maxDepth
		differs := (err == nil) != (wantErr == nil) || !reflect.DeepEqual(got, want)
		if isSmall && differs {
			t.Errorf("%q: got %v, %v, want %v, %v", text, got, err, want, wantErr)
		}
	})
}
