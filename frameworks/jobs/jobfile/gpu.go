package jobfile

import (
	"maps"
	"math"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// takeGPUFraction handles a fractional "gpus" attribute: it removes the attribute from the task's body and returns the
// fraction. Any other value stays in the body, and is later decoded as a whole number.
func takeGPUFraction(body *hclsyntax.Body, scope *hcl.EvalContext) (float64, hcl.Diagnostics) {
	var gpus float64
	a := body.Attributes["gpus"]
	if a == nil || gohcl.DecodeExpression(a.Expr, scope, &gpus).HasErrors() || gpus == math.Trunc(gpus) {
		return 0, nil
	}
	body.Attributes = maps.Clone(body.Attributes)
	delete(body.Attributes, "gpus")
	if gpus < 0 || gpus > 1 {
		const advice = "A task gets whole GPUs, as in gpus = 2, or a part of one GPU, as in gpus = 0.25"
		return 0, hcl.Diagnostics{problemAt(a.Range(), "Invalid gpus", advice)}
	}
	return gpus, nil
}
