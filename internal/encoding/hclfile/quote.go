package hclfile

import (
	"regexp"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"
)

// doubledSign matches text that already looks like an escaped ${ or %{. Escaping it again wouldn't round-trip.
var doubledSign = regexp.MustCompile(`\$\$+\{|%%+\{`)

// LooksEscaped reports whether a text has $${ or %%{. A heredoc can't hold such a text, but Quote can.
func LooksEscaped(text string) bool { return doubledSign.MatchString(text) }

// Quote returns a string literal that HCL reads as text, and not as a template.
func Quote(text string) string { return string(QuoteTokens(text).Bytes()) }

// QuoteTokens is like Quote, for hclwrite.
func QuoteTokens(text string) hclwrite.Tokens {
	tokens := hclwrite.TokensForValue(cty.StringVal(text))
	if !LooksEscaped(text) {
		return tokens
	}
	// hclwrite has doubled the last $ or % before each brace. Undo that, and write both signs as Unicode escapes, which
	// HCL takes literally.
	byNumber := strings.NewReplacer("$${", `\u0024{`, "%%{", `\u0025{`, "$", `\u0024`, "%", `\u0025`)
	tokens[1].Bytes = []byte(byNumber.Replace(string(tokens[1].Bytes)))
	return tokens
}
