package layers

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

// An if may begin with a declaration, or with an assignment that ends in an error or in ok.
func TestNoSideEffectHidesInAnIf(t *testing.T) {
	eachFile(t, func(path string, text []byte) {
		positions := token.NewFileSet()
		file, err := parser.ParseFile(positions, path, text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			if s, ok := node.(*ast.IfStmt); ok && s.Init != nil && !isUsual(s.Init) {
				t.Errorf("%s: move this statement before the if", positions.Position(s.Init.Pos()))
			}
		}
	})
}

func isUsual(s ast.Stmt) bool {
	a, ok := s.(*ast.AssignStmt)
	if !ok {
		return false
	}
	last := strings.ToLower(types.ExprString(a.Lhs[len(a.Lhs)-1]))
	return a.Tok == token.DEFINE || last == "ok" || strings.HasSuffix(last, "err")
}
