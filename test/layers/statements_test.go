package layers

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// An if or a switch may begin with a declaration, or with an assignment that ends in an error or in ok.
func TestNoSideEffectHidesInAnIf(t *testing.T) {
	eachFile(t, func(path string, text []byte) {
		positions := token.NewFileSet()
		file := must.Get(parser.ParseFile(positions, path, text, parser.SkipObjectResolution))(t)
		for node := range ast.Preorder(file) {
			var first ast.Stmt
			switch s := node.(type) {
			case *ast.IfStmt:
				first = s.Init
			case *ast.SwitchStmt:
				first = s.Init
			}
			if first != nil && !isUsual(first) {
				t.Errorf("%s: give this statement a line of its own", positions.Position(first.Pos()))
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
