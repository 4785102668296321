package main

import (
	"go/ast"
	"go/token"
	"slices"
)

const (
	adviceMixed    = "this condition mixes && and ||; give a part of it a name"
	adviceHeader   = "this header hides an effect; give the statement its own line"
	adviceParallel = "these assignments are independent; give each its own line"
	adviceLine     = "this statement shares a line with the one before it"
)

// finding is a place that breaks a rule.
type finding struct {
	node   ast.Node
	advice string
}

// inspect applies all rules to a file.
func inspect(positions *token.FileSet, file *ast.File) []finding {
	var findings []finding
	reported := token.NoPos // The end of the last mixed condition, whose parts need no finding of their own.
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BinaryExpr:
			if n.Pos() >= reported && isMixed(n) {
				findings = append(findings, finding{n, adviceMixed})
				reported = n.End()
			}
		case *ast.IfStmt:
			findings = append(findings, inspectHeader(n.Init)...)
		case *ast.SwitchStmt:
			findings = append(findings, inspectHeader(n.Init)...)
		case *ast.ForStmt:
			findings = append(findings, inspectHeader(n.Init)...)
		case *ast.BlockStmt:
			findings = append(findings, inspectList(positions, n.List)...)
		case *ast.CaseClause:
			findings = append(findings, inspectList(positions, n.Body)...)
		case *ast.CommClause:
			findings = append(findings, inspectList(positions, n.Body)...)
		}
		return true
	})
	return findings
}

// isMixed reports whether a condition has both && and ||, with or without parentheses.
func isMixed(condition ast.Expr) bool {
	return hasOperator(condition, token.LAND) && hasOperator(condition, token.LOR)
}

// hasOperator looks at the condition itself, and not at the arguments of the calls in it.
func hasOperator(condition ast.Expr, operator token.Token) bool {
	switch e := ast.Unparen(condition).(type) {
	case *ast.UnaryExpr:
		return hasOperator(e.X, operator)
	case *ast.BinaryExpr:
		return e.Op == operator || hasOperator(e.X, operator) || hasOperator(e.Y, operator)
	}
	return false
}

// inspectHeader allows the first statement of an if, switch or for to set plain variables only.
func inspectHeader(first ast.Stmt) []finding {
	if first == nil {
		return nil
	}
	assignment, ok := first.(*ast.AssignStmt)
	if !ok {
		return []finding{{first, adviceHeader}}
	}
	setsValue := assignment.Tok == token.DEFINE || assignment.Tok == token.ASSIGN
	if !setsValue || slices.ContainsFunc(assignment.Lhs, isIndirect) {
		return []finding{{first, adviceHeader}}
	}
	return nil
}

// isIndirect reports whether a target is a field, an element or the value behind a pointer.
func isIndirect(target ast.Expr) bool {
	_, isVariable := target.(*ast.Ident)
	return !isVariable
}

// inspectList requires a line for each statement of a block.
func inspectList(positions *token.FileSet, list []ast.Stmt) []finding {
	var findings []finding
	for i, statement := range list {
		if i > 0 && positions.Position(list[i-1].End()).Line == positions.Position(statement.Pos()).Line {
			findings = append(findings, finding{statement, adviceLine})
		}
		if assignment, ok := statement.(*ast.AssignStmt); ok && isNeedlesslyParallel(assignment) {
			findings = append(findings, finding{statement, adviceParallel})
		}
	}
	return findings
}

// isNeedlesslyParallel reports whether a statement assigns several values, of which none names an
// earlier target. A swap does name one, and could not be written as two statements.
func isNeedlesslyParallel(assignment *ast.AssignStmt) bool {
	if len(assignment.Rhs) < 2 {
		return false
	}
	for i, target := range assignment.Lhs {
		name := changedName(target)
		later := slices.Concat(assignment.Lhs[i+1:], assignment.Rhs[i+1:])
		if slices.ContainsFunc(later, func(e ast.Expr) bool { return mentions(e, name) }) {
			return false
		}
	}
	return true
}

// changedName returns the name of the variable or field that an assignment to target changes.
func changedName(target ast.Expr) string {
	switch e := ast.Unparen(target).(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	case *ast.IndexExpr:
		return changedName(e.X)
	case *ast.StarExpr:
		return changedName(e.X)
	}
	return ""
}

func mentions(e ast.Expr, name string) bool {
	for n := range ast.Preorder(e) {
		if identifier, ok := n.(*ast.Ident); ok && identifier.Name == name {
			return true
		}
	}
	return false
}
