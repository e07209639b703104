//go:build unix

package download

import (
	"context"
	"os"
	"os/exec"
)

// unlimited runs a program without the limit on memory that mezzo-fetch sets for itself. Those that need Java would fail.
const unlimited = `ulimit -S -d "$(ulimit -H -d)"; exec "$0" "$@"`

const defaultPath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// programCommand returns the command that runs a site's program.
func programCommand(ctx context.Context, program, uri string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", unlimited, program, uri)
	cmd.Env = append([]string{defaultPath}, os.Environ()...)
	return cmd
}
