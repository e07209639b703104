package jobfile

import (
	"reflect"
	"regexp"
	"strings"
	"unicode"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"
)

// doubledSign matches text that already looks like an escaped ${ or %{. Escaping it again wouldn't round-trip.
var doubledSign = regexp.MustCompile(`\$\$+\{|%%+\{`)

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

// tokensOfText writes a text of several lines as a heredoc, if that keeps it as it is.
func tokensOfText(text string) hclwrite.Tokens {
	invisible := func(r rune) bool { return r != '\n' && r != '\t' && !unicode.IsPrint(r) }
	if strings.Count(text, "\n") < 2 || !strings.HasSuffix(text, "\n") || strings.ContainsFunc(text, invisible) || doubledSign.MatchString(text) {
		return quoted(text)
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

func quoted(text string) hclwrite.Tokens {
	tokens := hclwrite.TokensForValue(cty.StringVal(text))
	if !doubledSign.MatchString(text) {
		return tokens
	}
	// hclwrite has doubled the last sign before each brace. As Unicode escapes, the signs mean nothing to HCL.
	byNumber := strings.NewReplacer("$${", `\u0024{`, "%%{", `\u0025{`, "$", `\u0024`, "%", `\u0025`)
	tokens[1].Bytes = []byte(byNumber.Replace(string(tokens[1].Bytes)))
	return tokens
}
