package settings

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func of(text string) values { return parse([]byte(strings.ReplaceAll(text, " ", "\n"))) }

func text(v values) string { return strings.Join(strings.Fields(string(v.properties())), " ") }

func TestLacks(t *testing.T) {
	const checks = "authenticationEnabled=true authorizationEnabled=true "
	for _, tt := range []struct{ own, group, want string }{
		{"", "", ""},
		{checks, "", ""},
		{checks, checks, ""},
		{"", checks + "authLogOnly=true", ""},
		{"", "aclEnable=true", "aclEnable"},
		{"authenticationEnabled=true", checks, "authorizationEnabled"},
		{checks + "authLogOnly=true", checks, "authLogOnly"},
		{checks + "authorizationWhitelist=10,11", checks + "authorizationWhitelist=11", "authorizationWhitelist"},
		{checks + "authenticationWhitelist=11", checks + "authenticationWhitelist=10,11", ""},
	} {
		check.Equal(t, tt.own+" in "+tt.group, strings.Join(of(tt.own).weakerThan(of(tt.group)), ","), tt.want)
	}
}

func TestOverlayLeavesOutWhatTheProcessCannotTake(t *testing.T) {
	file := conf.Default[conf.Broker]()
	file.BrokerIP1 = "127.0.0.1"
	c, accepted := overlay(file, of("fileReservedTime=720 minInSyncZones=2 keyOfALaterRelease=1 traceOn=maybe"))
	check.Equal(t, "accepted", text(accepted), "fileReservedTime=720")
	check.Equal(t, "hours", [2]int32{file.FileReservedTime, c.FileReservedTime}, [2]int32{72, 720})
}

func FuzzMemory(f *testing.F) {
	f.Add(localState{File: of("a=1"), Rows: of("a=2"), Offset: 7}.encode(), 12)
	f.Fuzz(func(t *testing.T, text []byte, at int) {
		m, ok := decodeLocalState(text)
		if !ok {
			return
		}
		if _, ok := decodeLocalState(m.encode()); !ok {
			t.Fatalf("%q cannot be read back", m.encode())
		}
		text[uint(at)%uint(len(text))] ^= 1
		if _, ok := decodeLocalState(text); ok {
			t.Fatalf("the damage of %q is not noticed", text)
		}
	})
}
