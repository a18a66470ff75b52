package main

import (
	"context"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// test is a top-level test.
type test struct{ pkg, name string }

func (t test) dir() string { return strings.TrimPrefix(t.pkg, "github.com/hactl/hactl/") }

// find returns the tests that exist with tag, but not with base alone, package by package. It compiles nothing.
func find(ctx context.Context, module, tag, base string, patterns []string) ([]test, error) {
	without, err := testFiles(ctx, module, base, patterns)
	if err != nil {
		return nil, err
	}
	with, err := testFiles(ctx, module, tag, patterns)
	if err != nil {
		return nil, err
	}
	var tests []test
	for _, line := range with {
		if slices.Contains(without, line) {
			continue
		}
		pkg, path, _ := strings.Cut(line, " ")
		functions, _, err := split(path)
		if err != nil {
			return nil, err
		}
		for _, f := range functions {
			tests = append(tests, test{pkg, f.name})
		}
	}
	return tests, nil
}

type function struct{ name, text string }

// split returns the test functions of a file, and its text without them and their comments.
func split(path string) (tests []function, rest string, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, "", err
	}
	file, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution|parser.ParseComments)
	if err != nil {
		return nil, "", err
	}
	between := func(from, to token.Pos) string {
		return strings.TrimSpace(string(text[from-file.FileStart : to-file.FileStart]))
	}
	from := file.FileStart
	for _, d := range file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil && strings.HasPrefix(f.Name.Name, "Test") && f.Name.Name != "TestMain" {
			tests = append(tests, function{f.Name.Name, between(f.Pos(), f.End())})
			to := f.Pos()
			if f.Doc != nil {
				to = f.Doc.Pos()
			}
			rest, from = rest+between(from, to), f.End()
		}
	}
	return tests, rest + between(from, file.FileEnd), nil
}

// testFiles returns a line "PACKAGE PATH" for each file with tests.
func testFiles(ctx context.Context, module, tag string, patterns []string) ([]string, error) {
	const line = `{{$.ImportPath}} {{$.Dir}}/{{.}}{{"\n"}}{{end}}`
	cmd := exec.CommandContext(ctx, "go", append([]string{"list", "-e", "-find", "-tags", tag, "-f", "{{range .TestGoFiles}}" + line + "{{range .XTestGoFiles}}" + line}, patterns...)...)
	cmd.Dir = module
	out, err := output(cmd)
	return strings.FieldsFunc(out, func(r rune) bool { return r == '\n' }), err
}
