//go:build linux

package linux

import (
	"cmp"
	"context"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// ReplaceFiles implements isolator.FileReplacer. It starts a new mezzo-init in the container's namespaces and cgroups
// to do the work. The container's own mezzo-init isn't involved, so it can be from any release.
func (i *Isolator) ReplaceFiles(ctx context.Context, r isolator.ReplaceFilesRequest) (unhandled string, err error) {
	command := isolator.Command{Path: initproto.ReplaceFiles, Args: jobproto.ReplaceArguments(r.Signals)}
	for _, f := range r.Files {
		command.Args = append(command.Args, f.Path, string(f.Content))
	}
	output, err := i.Output(ctx, r.Container, r.Identity, command)
	if err != nil || output == initproto.Replaced {
		return "", err
	}
	output = strings.ToValidUTF8(strings.TrimSpace(output), "?")
	if signal, found := strings.CutPrefix(output, initproto.Unhandled); found {
		return signal, nil
	}
	return "", sdk.Errorf(sdk.FailedPrecondition, "%s", cmp.Or(output, "mezzo-init has ended without a result"))
}
