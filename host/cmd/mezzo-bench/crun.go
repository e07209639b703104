package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"
	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

func newCrun(r *report, bin *string) *cobra.Command {
	containers := 100
	cmd := &cobra.Command{
		Use: "crun", Short: "Compare sequential container runs with crun",
		Long: `Runs /bin/true in containers, one at a time. Each runs first as a task with an image, timed from
ACCEPT to TASK_FINISHED, and then under 'crun run' with the same files. Requires root and the Debian
packages crun and busybox-static.`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			ctx, cancel := context.WithTimeout(cmd.Context(), 10*time.Minute)
			defer cancel()
			c, err := startCluster(ctx, *bin, 1)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, c.stop()) }()
			mezzo, crun, err := besideCrun(ctx, c, containers)
			if err != nil {
				return fmt.Errorf("%w%s", err, c.logTail())
			}
			return r.print(c.configuration(), []figure{
				{"mezzo_seconds", "s", mezzo, fmt.Sprintf("%.2f", crun*1.5)},
				{"crun_seconds", "s", crun, ""},
			})
		},
	}
	cmd.Flags().IntVar(&containers, "containers", containers, "how many containers to run")
	return cmd
}

// besideCrun returns how many seconds n containers took with Mezzo and with crun. They take turns, so that other work on the machine slows
// down both.
func besideCrun(ctx context.Context, c *cluster, n int) (mezzo, crun float64, err error) {
	s, err := c.subscribeWithImage(ctx)
	if err != nil {
		return 0, 0, err
	}
	defer s.close(ctx) //nolint:errcheck // the cluster ends anyway
	bundle := filepath.Join(c.dir, "bundle")
	if err := writeBundle(ctx, bundle, "/bin/true"); err != nil {
		return 0, 0, err
	}
	for i := range n {
		_, finished, err := launchOne(ctx, s, fmt.Sprintf("one-%d", i), inImage)
		if err != nil {
			return 0, 0, err
		}
		mezzo += finished.Seconds()
		took, err := runCrun(ctx, bundle, fmt.Sprintf("mezzo-bench-%d-%d", os.Getpid(), i))
		if err != nil {
			return 0, 0, err
		}
		crun += took.Seconds()
	}
	return mezzo, crun, nil
}

// runCrun times one container. crun gets a mount namespace first, because it mounts its own program for a moment. In the agent's
// namespace, that would make the runtime discard the mezzo-init that it has started ahead of time.
func runCrun(ctx context.Context, bundle, id string) (took time.Duration, err error) {
	err = kernel.OnOwnThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
			return fmt.Errorf("make a mount namespace: %w", err)
		}
		if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
			return fmt.Errorf("keep crun's mounts in its namespace: %w", err)
		}
		began := time.Now()
		if out, err := exec.CommandContext(ctx, "crun", "run", "--bundle", bundle, id).CombinedOutput(); err != nil {
			return fmt.Errorf("crun run: %w: %s", err, out)
		}
		took = time.Since(began)
		return nil
	})
	return took, err
}

// writeBundle makes an OCI bundle with the image's files. The rest of it is what crun suggests.
func writeBundle(ctx context.Context, folder string, command ...string) error {
	if err := writeRoot(filepath.Join(folder, "rootfs")); err != nil {
		return err
	}
	suggest := exec.CommandContext(ctx, "crun", "spec")
	suggest.Dir = folder
	if out, err := suggest.CombinedOutput(); err != nil {
		return fmt.Errorf("crun spec: %w: %s", err, out)
	}
	path := filepath.Join(folder, "config.json")
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var spec specs.Spec
	if err := json.Unmarshal(text, &spec); err != nil {
		return err
	}
	spec.Process.Terminal, spec.Process.Args = false, command
	if text, err = json.Marshal(spec); err != nil {
		return err
	}
	return os.WriteFile(path, text, 0o600)
}
