// Package routewalk checks that a server reserves its routes for members of the cluster.
package routewalk

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// SecretFile is the path of the cluster secret in Files.
const SecretFile = "/secret"

// Files returns a file system with a cluster secret.
func Files(t *testing.T) *vfs.Mem {
	files := vfs.NewMem(clock.Real{})
	if err := files.WriteFileAtomic(SecretFile, []byte(strings.Repeat("s", 32))); err != nil {
		t.Fatal(err)
	}
	return files
}

// Check sends every route's code in both encodings. A member must never be refused, and an
// anonymous client always, except for the public codes.
func Check(t *testing.T, addr string, server *remoting.TLS, routes []remoting.Route, public ...code.Request) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, encoding := range []header.Encoding{header.JSON, header.Binary} {
		clients := map[bool]*remoting.Client{true: server.NewClient(nil), false: remoting.NewClient(nil, nil)}
		for member, client := range clients {
			t.Cleanup(client.Close)
			client.UseEncoding(encoding)
			for _, route := range routes {
				r, err := client.Call(ctx, addr, route.Code, nil, nil)
				if err != nil {
					t.Fatalf("%v: %v", route.Code, err)
				}
				refused := code.Response(r.Code) == code.NoPermission && strings.Contains(string(r.Remark), "members")
				if refused == (member || slices.Contains(public, route.Code)) {
					t.Errorf("%v, member %v: %v", route.Code, member, r.Err())
				}
			}
		}
	}
}
