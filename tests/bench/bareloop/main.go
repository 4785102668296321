//go:build linux

// Command bareloop does the least that a broker must do for a send: it reads the requests, computes
// their checksum, writes them to a file and syncs it, has its followers do the same, and replies. It
// has no queues, no index and no recovery, so its rate shows what a machine allows. A broker can
// exceed it by overlapping these steps, or by cheaper syncs.
//
// Its client is `castor bench send --bare`.
package main

import (
	"flag"
	"log"
	"net"
	"strings"
)

func main() {
	listen := flag.String("listen", "", "`address` to listen on")
	path := flag.String("file", "", "`path` of a new log")
	followers := flag.String("followers", "", "`addresses` of running followers, with commas")
	follow := flag.Bool("follow", false, "be a follower")
	flag.Parse()
	if *listen == "" || *path == "" || flag.NArg() > 0 {
		log.Fatal("usage: bareloop -listen ADDRESS -file PATH [-follow | -followers ADDRESS,...]")
	}
	file, err := createLog(*path)
	exitOn(err)
	n := &node{log: file}
	for address := range strings.FieldsFuncSeq(*followers, func(r rune) bool { return r == ',' }) {
		conn, err := net.Dial("tcp", address)
		exitOn(err)
		n.followers = append(n.followers, conn)
	}
	serve := n.lead
	if *follow {
		serve = n.follow
	}
	listener, err := net.Listen("tcp", *listen)
	exitOn(err)
	for {
		conn, err := listener.Accept()
		exitOn(err)
		go func() { exitOn(serve(conn)) }()
	}
}

// exitOn ends the process at any error, because a rate that was measured past one would be wrong.
func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
