package conf

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/textfile"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

var encodings = map[string]func(string) string{
	"UTF-16":            check.UTF16,
	"UTF-8 with a mark": func(text string) string { return "\uFEFF" + text },
}

func TestFilesOfAnyEditorLoad(t *testing.T) {
	for name, encode := range encodings {
		broker, _ := load[Broker](t, encode("brokerName=b\r\nstorePathRootDir=/数据\r\n"))
		check.Equal(t, "a broker's file in "+name, broker.BrokerName+broker.StorePathRootDir, "b/数据")
		proxy, _ := load[Proxy](t, encode(`{"namesrvAddr": "a:1"}`+"\r\n"))
		check.Equal(t, "a proxy's file in "+name, proxy.NamesrvAddr, "a:1")
	}
}

func TestALargeFileInUTF16IsNotCutShort(t *testing.T) {
	path := writeFile(t, check.UTF16(strings.Repeat("\n", maxText/2)+"brokerName=b"))
	_, _, err := Load[Broker](path, nil, nil)
	check.Equal(t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), "larger than"), true)
}

// readOnlyFolder lets a file be overwritten, but not replaced.
type readOnlyFolder struct{ vfs.OS }

func (readOnlyFolder) WriteFileAtomic(string, []byte) error { return os.ErrPermission }

func TestAnEditSavesAFileAsUTF8(t *testing.T) {
	for name, encode := range encodings {
		for _, files := range []Files{vfs.OS{}, readOnlyFolder{}} {
			path := writeFile(t, encode("a=1\r\n# 数据\r\nb=2\r\n"))
			check.NoError(t, EditFile(files, path, map[string]string{"a": "3", "c": "4"}))
			check.Equal(t, name, string(check.Must(os.ReadFile(path))), "a=3\r\n# 数据\r\nb=2\r\nc=4\n")
		}
	}
}

func TestAnEditLeavesAFileThatIsNoText(t *testing.T) {
	const unmarked = "a\x00=\x001\x00"
	path := writeFile(t, unmarked)
	err := EditFile(vfs.OS{}, path, map[string]string{"a": "3"})
	check.Equal(t, fmt.Sprint(err), errors.Is(err, textfile.ErrNotText), true)
	check.Equal(t, "the file", string(check.Must(os.ReadFile(path))), unmarked)
}
