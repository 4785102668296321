package body

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/fastjson"
)

func TestHeartbeatWithTheMostGroupsIsDecoded(t *testing.T) {
	var sent, got HeartbeatData
	for i := range 10_000 {
		name := fmt.Sprintf("a-consumer-group-with-a-long-name-%d", i)
		tagged := SubscriptionData{
			Topic: name, SubString: "new || paid", TagsSet: []string{"new", "paid"}, CodeSet: []int32{1, 2},
		}
		sent.ConsumerDataSet = append(sent.ConsumerDataSet,
			ConsumerData{GroupName: name, SubscriptionDataSet: []SubscriptionData{tagged, tagged, tagged}})
	}
	if err := fastjson.Unmarshal(fastjson.Marshal(&sent), &got); err != nil || len(got.ConsumerDataSet) != 10_000 {
		t.Errorf("got %d groups, %v", len(got.ConsumerDataSet), err)
	}
}

// compressedRegistration returns a registration of so many topics.
func compressedRegistration(topics int, line func(i int) string) []byte {
	text := binary.BigEndian.AppendUint32(appendBlock(nil, []byte("{}")), uint32(topics))
	for i := range topics {
		text = appendBlock(text, []byte(line(i)))
	}
	var out bytes.Buffer
	z, _ := zlib.NewWriterLevel(&out, zlib.BestSpeed)
	_, _ = z.Write(appendBlock(text, []byte("[]")))
	_ = z.Close()
	return out.Bytes()
}

func TestRegistrationIsBoundedByWhatItDecodesTo(t *testing.T) {
	const leastBudget = 96 << 20
	large := compressedRegistration(100_000, func(i int) string {
		return fmt.Sprintf(`a-topic-with-a-rather-long-name-%d 8 8 6 SINGLE_TAG {"message.type":"NORMAL"}`, i)
	})
	if err := new(RegisterBrokerBody).inflate(large, fastjson.NewBudget(leastBudget)); err != nil {
		t.Errorf("100,000 topics: %v", err)
	}
	dense := compressedRegistration(1_000_000, func(int) string { return "t 1 1 1 x" })
	err := new(RegisterBrokerBody).inflate(dense, fastjson.NewBudget(leastBudget))
	if err == nil || !strings.Contains(err.Error(), "expands too much") {
		t.Errorf("a million topics in %d bytes: %v", len(dense), err)
	}
}
