package jobfile

import (
	"reflect"
	"strings"
	"unicode"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"

	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

func tokensOfScalar(v reflect.Value) hclwrite.Tokens {
	switch {
	case v.CanInt():
		return hclwrite.TokensForValue(cty.NumberIntVal(v.Int()))
	case v.CanUint():
		return hclwrite.TokensForValue(cty.NumberUIntVal(v.Uint()))
	case v.CanFloat():
		return hclwrite.TokensForValue(cty.NumberFloatVal(v.Float()))
	}
	return hclwrite.TokensForValue(cty.BoolVal(v.Bool()))
}

// tokensOfText formats a string as a heredoc if it has several lines and a heredoc preserves it exactly. Otherwise, it quotes the string.
func tokensOfText(text string) hclwrite.Tokens {
	invisible := func(r rune) bool { return r != '\n' && r != '\t' && !unicode.IsPrint(r) }
	hasLines := strings.Count(text, "\n") >= 2 && strings.HasSuffix(text, "\n")
	if !hasLines || strings.ContainsFunc(text, invisible) || hclfile.LooksEscaped(text) {
		return hclfile.QuoteTokens(text)
	}
	marker := "EOT"
	for strings.Contains(text, marker) {
		marker += "_"
	}
	return hclwrite.Tokens{
		{Type: hclsyntax.TokenOHeredoc, Bytes: []byte("<<" + marker + "\n")},
		{Type: hclsyntax.TokenStringLit, Bytes: []byte(strings.NewReplacer("${", "$${", "%{", "%%{").Replace(text))},
		{Type: hclsyntax.TokenCHeredoc, Bytes: []byte(marker)},
	}
}
