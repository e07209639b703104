package hclfile

import (
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

func TestQuotedTextReadsBack(t *testing.T) {
	t.Parallel()
	texts := []string{"", "plain", `"a" \ b`, "two\nlines", "${x} %{if}", "$${x}", "$$${x} %%{y}", "5$ 5%", "bell\a, escape\x1b", "größe"}
	for _, text := range texts {
		literal := Quote(text)
		expression, problems := hclsyntax.ParseExpression([]byte(literal), "", hcl.InitialPos)
		if problems.HasErrors() {
			t.Errorf("%q is quoted as %s: %v", text, literal, problems)
			continue
		}
		value, problems := expression.Value(nil)
		if problems.HasErrors() || value.AsString() != text {
			t.Errorf("%q is quoted as %s, which reads as %#v: %v", text, literal, value, problems)
		}
	}
}
