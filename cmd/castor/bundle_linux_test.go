package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestBundleHasTheLogBeforeARestartButNotThatOfAContainer(t *testing.T) {
	c := install(t)
	c.run("mkdir logs && echo 'the previous start' >logs/namesrv.log", 0, "")
	c.boot("names", "env CASTOR_LOG_DIR=logs ./castor namesrv", "")
	keys := smallBroker + " listenPort=10911 storePathRootDir=store bindAddress=HOST"
	keys = strings.NewReplacer(" ", "\n", "HOST", c.host).Replace(keys)
	check.NoError(t, os.WriteFile(filepath.Join(c.dir, "a.conf"), []byte(keys), 0o600))
	c.boot("container", "./castor container -n HOST:9876 -b a.conf", "")
	c.awaitBroker()
	c.run("./castor bundle -n HOST:9876 -cpu 0 -o b.tgz", 0, "log.txt: CODE: 16 DESC: the log of a container")
	c.run("tar xzf b.tgz && head -n 2 castor-bundle-*/namesrv*/log.txt", 0, "the previous start\n20")
	c.run("./mqadmin electMaster -n HOST:9876 -bn a -b 1", 1, "no running broker names its controllers; give -a")
}

func TestBundleHasNoSecretOfAFailedStart(t *testing.T) {
	c := install(t)
	c.boot("names", "./castor namesrv", "")
	const broker = "./mqbroker -n HOST:9876"
	for _, keys := range []string{
		"clusterSecretFile=PLANTED", "initAuthenticationUser=file:PLANTED",
		"tls.server.certPath=bad.conf tls.server.keyPath=PLANTED",
	} {
		c.run("printf '%s\\n' bindAddress=HOST "+smallBroker+" "+keys+" >bad.conf; "+broker+" -c bad.conf", 1,
			"PLANTED")
	}
	c.run("printf '%s\\n' bindAddress=HOST "+smallBroker+" authKeyPath=bad.conf/PLANTED >bad.conf; "+
		broker+" -c bad.conf", 1, "not a directory")
	const environment = "env TZ=PLANTED JAVA_OPT='-Dpwd=PLANTED -Dsecret:PLANTED' ROCKETMQ_TRACE_ON=PLANTED "
	c.boot("broker", environment+broker+" PLANTED== -c PLANTED", smallBroker+" PLANTED:1 objectStoreSecrtKey=PLANTED")
	c.awaitBroker()
	c.run("./castor bundle -n HOST:9876 -cpu 0 -o - | tar xz && ! grep -r PLANTED castor-bundle-*", 0, "")
	for _, cause := range []string{
		"authKeyPath: not a directory", "******: no such file", "did you mean objectStoreSecretKey?",
	} {
		c.run("cat castor-bundle-*/broker*/log.txt", 0, cause)
	}
}

// awaitBroker waits until the name server lists the broker.
func (c *cluster) awaitBroker() {
	c.t.Helper()
	check.Until(c.t, "the cluster has the broker", func() (any, bool) {
		out, _ := c.shell("./mqadmin clusterList -n HOST:9876").CombinedOutput() // It fails while a server starts.
		return string(out), strings.Contains(string(out), "10911")
	})
}
