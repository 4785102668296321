package header

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/remoting/code"
)

// missingKey returns the key for which a server refuses a request that has the given keys.
func missingKey(c code.Request, keys []string) string {
	if byCode[c].request == nil {
		return ""
	}
	h := byCode[c].request()
	checker, ok := h.(Checker)
	if !ok {
		return ""
	}
	var present uint64
	for _, key := range keys {
		if i := h.IndexOf([]byte(key)); i >= 0 {
			present |= 1 << i
		}
	}
	return checker.Missing(present)
}

func TestRequestsThatJavaServedAreComplete(t *testing.T) {
	for _, x := range readExchanges(t) {
		if x.hasResponse && code.Response(x.reply.code) == code.SystemError {
			continue
		}
		if key := missingKey(x.code, slices.Collect(maps.Keys(x.request.ext))); key != "" {
			t.Errorf("%v with %v is refused for %s; Java answered %d", x.code, x.request.ext, key, x.reply.code)
		}
	}
}

func TestFieldsThatClientsOmitAreTolerated(t *testing.T) {
	for _, tt := range []struct {
		client string
		code   code.Request
		keys   string
	}{
		{"C++", code.UpdateAndCreateTopic, "topic defaultTopic readQueueNums writeQueueNums perm topicFilterType"},
		{"Go", code.InvokeBrokerToResetOffset, "topic group timestamp"},
		{"Lua", code.PopMessage, "consumerGroup topic queueId maxMsgNums invisibleTime pollTime initMode"},
		{"least", code.PopMessage, "consumerGroup topic"},
		{"least", code.PeekMessage, "consumerGroup topic"},
		{"least", code.Notification, "consumerGroup topic"},
		{"least", code.PollingInfo, "consumerGroup topic"},
		{"least", code.UnregisterClient, "consumerGroup"},
		{"Java 4.9", code.GetAllTopicConfig, ""},
		{"Java 4.9", code.GetAllSubscriptionGroupConfig, ""},
	} {
		if key := missingKey(tt.code, strings.Fields(tt.keys)); key != "" {
			t.Errorf("%v of the %s client is refused for %s", tt.code, tt.client, key)
		}
	}
}

func TestMissingNamesEachField(t *testing.T) {
	keys := []string{"topic", "queueId", "timestamp"}
	for i, want := range keys {
		if got := missingKey(code.SearchOffsetByTimestamp, slices.Delete(slices.Clone(keys), i, i+1)); got != want {
			t.Errorf("without %s: got %q", want, got)
		}
	}
}

func TestMalformedNumberCountsAsAbsentUnlessItIsNeeded(t *testing.T) {
	for _, val := range []string{"", "16.0", "undefined", "2147483648"} {
		h := SendMessageRequest{DefaultTopicQueueNums: 4, MaxReconsumeTimes: Some[int32](16)}
		for _, key := range []string{"d", "maxReconsumeTimes"} {
			if err := setField(&h, []byte(key), []byte(val)); err != nil {
				t.Errorf("%s=%q: %v", key, val, err)
			}
		}
		if h != (SendMessageRequest{}) {
			t.Errorf("%q leaves %+v", val, h)
		}
		if setField(&h, []byte("queueId"), []byte(val)) == nil {
			t.Errorf("a send takes the queue %q", val)
		}
	}
}
