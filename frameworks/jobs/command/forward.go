package command

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/tasklist"
	"github.com/mezzo-cluster/mezzo/internal/encoding/jobtask"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// forwarder reaches instances through the master, by running `mezzo forward`.
type forwarder struct {
	client *api.Client
	// login holds the flags for the masters' addresses and the user's credentials.
	login []string
}

// loginFlags returns the command's flags for the masters' addresses and the user's credentials, to pass on to a child process.
func loginFlags(cmd *cobra.Command, login *leader.Login) (args []string) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		switch {
		case f.Name == "master": // this flag's Value doesn't store the addresses
			args = append(args, "--master="+strings.Join(login.Masters, ","))
		case cmd.InheritedFlags().Lookup(f.Name) != nil && !slices.Contains([]string{"scheduler", "team", "output"}, f.Name):
			args = append(args, "--"+f.Name+"="+f.Value.String())
		}
	})
	return args
}

// open implements balancer.Tunnel.
func (f forwarder) open(ctx context.Context, instance, port string) (address string, err error) {
	var task jobtask.Task
	err = tasklist.List(ctx, f.client, tasklist.Query{Name: instance, Index: tasklist.AnyIndex}, func(t jobtask.Task) error {
		task = t
		return nil
	})
	if err != nil {
		return "", err
	}
	args := []string{"forward", "--until-input-ends", "--output=json", "--by-id", "--framework=" + task.Framework}
	//nolint:gosec // this runs our own mezzo binary, without a shell
	child := exec.CommandContext(ctx, mezzoPath(), slices.Concat(args, f.login, []string{"--", task.ID, "0:" + port})...)
	var complaint bytes.Buffer
	child.Stderr = &complaint
	_, inErr := child.StdinPipe() // the child exits when its stdin closes, even if we're killed
	out, outErr := child.StdoutPipe()
	if err := errors.Join(inErr, outErr, child.Start()); err != nil {
		return "", fmt.Errorf("run mezzo forward: %w", err)
	}
	var opened struct{ Address string }
	if err := json.NewDecoder(out).Decode(&opened); err != nil {
		return "", fmt.Errorf("run mezzo forward: %w: %s", child.Wait(), bytes.TrimSpace(complaint.Bytes()))
	}
	go func() { _ = child.Wait() }() // ignore the error: if the child exits, the balancer notices that its port has closed
	return opened.Address, nil
}

// mezzoPath finds the mezzo binary. It looks beside this program, then in ../../bin, in case this program is installed in lib/mezzo.
func mezzoPath() string {
	self, _ := os.Executable() // on error, fall back to PATH
	for _, folder := range []string{filepath.Dir(self), filepath.Join(filepath.Dir(self), "..", "..", "bin")} {
		if path, err := exec.LookPath(filepath.Join(folder, "mezzo")); err == nil && filepath.IsAbs(path) {
			return path
		}
	}
	return "mezzo"
}
