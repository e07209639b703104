package scaffold

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"golang.org/x/mod/modfile"
	"golang.org/x/mod/module"
)

// hostModule and sdkModule are released together: a release has the tags vX.Y.Z and sdk/vX.Y.Z on the same commit.
const (
	hostModule = "github.com/mezzo-cluster/mezzo"
	sdkModule  = hostModule + "/sdk"
)

// goVersion is the minimum version of Go for the SDK of this build.
const goVersion = "1.27.0"

// modules returns the plugin's go.mod. With the SDK of a checkout, it also returns a go.sum and requires everything
// that the SDK requires, so that the plugin builds without downloads. With a released SDK, Fetch does this.
func (o *Options) modules() (map[string][]byte, error) {
	f := &modfile.File{}
	needs := &sdkSource{goVersion: goVersion}
	if o.SDK != "" {
		var err error
		if needs, err = readSDK(o.SDK); err != nil {
			return nil, fmt.Errorf("--sdk %s: %w", o.SDK, err)
		}
	}
	if err := f.AddModuleStmt(o.Module); err != nil {
		return nil, err
	}
	if err := f.AddGoStmt(needs.goVersion); err != nil {
		return nil, fmt.Errorf("--sdk %s: %w", o.SDK, err)
	}
	requires := []*modfile.Require{{Mod: module.Version{Path: sdkModule, Version: o.Version}}}
	for _, m := range needs.requires {
		requires = append(requires, &modfile.Require{Mod: m, Indirect: true})
	}
	f.SetRequireSeparateIndirect(requires)
	files := map[string][]byte{}
	if o.SDK != "" {
		if err := f.AddReplace(sdkModule, "", needs.dir, ""); err != nil {
			return nil, fmt.Errorf("--sdk %s: %w", o.SDK, err)
		}
		files["go.sum"] = needs.sums
	}
	f.Cleanup()
	text, err := f.Format()
	if err != nil {
		return nil, fmt.Errorf("write go.mod: %w", err)
	}
	files["go.mod"] = text
	if inWorkspace(o.Dir) {
		files["go.work"] = []byte("// Keeps this module out of the workspace above it.\ngo " + needs.goVersion + "\n\nuse .\n")
	}
	return files, nil
}

// inWorkspace reports whether a folder above dir has a go.work, as a checkout of Mezzo does. Go builds only the modules that it lists.
func inWorkspace(dir string) bool {
	dir, err := filepath.Abs(dir)
	for err == nil && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		if _, err := os.Stat(filepath.Join(dir, "go.work")); err == nil {
			return true
		}
	}
	return false
}

// Fetch downloads the released SDK and completes the plugin's go.mod and go.sum. Its error says how to go on.
func (p *Plugin) Fetch(ctx context.Context) error {
	tidy := exec.CommandContext(ctx, "go", "mod", "tidy")
	tidy.Dir = p.Dir
	out, err := tidy.CombinedOutput()
	if err != nil {
		// The cause comes last. Go repeats it for each package.
		cause := bytes.TrimSpace(out[max(0, bytes.LastIndex(out, []byte("\ngo: "))):])
		return fmt.Errorf("fetch the SDK with `go mod tidy`: %w\n%s\n"+fetchHelp, err, cause, goVersion, p.Dir, sdkModule)
	}
	p.Files = append(p.Files, "go.sum")
	slices.Sort(p.Files)
	return nil
}

const fetchHelp = `The plugin was created, but needs Go %s and the SDK to build. Check your network and GOPROXY, and set GOPRIVATE
for a private repository. If this version of Mezzo isn't released, use the SDK in a FOLDER instead: sdk in a checkout,
or /usr/share/mezzo/sdk from a package. Pass it as --sdk, or run this in %s:
  go mod edit -replace %s=FOLDER`

// sdkSource describes the SDK's source in a checkout.
type sdkSource struct {
	dir       string // absolute
	goVersion string
	requires  []module.Version
	sums      []byte
}

func readSDK(dir string) (*sdkSource, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	name := filepath.Join(dir, "go.mod")
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, fmt.Errorf("read the SDK's go.mod: %w", err)
	}
	f, err := modfile.Parse(name, text, nil)
	if err != nil {
		return nil, fmt.Errorf("read the SDK's go.mod: %w", err)
	}
	switch {
	case f.Module != nil && f.Module.Mod.Path == hostModule:
		return nil, fmt.Errorf("this is the module %s; its SDK is in %s", hostModule, filepath.Join(dir, "sdk"))
	case f.Module == nil || f.Module.Mod.Path != sdkModule || f.Go == nil:
		return nil, fmt.Errorf("this is not the module %s", sdkModule)
	}
	s := &sdkSource{dir: dir, goVersion: f.Go.Version}
	for _, r := range f.Require {
		s.requires = append(s.requires, r.Mod)
	}
	if s.sums, err = os.ReadFile(filepath.Join(dir, "go.sum")); err != nil {
		return nil, fmt.Errorf("read the SDK's checksums: %w", err)
	}
	return s, nil
}
