package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"strconv"
)

// abilities returns the table of the constants of the type isolator.Ability.
func abilities() parts {
	var rows [][]string
	for node := range ast.Preorder(must(parser.ParseFile(token.NewFileSet(), abilityFile, nil, parser.ParseComments|parser.SkipObjectResolution))) {
		if c, ok := node.(*ast.ValueSpec); ok && c.Type != nil && types.ExprString(c.Type) == "Ability" {
			name := c.Names[0].Name
			doc := field{name: name, comment: c.Doc.Text()}.description(nil)
			require(doc != "", "%s has no description: give it a comment that begins with its name", name)
			rows = append(rows, []string{code(must(strconv.Unquote(types.ExprString(c.Values[0])))), code(name), prose(goName.ReplaceAllString(doc, "`$1$2`"))})
		}
	}
	return parts{"abilities": table([]string{"Name", "In Go", "Meaning"}, rows)}
}

// goName matches a link in a doc comment, or a name such as Spec.Idle.
var goName = regexp.MustCompile(`\[(\w+)\]|\b([A-Z]\w+\.[A-Z]\w+|Can[A-Z]\w+)`)
