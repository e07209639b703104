package filecheck

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/jobsconfig"
)

// checkScheduler has mezzo-jobs, which alone knows the scheduler's settings, check a draft with the block's values on the same lines.
func (c *checker) checkScheduler(ctx context.Context, b *hclsyntax.Block) error {
	for _, inner := range b.Body.Blocks {
		c.fail(inner.DefRange(), "Unexpected block", "A scheduler block has only settings. Teams go outside of the machines blocks.")
	}
	lines := make([]string, b.Body.EndRange.End.Line+1)
	for name, a := range b.Body.Attributes {
		value := c.checkAttribute(a, rule{ownFileOnly: slices.Contains(ownFileOnly["scheduler"], name)})
		if value.IsWhollyKnown() && !value.IsNull() {
			lines[a.SrcRange.Start.Line-1] = name + " = " + string(hclwrite.TokensForValue(value).Bytes())
		}
	}
	dir, err := os.MkdirTemp("", "mezzo-check")
	if err != nil {
		return fmt.Errorf("check the scheduler's settings: %w", err)
	}
	defer os.RemoveAll(dir)
	draft := filepath.Join(dir, "draft.hcl")
	lines = append(lines, `data_dir = "data"`, `cluster_key_file = "key"`)
	if err := os.WriteFile(draft, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		return fmt.Errorf("check the scheduler's settings: %w", err)
	}
	_, err = jobsconfig.Inspect(ctx, draft)
	switch {
	case err == nil, strings.HasPrefix(err.Error(), draft+": "): // an error without a line can depend on the other layers
	case strings.HasPrefix(err.Error(), draft):
		return errors.New(strings.ReplaceAll(err.Error(), draft, c.name))
	default:
		c.warn(b, "only the machines can check the scheduler's settings: %v", err)
	}
	return nil
}
