package main

import (
	"go/parser"
	"go/token"
	"slices"
	"testing"
)

func TestRules(t *testing.T) {
	for code, want := range map[string][]string{
		"_ = a && b && !c":                    nil,
		"_ = a || b && c":                     {adviceMixed},
		"_ = a && !(b || c) && (d || e && f)": {adviceMixed},
		"_ = a && f(b || c)":                  nil,
		"_ = a && f(b || c && d)":             {adviceMixed},
		"if err := f(); err != nil {}":        nil,
		"if n, err = f(); err != nil {}":      nil,
		"if f(); a {}":                        {adviceHeader},
		"if s.n, err = f(); err != nil {}":    {adviceHeader},
		"if n++; n > 1 {}":                    {adviceHeader},
		"if n += 2; n > 1 {}":                 {adviceHeader},
		"switch m[k] = 1; {}":                 {adviceHeader},
		"for f(); a; {}":                      {adviceHeader},
		"for i, j := 0, n; i < j; i++ {}":     nil,
		"a, b := f()":                         nil,
		"a, b := 1, 2":                        {adviceParallel},
		"s.a, s.b = s.b, 0":                   {adviceParallel},
		"s.a, s.b = s.b, s.a":                 nil,
		"q[i], q[j] = q[j], q[i]":             nil,
		"switch {\ncase a:\ns.a, *p = 1, 2}":  {adviceParallel},
		"select {\ndefault:\nf(); g()}":       {adviceLine},
		"go func() { f(); g() }()":            {adviceLine},
	} {
		positions := token.NewFileSet()
		file, err := parser.ParseFile(positions, "", "package p\nfunc _() {\n"+code+"\n}", 0)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, f := range inspect(positions, file) {
			got = append(got, f.advice)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", code, got, want)
		}
	}
}
