package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// standInSSH runs a host's part of a rotation on its copy of the folder. It fails for a host with a file "cut-HOST",
// unless the delivery has no contents.
const standInSSH = `#!/bin/sh
host=$1; shift 3; input=$(cat)
case $input in *'":null}'*) ;; *) [ ! -e "cut-$host" ] || { echo "no route to $host" >&2; exit 255; } ;; esac
echo "$input" | castor "$@" -c "etc/$host/castor.conf"
`

func TestEverySecretIsRotatedUnderLoad(t *testing.T) {
	if testing.Short() {
		t.Skip("it runs three hosts")
	}
	c := hostCluster{install(t)}
	h := []string{c.neighbour(0), c.neighbour(1), c.neighbour(2)}
	const env = `export CASTOR_PROFILE=cluster/profile PATH="$PWD:$PATH"; `
	run := func(line string, exitCode int, output string) {
		t.Helper()
		c.run(env+line, exitCode, output)
	}
	check.NoError(t, os.WriteFile(filepath.Join(c.dir, "ssh"), []byte(standInSSH), 0o700))
	c.run("./castor init -set dataDir=data -set mappedFileSizeCommitLog=8m -set messageIndexEnable=false "+
		"-set console.listen=off -set portKeeperMillis=0 -set watchdogTimeoutMillis=0 "+strings.Join(h, " ")+
		" && cp -r cluster etc && cp -r cluster before", 0, "")
	stops := map[string]func(){}
	for _, host := range h {
		stops[host] = c.startHostIn("etc", host)
	}
	c.await("castor status | grep 'all 3 replicas' && castor status")
	run("castor topic create Orders", 0, "")
	run("echo shop-secret | castor user create shop -password-file - -produce Orders", 0, "")

	// The application has only its password, and the authorities that it was last given.
	c.run(`grep -v -e ^clusterSecretFile -e Key= cluster/profile >app.profile && cp cluster/ca.pem . && : >sent &&
		printf 'accessKey=shop\nsecretKey=shop-secret\n' >>app.profile`, 0, "")
	load := c.shell(`i=0; while [ ! -e stop ]; do i=$((i + 1))
		echo "m$i" | CASTOR_PROFILE=app.profile ./castor produce Orders >>load.log 2>&1 || exit; echo "m$i" >>sent
		sleep 0.3; done`)
	check.NoError(t, load.Start())
	defer func() { _ = load.Process.Kill() }()

	run("castor rotate authority -finish", 1, "begin without -finish")
	run("castor rotate authority", 0, "castor rotate authority -finish")
	run(fmt.Sprintf("castor rotate authority && cmp before/%s/server.pem etc/%[1]s/server.pem", h[0]),
		0, "every client")
	run("cp cluster/ca.key kept; cp etc/"+h[0]+"/server.key cluster/ca.key; castor rotate authority -finish", 1,
		"has changed since")
	run("mv kept cluster/ca.key && cp cluster/ca.pem new.pem && mv new.pem ca.pem", 0, "")

	for _, name := range []string{"secret", "inner", "key"} {
		run("touch cut-"+h[1]+"; castor rotate "+name, 1, "no route to "+h[1])
		run("castor rotate "+map[bool]string{true: "secret", false: "key"}[name == "key"], 1, name+" is unfinished")
		run("rm cut-"+h[1]+"; castor rotate "+name, 0, "The rotation is finished")
	}
	run("castor rotate authority -finish", 0, "The rotation is finished")
	run("touch stop", 0, "")
	if err := load.Wait(); err != nil {
		t.Fatalf("a send has failed: %s", c.log("load"))
	}
	c.await("castor status | grep -x 'all is well'")
	run("castor consume Orders | sort -u >got; sort sent | cmp - got", 0, "")
	run("! grep 'exited unexpectedly' *.log", 0, "")

	for _, file := range []string{"ca.pem", "cluster.secret", "inner.json", "auth.key"} {
		run(fmt.Sprintf("! cmp -s before/%s cluster/%[1]s && cmp cluster/%[1]s etc/%s/%[1]s", file, h[2]), 0, "")
	}
	run("castor init "+strings.Join(h, " "), 0, "were up to date")
	run("CASTOR_PROFILE=before/profile castor rotate key", 1, "")
	run("cp before/ca.pem ca.pem; ! echo late | CASTOR_PROFILE=app.profile castor produce Orders", 0, "authority")
	run(`export ROCKETMQ_ACCESS_KEY=inner ROCKETMQ_SECRET_KEY=$(cut -d'"' -f8 before/inner.json)
		! castor user list`, 0, "signature")
	run("CASTOR_PROFILE=etc/"+h[0]+"/data/profile castor user list", 0, "shop")

	// A host with only the new key still knows every password.
	c.await("castor host drain " + h[2])
	stops[h[2]]()
	run("sed -i 2d etc/"+h[2]+"/auth.key", 0, "")
	c.startHostIn("etc", h[2])
	c.await("castor host resume " + h[2] + " && castor status | grep -x 'all is well'")
}
