package main

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"os"
)

func main() {
	addr := flag.String("b", "", "`address` of the broker")
	seed := flag.Uint64("seed", 1, "seed of the workload")
	flag.Parse()
	if err := run(context.Background(), *addr, *seed); err != nil {
		fmt.Fprintln(os.Stderr, "load:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, addr string, seed uint64) error {
	l := newLoad(ctx, addr, seed)
	if err := l.Create(addr); err != nil {
		return err
	}
	l.Start()
	commands := map[string]func(context.Context) error{"send": l.send, "verify": l.verify, "finish": l.finish}
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		command := commands[lines.Text()]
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
