package hclfile

import (
	"bytes"
	"fmt"
	"regexp"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

var shorter = map[string]struct{ summary, detail string }{
	"Invalid multi-line string":             {"Missing quote", `This string has no closing ".`},
	"Unterminated template string":          {"Missing quote", `This string has no closing ".`},
	"Unclosed configuration block":          {"Missing brace", "This block, or one inside it, has no closing }."},
	"Invalid expression":                    {"Invalid value", `Strings need double quotes, as in "text".`},
	"Invalid block definition":              {"Missing = or {", "Write an argument as NAME = VALUE, and a block as NAME { ... }."},
	"Argument or block definition required": {"Unexpected text", "Write an argument as NAME = VALUE, and a block as NAME { ... }."},
}

var (
	jsonStart = regexp.MustCompile(`^\s*[{\[]`)
	// amount matches a duration, size or rate at the end of a text, such as 30s, 1h30m, 1.5GiB, 64 MiB or 2/10m.
	amount = regexp.MustCompile(`(\d[\d./]*) ?((?i:[nuµm]?s|m|h|d|w|secs|mins|hrs|days|weeks|[kmgtp]i?b?|b)(?:[\d.]+[a-zµ]+)*)$`)
)

// HeredocHint explains a << that doesn't begin a heredoc.
const HeredocHint = "A heredoc begins with <<NAME, without quotes. Nothing may follow on that line, not even a space."

// Text returns a file's content as UTF-8 with Unix line ends. HCL would keep the carriage returns in a heredoc, where they break scripts.
func Text(content []byte) []byte {
	return bytes.ReplaceAll(textfile.Decode(content), []byte("\r\n"), []byte("\n"))
}

// Parse parses Text(content), to which all ranges refer. It returns only the first syntax error, because the others usually follow from it.
func Parse(name string, content []byte) (*hclsyntax.Body, hcl.Diagnostics) {
	source := Text(content)
	first := &hcl.Diagnostic{Severity: hcl.DiagError, Subject: &hcl.Range{Filename: name}}
	if jsonStart.Match(source) {
		first.Summary, first.Detail = "This is JSON, not HCL", `Write a block as NAME { ... } and a setting as NAME = VALUE, one on each line, without quotes around names.`
		return nil, hcl.Diagnostics{first}
	}
	file, diags := hclsyntax.ParseConfig(source, name, hcl.InitialPos)
	if !diags.HasErrors() {
		return file.Body.(*hclsyntax.Body), nil
	}
	if !utf8.Valid(source) {
		first.Summary, first.Detail = "Wrong encoding", "Save the file as UTF-8."
		return nil, hcl.Diagnostics{first}
	}
	first = diags[0]
	for _, d := range diags {
		if d.Subject.Start.Byte < first.Subject.Start.Byte {
			first = d
		}
	}
	if s, ok := shorter[first.Summary]; ok {
		first.Summary, first.Detail = s.summary, s.detail
	}
	if bytes.HasPrefix(source[min(first.Subject.Start.Byte, len(source)):], []byte("<<")) {
		first.Summary, first.Detail = "Invalid heredoc", HeredocHint
	}
	hintAtQuotes(first, source)
	return nil, hcl.Diagnostics{first}
}

// hintAtQuotes rewrites the syntax error for an unquoted duration or size, so that it suggests quotes.
func hintAtQuotes(d *hcl.Diagnostic, source []byte) {
	at := *d.Subject
	if at.End.Byte > len(source) {
		return
	}
	line := source[bytes.LastIndexByte(source[:at.End.Byte], '\n')+1 : at.End.Byte]
	if m := amount.FindSubmatch(line); m != nil {
		at.Start = hcl.Pos{Line: at.End.Line, Column: at.End.Column - utf8.RuneCount(m[0]), Byte: at.End.Byte - len(m[0])}
		d.Summary, d.Detail, d.Subject = "Missing quotes", fmt.Sprintf(`Durations and sizes are strings: write "%s%s".`, m[1], m[2]), &at
	}
}

// Explain returns an error's summary and detail. If the error is about an unknown name, the detail suggests what to write instead.
func Explain(d *hcl.Diagnostic) (summary, detail string) {
	expr, ok := d.Expression.(*hclsyntax.ScopeTraversalExpr)
	if !ok || d.EvalContext == nil {
		return d.Summary, d.Detail
	}
	names, hasEnv := map[string]map[string]cty.Type{}, false
	for c := d.EvalContext; c != nil; c = c.Parent() {
		for root, v := range c.Variables {
			if v.Type().IsObjectType() {
				names[root] = v.Type().AttributeTypes()
			}
		}
		if _, ok := c.Functions["env"]; ok {
			hasEnv = true
		}
	}
	root, name := expr.Traversal.RootName(), member(expr.Traversal)
	if what := map[string]string{"var": "variable", "local": "local"}[root]; what != "" {
		if _, exists := names[root][name]; !exists && d.Summary == "Unsupported attribute" {
			return "Unknown " + what, unknown(what, name, names[root])
		}
		return d.Summary, d.Detail
	}
	_, isVariable := names["var"][root]
	_, isLocal := names["local"][root]
	switch {
	case d.Summary != "Unknown variable" && d.Summary != "Variables not allowed":
		return d.Summary, d.Detail
	case isVariable:
		detail = "Write var." + root + "."
	case isLocal:
		detail = "Write local." + root + "."
	case name != "":
		detail = "References begin with var. or local., and strings need double quotes."
	case hasEnv:
		detail = fmt.Sprintf(`For an environment variable, write env(%q), or "${env(%[1]q)}" inside a string. Plain text needs double quotes.`, root)
	default:
		detail = fmt.Sprintf("There is no variable named %q. For a variable of the shell, write $NAME or $${NAME}.", root)
	}
	return "Unknown variable", detail
}
