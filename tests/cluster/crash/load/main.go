package main

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"os"
	"strings"
)

func main() {
	addrs := flag.String("b", "", "`addresses` of the replicas, with commas between them and the master first")
	name := flag.String("name", "", "`name` of the broker group")
	seed := flag.Uint64("seed", 1, "seed of the workload")
	flag.Parse()
	if err := run(context.Background(), *name, strings.Split(*addrs, ","), *seed); err != nil {
		fmt.Fprintln(os.Stderr, "load:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, name string, replicas []string, seed uint64) error {
	l := newLoad(ctx, name, replicas, seed)
	if err := l.Create(l.master()); err != nil {
		return err
	}
	l.Start()
	commands := map[string]func(context.Context) error{
		"send": l.send, "hold": l.hold, "verify": l.verify, "finish": l.finish,
	}
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		word, master, hasMaster := strings.Cut(lines.Text(), " ")
		if hasMaster {
			l.addr.Store(&master)
		}
		command := commands[word]
		if command == nil {
			return fmt.Errorf("there is no command %q", lines.Text())
		}
		if err := command(ctx); err != nil {
			return err
		}
		fmt.Println("ok", l.totals())
	}
	return lines.Err()
}
