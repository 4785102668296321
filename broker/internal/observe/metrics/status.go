package metrics

import (
	"strconv"
	"strings"
)

// statusTable holds the figures of brokerStatus, formatted as a Java broker does.
type statusTable map[string]string

// Status returns the answer to GET_BROKER_RUNTIME_INFO.
func (s *Sources) Status() map[string]string { return newFigures(s).status() }

func (f *figures) status() map[string]string {
	// Tools parse every key of a Java broker without checking that it exists. These belong to
	// mechanisms that Castor lacks; a section overrides them by setting the same key.
	table := statusTable{
		"EndTransactionQueueSize": "0",
		"pageCacheLockTimeMills":  "0", "dispatchMaxBuffer": "0", "getMessageEntireTimeMax": "0",
		"remainTransientStoreBufferNumbs": "2147483647",
	}
	for _, section := range sections {
		if section.status != nil {
			section.status(f, table)
		}
	}
	return table
}

func (t statusTable) setInt(key string, v int64) { t[key] = strconv.FormatInt(v, 10) }

// setFloats separates the values by spaces. Each has a decimal point.
func (t statusTable) setFloats(key string, values ...float64) {
	texts := make([]string, len(values))
	for i, v := range values {
		texts[i] = strconv.FormatFloat(v, 'f', -1, 64)
		if !strings.Contains(texts[i], ".") {
			texts[i] += ".0"
		}
	}
	t[key] = strings.Join(texts, " ")
}
