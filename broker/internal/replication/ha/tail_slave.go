package ha

import (
	"hash/crc32"

	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/commitlog"
)

const (
	// tailSumBytes is the length of the range in which the master and a slave compare their logs.
	tailSumBytes = 4 << 10
	// tailBatchBytes is the approximate size of one answer.
	tailBatchBytes = 1 << 20
)

// TailRequest is the body of FETCH_LOG_TAIL. The answer holds the records from Offset on, and is
// empty if there are none.
type TailRequest struct {
	BrokerName  string `json:"brokerName"`
	SegmentSize int64  `json:"segmentSize"`
	Offset      int64  `json:"offset"` // The end of the master's log.
	// Sum is the CRC-32 of the master's log from SumFrom to Offset, which lie in one segment.
	SumFrom int64 `json:"sumFrom"`
	Sum     int64 `json:"sum"`
}

// ReadTail returns records that continue the log of a master. It blocks.
func (s *Slave) ReadTail(q TailRequest) ([]byte, error) {
	log := s.cfg.Store.Log
	switch name := s.cfg.Conf().BrokerName; {
	case q.BrokerName != name || q.SegmentSize != log.SegmentSize():
		return nil, code.New(code.InvalidParameter,
			"this is a slave of %s with mappedFileSizeCommitLog=%d", name, log.SegmentSize())
	case q.SumFrom < 0 || q.SumFrom > q.Offset || q.Offset-q.SumFrom > tailSumBytes:
		return nil, code.New(code.InvalidParameter, "cannot compare the CommitLog from offset %d to %d",
			q.SumFrom, q.Offset)
	case q.Offset >= log.End():
		return nil, nil
	}
	sum, err := sumOf(log, q.SumFrom, q.Offset)
	if err != nil {
		return nil, err
	}
	if sum != q.Sum {
		return nil, code.New(code.InvalidParameter, "this slave's log differs from the master's before %d", q.Offset)
	}
	records, _, err := log.AppendRecords(nil, q.Offset, tailBatchBytes)
	return records, err
}

func sumOf(log *commitlog.Log, from, to int64) (int64, error) {
	if from == to {
		return 0, nil
	}
	b, err := log.AppendRange(nil, from, int(to-from))
	return int64(crc32.ChecksumIEEE(b)), err
}
