package download

import (
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"strings"
)

// programCommand returns the command that runs a site's program.
func programCommand(ctx context.Context, program, uri string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, uri)
	if !strings.EqualFold(filepath.Ext(program), ".exe") {
		cmd.Err = errors.New("it must be an .exe file, because a batch file would run parts of the URI as commands")
	}
	return cmd
}
