package cli

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestTheLocalNameServerIsUsedOnlyIfNoneIsGivenAndItListens(t *testing.T) {
	listener := check.Must(net.Listen("tcp", "127.0.0.1:0"))
	local := listener.Addr().String()
	connect := func(given string) (string, error) {
		var notes strings.Builder
		env := Env{Getenv: func(string) string { return "" }, Stderr: &notes, LocalNameServer: local}
		client, closeAll, err := env.Connect(given)
		if err != nil {
			return notes.String(), err
		}
		defer closeAll()
		return fmt.Sprint(notes.String(), client.NameServers), nil
	}
	check.Equal(t, "a given one", check.Must(connect("127.0.0.1:1")), "[127.0.0.1:1]")
	check.Equal(t, "none", check.Must(connect("")),
		fmt.Sprintf("no name server is given, so this command uses %s\n[%[1]s]", local))
	check.NoError(t, listener.Close())
	notes, err := connect("")
	check.Equal(t, "nothing listens: "+notes, errors.Is(err, cluster.ErrNoNameServer) && notes == "", true)
}
