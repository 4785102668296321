package mqadmin

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"os"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/message"
)

func compactionCommands() []command {
	return []command{{
		name: "dumpCompactionLog", brief: "Prints a file of a Java store's compaction log, without the bodies.",
		example: "-f compaction/compactionLog/Prices/0/00000000000000000000",
		run:     dumpCompactionLog, anyOf: []string{"f"},
		options: []option{opt("f", "file", kindText, "a file in compaction/compactionLog/TOPIC/QUEUE")},
	}}
}

func dumpCompactionLog(t *tool) error {
	f, err := os.Open(t.opts.text("f"))
	if err != nil {
		return err
	}
	defer f.Close()
	r := bufio.NewReader(f)
	var record bytes.Buffer
	for at := 0; ; at += record.Len() {
		record.Reset()
		head, err := r.Peek(message.BlankSize)
		switch {
		case len(head) == 0 && err == io.EOF, message.IsBlank(head), err == nil && binary.BigEndian.Uint64(head) == 0:
			return nil
		case err == nil:
			_, err = io.CopyN(&record, r, int64(binary.BigEndian.Uint32(head)))
		}
		var m adminclient.Message
		if err == nil || err == io.EOF {
			err = m.Record.Parse(record.Bytes())
		}
		if err != nil {
			return fmt.Errorf("%s has no message at byte %d: %w", f.Name(), at, err)
		}
		m.Properties = m.Record.Properties().Map()
		t.printf("%s\n", messageText(&m, nil))
		t.printJSON(messageObject(&m, nil, nil))
	}
}
