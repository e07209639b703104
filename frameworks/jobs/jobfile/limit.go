package jobfile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// With these limits, and without loops and arithmetic, no file takes much time or memory.
const (
	maxFile       = 256 << 10
	maxDepth      = 20
	maxOperators  = 200
	maxReferences = 500
	maxDigits     = 20
	maxPieces     = 10_000 // see joining
)

func parse(name string, source []byte) (hcl.Body, error) {
	tokens, _ := hclsyntax.LexConfig(hclfile.Text(source), name, hcl.InitialPos) // the parser reports the same
	if err := cmp.Or(checkTokens(tokens), new(joining).add(tokens)); err != nil {
		return nil, err
	}
	body, problems := hclfile.Parse(name, source)
	if problems.HasErrors() {
		return nil, explain(problems)
	}
	references := 0
	return body, explain(hclsyntax.VisitAll(body, func(n hclsyntax.Node) hcl.Diagnostics {
		switch n.(type) {
		case *hclsyntax.ScopeTraversalExpr, *hclsyntax.FunctionCallExpr:
			if v, ok := n.(*hclsyntax.ScopeTraversalExpr); !ok || v.Traversal.RootName() == "var" || v.Traversal.RootName() == "local" {
				references++
			}
		}
		if references <= maxReferences && isCheap(n) {
			return nil
		}
		detail := fmt.Sprintf("A job file can't have loops, arithmetic, sets, or more than %d uses of variables and files.", maxReferences)
		return hcl.Diagnostics{{Severity: hcl.DiagError, Summary: "Unsupported expression", Detail: detail, Subject: n.Range().Ptr()}}
	}))
}

// isCheap rules out arithmetic because "1e999999999" + 0 has a billion digits.
func isCheap(n hclsyntax.Node) bool {
	switch e := n.(type) {
	case *hclsyntax.ForExpr, *hclsyntax.SplatExpr, *hclsyntax.IndexExpr, *hclsyntax.RelativeTraversalExpr:
		return false
	case *hclsyntax.FunctionCallExpr:
		return e.Name != "set" // a set formats its numbers before checkSize sees them
	case *hclsyntax.BinaryOpExpr:
		return slices.Contains([]*hclsyntax.Operation{hclsyntax.OpEqual, hclsyntax.OpNotEqual, hclsyntax.OpLogicalAnd, hclsyntax.OpLogicalOr}, e.Op)
	case *hclsyntax.UnaryOpExpr:
		_, literal := e.Val.(*hclsyntax.LiteralValueExpr)
		return literal || e.Op != hclsyntax.OpNegate
	}
	return true
}

// checkSize limits a variable or local, because each local could double the one before it.
func checkSize(value cty.Value) error {
	const perElement, maxExponent = 16, 256
	size := -perElement
	return cty.Walk(value, func(path cty.Path, v cty.Value) (bool, error) {
		size += perElement * max(1, len(path))
		switch {
		case v.IsNull():
		case v.Type() == cty.String:
			size += len(v.AsString())
		case v.Type() == cty.Number:
			if e := v.AsBigFloat().MantExp(nil); max(e, -e) > maxExponent {
				return false, errors.New("the number has too many digits")
			}
		case v.Type().IsObjectType() || v.Type().IsMapType():
			for key := range v.AsValueMap() {
				size += len(key)
			}
		}
		if size > job.MaxSize {
			return false, errors.New("it's longer than a job can be")
		}
		return true, nil
	})
}

// checkTokens refuses what would make the parser recurse deeply.
func checkTokens(tokens hclsyntax.Tokens) error {
	depth, operators := 0, 0
	for n, t := range tokens {
		if n > 0 && t.Type == hclsyntax.TokenLessThan && tokens[n-1].Type == t.Type { // or else the limits would apply to the script's text
			return fmt.Errorf("%s: %s", tokens[n-1].Range, hclfile.HeredocHint)
		}
		switch t.Type {
		case hclsyntax.TokenOBrace, hclsyntax.TokenOBrack, hclsyntax.TokenOParen, hclsyntax.TokenTemplateInterp:
			depth++
		case hclsyntax.TokenTemplateControl:
			depth, operators = depth+1, operators+1
		case hclsyntax.TokenCBrace, hclsyntax.TokenCBrack, hclsyntax.TokenCParen, hclsyntax.TokenTemplateSeqEnd:
			depth = max(0, depth-1)
		case hclsyntax.TokenBang, hclsyntax.TokenMinus, hclsyntax.TokenQuestion, hclsyntax.TokenStar, hclsyntax.TokenPlus, hclsyntax.TokenSlash,
			hclsyntax.TokenPercent, hclsyntax.TokenAnd, hclsyntax.TokenOr, hclsyntax.TokenEqualOp, hclsyntax.TokenNotEqual,
			hclsyntax.TokenLessThan, hclsyntax.TokenLessThanEq, hclsyntax.TokenGreaterThan, hclsyntax.TokenGreaterThanEq:
			operators++
		case hclsyntax.TokenNumberLit:
			if len(t.Bytes) > maxDigits || bytes.ContainsAny(t.Bytes, "eE") {
				return fmt.Errorf("%s: a number can have %d digits, and no exponent", t.Range, maxDigits)
			}
		}
		if depth > maxDepth || operators > maxOperators {
			return fmt.Errorf("%s: a job file or a template can have %d levels and %d operators", t.Range, maxDepth, maxOperators)
		}
	}
	return nil
}

// joining counts the parser's work on texts. It cuts a text into pieces at each line's end, $ and %, and takes quadratic time to join them
// again. All texts together may take as long as one with maxPieces.
type joining struct{ work int }

func (j *joining) add(tokens hclsyntax.Tokens) error {
	pieces := []int{0} // of each open text
	for _, t := range tokens {
		last := len(pieces) - 1
		switch t.Type {
		case hclsyntax.TokenOQuote, hclsyntax.TokenOHeredoc:
			pieces = append(pieces, 0)
		case hclsyntax.TokenCQuote, hclsyntax.TokenCHeredoc:
			pieces = pieces[:max(1, last)]
		case hclsyntax.TokenStringLit, hclsyntax.TokenQuotedLit:
			j.work += pieces[last]
			pieces[last]++
		}
		if j.work > maxPieces*maxPieces/2 {
			return fmt.Errorf(`%s: a text can have about %d pieces, and each line, $ and %% begins one; `+
				`put long texts into a file that isn't a template, with file("NAME")`, t.Range, maxPieces)
		}
	}
	return nil
}
