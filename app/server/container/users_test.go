package container

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
)

const aclFile = `accounts:
- {accessKey: application, secretKey: "12345678", defaultTopicPerm: PUB|SUB}
- {accessKey: operator, secretKey: "12345678", admin: true}
`

// The files name neither an inner user nor a secret.
func TestACLFilesCloseADLedgerGroupAndItsContainers(t *testing.T) {
	f := newFixture(t)
	check.NoError(f, os.WriteFile(filepath.Join(f.dir, "acl.yml"), []byte(aclFile), 0o600))
	files, voters := f.dledgerFiles("aclEnable=true aclFilePath=acl.yml rocketmqHome=" + f.dir)
	var members [3]*Container
	var kill [3]func()
	for i, file := range files {
		members[i], kill[i] = f.container(file)
	}
	stranger := testcluster.NewClient(t, nil)
	operator := stranger.As("operator", "12345678")
	awaitCopies := func(running []*Container) {
		f.await(fmt.Sprint(len(running), " replicas in sync"), func() any {
			var all []string
			for _, c := range running {
				all = append(all, operator.Status(f.queue(c, "r").Addr)["acknowledged"])
			}
			return all
		})
	}
	awaitCopies(members[:])
	kill[0]()
	awaitCopies(members[1:])
	check.NoError(f, os.RemoveAll(strings.TrimSuffix(files[0], ".conf")))
	members[0], _ = f.container(files[0])
	awaitCopies(members[:])

	for addr, rc := range map[string]code.Request{
		f.names: code.GetNamesrvConfig, voters[0]: code.GetControllerConfig, voters[1]: code.GetControllerConfig,
		members[1].Addr().String(): code.GetBrokerConfig,
	} {
		for _, client := range []testcluster.Client{stranger, stranger.As("application", "12345678")} {
			f.await("only members of the cluster", func() any { return client.Reply(addr, rc, nil, nil).Err() })
		}
		f.await("<nil>", func() any { return operator.Reply(addr, rc, nil, nil).Err() })
	}
}
