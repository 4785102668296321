package namesrv

import (
	"errors"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func (f *fixture) wantPerm(want int32) {
	f.t.Helper()
	f.register(f.newClient(), "a", 0, "127.0.0.1:1")
	if got := f.lookup("T1").QueueDatas[0].Perm; got != want {
		f.t.Errorf("permission %d, want %d", got, want)
	}
}

func (f *fixture) drain(name string) (remark string) {
	return string(f.ok(code.WipeWritePermOfBroker, &header.WipeWritePermOfBrokerRequest{BrokerName: name}, nil).Remark)
}

func TestDrainSurvivesRestart(t *testing.T) {
	files := vfs.NewMem(clock.Real{})
	restart := func(name string, step func(*fixture)) {
		t.Run(name, func(t *testing.T) { step(startOn(t, Options{FS: files}, nil)) })
	}
	restart("drain an unknown name", func(f *fixture) { f.drain("a") })
	restart("drain", func(f *fixture) {
		f.wantPerm(6)
		f.drain("a")
		r := f.call(code.DeleteKVConfig, &header.DeleteKVConfigRequest{Namespace: drainNamespace, Key: "a"}, nil)
		if code.Response(r.Code) != code.NoPermission {
			f.t.Errorf("deleting the key directly: code %d", r.Code)
		}
	})
	restart("still drained", func(f *fixture) { f.wantPerm(4) })
	restart("end the drain while the broker is down", func(f *fixture) {
		r := f.ok(code.AddWritePermOfBroker, &header.AddWritePermOfBrokerRequest{BrokerName: "a"}, nil)
		if !strings.Contains(string(r.Remark), "is restored") {
			f.t.Errorf("remark %q", r.Remark)
		}
	})
	restart("writable", func(f *fixture) { f.wantPerm(6) })
}

func TestDrainOnReadOnlyDiskWarns(t *testing.T) {
	f := start(t, nil)
	f.wantPerm(6)
	f.files.Inject(func(vfs.Op, string, int64, int64) error { return errors.New("read-only") })
	if remark := f.drain("a"); !strings.Contains(remark, "will not survive") {
		t.Errorf("remark %q", remark)
	}
	f.wantPerm(4)
}
