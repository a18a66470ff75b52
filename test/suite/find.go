package main

import (
	"context"
	"go/ast"
	"go/parser"
	"go/token"
	"os/exec"
	"slices"
	"strings"
)

// test is a top-level test.
type test struct{ pkg, name string }

// find returns the tests that exist only with the tag, package by package. It compiles nothing.
func find(ctx context.Context, module, tag string, patterns []string) ([]test, error) {
	without, err := testFiles(ctx, module, "", patterns)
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
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, d := range file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil && strings.HasPrefix(f.Name.Name, "Test") && f.Name.Name != "TestMain" {
				tests = append(tests, test{pkg, f.Name.Name})
			}
		}
	}
	return tests, nil
}

// testFiles returns a line "PACKAGE PATH" for each file with tests.
func testFiles(ctx context.Context, module, tag string, patterns []string) ([]string, error) {
	const line = `{{$.ImportPath}} {{$.Dir}}/{{.}}{{"\n"}}{{end}}`
	cmd := exec.CommandContext(ctx, "go", append([]string{"list", "-e", "-find", "-tags", tag, "-f", "{{range .TestGoFiles}}" + line + "{{range .XTestGoFiles}}" + line}, patterns...)...)
	cmd.Dir = module
	out, err := output(cmd)
	return strings.FieldsFunc(out, func(r rune) bool { return r == '\n' }), err
}
