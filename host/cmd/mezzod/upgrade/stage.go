package upgrade

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/machine"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/step"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/admin"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/internal/sys/diskguard"
	"github.com/mezzo-cluster/mezzo/internal/version"
)

// The endings of the packages' names.
const deb, rpm, archive = ".deb", ".rpm", ".tar.gz"

// delivery describes the package that a machine gets.
type delivery struct {
	Machine, Ending, SHA256 string
	Size                    int64
}

func checksum(path string) (sum string, size int64, _ error) {
	file, err := os.Open(path)
	if err != nil {
		return "", 0, err
	}
	defer file.Close()
	hash := sha256.New()
	size, err = io.Copy(hash, file)
	return fmt.Sprintf("%x", hash.Sum(nil)), size, err
}

// prepare claims the programs' folder, and makes room for a package.
func prepare(ctx context.Context, m *machine.Machine, d delivery) (any, error) {
	err := os.Symlink(d.Machine, claimFile(m))
	if owner, _ := os.Readlink(claimFile(m)); owner == "" {
		return nil, fmt.Errorf("change the programs: %w", err)
	} else if owner != d.Machine {
		return nil, fmt.Errorf("the machine at %s uses the same programs, so neither could go back alone; give each a folder of its own "+
			"(if that machine is gone, remove %s)", owner, claimFile(m))
	}
	if _, err := tidy(ctx, m, cleanup{KeepClaim: true}); err != nil {
		return nil, err
	}
	need := 8 * d.Size // for the package, for its unpacked files, and for a copy of those
	if free, margin := diskguard.Space(m.Programs()); free < need+margin {
		return nil, fmt.Errorf("the disk of %s has %d MiB free, but the upgrade needs %d MiB", m.Programs(), free>>20, (need+margin)>>20)
	}
	return nil, os.Mkdir(work(m), 0o700)
}

func receive(_ context.Context, m *machine.Machine, in io.Reader) (any, error) {
	return nil, atomicfile.Stream(work(m, packageFile), 0o600, func(w io.Writer) error {
		_, err := io.Copy(w, in)
		return err
	})
}

// stage checks the package, and puts its files beside those that they will replace. It returns the package's build.
func stage(ctx context.Context, m *machine.Machine, d delivery) (b build, _ error) {
	if sum, _, err := checksum(work(m, packageFile)); sum != d.SHA256 {
		return nil, cmp.Or(err, fmt.Errorf("the package has arrived with the checksum %s instead of %s", sum, d.SHA256))
	}
	if err := unpack(ctx, m, d.Ending); err != nil {
		return nil, err
	}
	if err := checkPackage(ctx, m); err != nil {
		return nil, err
	}
	for _, file := range lockedFiles(m) { // with a changed plugin, neither release would start again
		s, err := config.Load(file)
		if err == nil {
			err = admin.CheckPrograms(ctx, s)
		}
		if err != nil {
			return nil, fmt.Errorf("the daemon of %s couldn't restart as it is: %w", file, err)
		}
	}
	cmd := exec.CommandContext(ctx, unpacked(m, "lib/mezzo/mezzod"), step.Command, action, "check", m.AgentFile())
	cmd.Stdin = bytes.NewReader(encode(installation{m.Programs(), version.Mezzo()}))
	if err := execute(cmd, &b); err != nil {
		return nil, err
	}
	if err := place(m); err != nil {
		return nil, fmt.Errorf("copy the package's programs: %w", err)
	}
	return b, syncFolders(m)
}

func unpack(ctx context.Context, m *machine.Machine, ending string) error {
	file, dir := work(m, packageFile), work(m, unpackedDir)
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return err
	}
	commands := map[string]*exec.Cmd{
		archive: exec.CommandContext(ctx, "tar", "-xzf", file, "--no-same-owner", "-C", dir),
		deb:     exec.CommandContext(ctx, "dpkg-deb", "--raw-extract", file, dir),
		rpm:     exec.CommandContext(ctx, "rpm", "--install", "--root", dir, "--nodeps", "--noscripts", "--ignorearch", file),
	}
	if err := execute(commands[ending], nil); err != nil {
		return fmt.Errorf("unpack the package, which may be damaged: %w", err)
	}
	return errors.Join(os.Chmod(work(m), 0o755), os.Chmod(dir, 0o755)) // new plugins describe themselves as other users
}

// checkPackage refuses a package for another architecture, even if an emulator would run it, and an older release.
func checkPackage(ctx context.Context, m *machine.Machine) error {
	info, err := buildinfo.ReadFile(unpacked(m, "lib/mezzo/mezzod"))
	if err != nil {
		return fmt.Errorf("the package lacks Mezzo's programs: %w", err)
	}
	if !slices.Contains(info.Settings, debug.BuildSetting{Key: "GOARCH", Value: runtime.GOARCH}) {
		return fmt.Errorf("the package is for another architecture than the machine's, which is %s", runtime.GOARCH)
	}
	var shipped program
	if err := execute(exec.CommandContext(ctx, unpacked(m, "bin/mezzo"), "version", "-o", "json"), &shipped); err != nil {
		return err
	}
	return checkNewer(version.Mezzo(), shipped.Version)
}

// place copies the programs. With a rename, they would keep the SELinux label of the package's folder.
func place(m *machine.Machine) error {
	programs, err := os.ReadDir(unpacked(m, "lib/mezzo"))
	if err != nil {
		return err
	}
	sources := map[string]string{commandFile(m): "bin/mezzo"}
	for _, p := range programs {
		if p.Type().IsRegular() {
			sources[filepath.Join(m.Programs(), p.Name())] = "lib/mezzo/" + p.Name()
		}
	}
	for file, source := range sources {
		data, err := os.ReadFile(unpacked(m, source))
		if err != nil {
			return err
		}
		if err := atomicfile.Write(file+newEnding, data, 0o755); err != nil {
			return err
		}
	}
	return os.RemoveAll(work(m, unpackedDir))
}

// installedFrom returns the ending of the package that owns the machine's programs, or "" if none does.
func installedFrom(ctx context.Context, m *machine.Machine) string {
	switch file := filepath.Join(m.Programs(), "mezzod"); {
	case exec.CommandContext(ctx, "dpkg-query", "--search", file).Run() == nil:
		return deb
	case exec.CommandContext(ctx, "rpm", "--query", "--file", file).Run() == nil:
		return rpm
	}
	return ""
}

// install has dpkg or rpm install the package over the files that have passed the trial. That comes last, because neither keeps the old
// package, and because the job scheduler's program has to wait. A broken connection doesn't interrupt it.
func install(_ context.Context, m *machine.Machine, ending string) (any, error) {
	cmd := exec.Command("dpkg", "--force-confold", "--install", work(m, packageFile)) //nolint:noctx // see above
	if ending == rpm {
		cmd = exec.Command("rpm", "--upgrade", "--replacepkgs", work(m, packageFile)) //nolint:noctx // see above
	}
	cmd.Env = append(os.Environ(), "MEZZO_CLUSTER_UPGRADE=1") // the package's script then neither locks plugins nor restarts daemons
	return nil, execute(cmd, nil)
}

// execute runs a command, and decodes its output as JSON unless result is nil.
func execute(cmd *exec.Cmd, result any) error {
	var problem bytes.Buffer
	cmd.Stderr = &problem
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", filepath.Base(cmd.Path), err, bytes.TrimSpace(problem.Bytes()))
	}
	if result == nil {
		return nil
	}
	return json.Unmarshal(out, result)
}
