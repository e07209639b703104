package config

import "github.com/hashicorp/hcl/v2"

// shorter has shorter texts for the parser's most common errors.
var shorter = map[string]struct{ summary, detail string }{
	"Invalid multi-line string":             {"Missing quote", `This string has no closing ".`},
	"Unterminated template string":          {"Missing quote", `This string has no closing ".`},
	"Unclosed configuration block":          {"Missing brace", "This block, or one inside it, has no closing }."},
	"Invalid expression":                    {"Invalid value", `Strings need double quotes, as in "text".`},
	"Invalid block definition":              {"Missing = or {", "Write an argument as NAME = VALUE, and a block as NAME { ... }."},
	"Argument or block definition required": {"Unexpected text", "Write an argument as NAME = VALUE, and a block as NAME { ... }."},
}

// firstSyntaxError returns only the first syntax error of a file, because the others usually follow from it.
func firstSyntaxError(diags hcl.Diagnostics) hcl.Diagnostics {
	var first *hcl.Diagnostic
	for _, d := range diags {
		if d.Severity == hcl.DiagError && (first == nil || d.Subject.Start.Byte < first.Subject.Start.Byte) {
			first = d
		}
	}
	if s, ok := shorter[first.Summary]; ok {
		first.Summary, first.Detail = s.summary, s.detail
	}
	return hcl.Diagnostics{first}
}
