// Command statements reports Go code that packs several steps into one. No usual linter has its rules.
//
// Its arguments are source files. It prints one line for each finding, and exits with 1 if there is any.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
)

func main() {
	exitCode := 0
	for _, path := range os.Args[1:] {
		positions := token.NewFileSet()
		file, err := parser.ParseFile(positions, path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(2)
		}
		if ast.IsGenerated(file) {
			continue
		}
		for _, f := range inspect(positions, file) {
			fmt.Printf("%s: %s\n", positions.Position(f.node.Pos()), f.advice)
			exitCode = 1
		}
	}
	os.Exit(exitCode)
}
