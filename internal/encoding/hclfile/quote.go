package hclfile

import (
	"regexp"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"
)

// doubledSign matches text that already looks like an escaped ${ or %{. Escaping it again wouldn't round-trip.
var doubledSign = regexp.MustCompile(`\$\$+\{|%%+\{`)

// LooksEscaped reports whether text contains $${ or %%{. Such text can't go in a heredoc, so use Quote for it.
func LooksEscaped(text string) bool { return doubledSign.MatchString(text) }

// Quote returns text as an HCL string literal, escaped so that HCL doesn't read it as a template.
func Quote(text string) string { return string(QuoteTokens(text).Bytes()) }

// QuoteTokens is like Quote, for hclwrite.
func QuoteTokens(text string) hclwrite.Tokens {
	tokens := hclwrite.TokensForValue(cty.StringVal(text))
	if !LooksEscaped(text) {
		return tokens
	}
	// hclwrite has doubled the last $ or % before each brace. Undo that, and write every $ and % as a Unicode escape,
	// which HCL takes literally.
	byNumber := strings.NewReplacer("$${", `\u0024{`, "%%{", `\u0025{`, "$", `\u0024`, "%", `\u0025`)
	tokens[1].Bytes = []byte(byNumber.Replace(string(tokens[1].Bytes)))
	return tokens
}
