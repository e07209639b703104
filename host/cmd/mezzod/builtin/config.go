// Package builtin is the cluster that `mezzo local` runs when it gets no configuration file. The package adapts
// configs/local.hcl to this machine, and also runs the job scheduler. Only mezzod imports it.
package builtin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"

	"github.com/mezzo-cluster/mezzo/configs"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/sys/ownfolder"
)

const header = `# The built-in configuration of "mezzo local", for this machine and user. To change it, run "mezzo local FILE" with a copy.
# That doesn't start the job scheduler; "mezzo job scheduler --data FOLDER" does.

log {
  level = "warn"
}

`

const bridgeBlock = `
# Gives tasks their own addresses, as in "mezzo run --network bridge".
plugin "isolator" "cni" {
  config {
    config_dir = %s
  }
}
`

// Cluster is the built-in cluster on this machine.
type Cluster struct {
	// Dir holds all of the cluster's state.
	Dir string

	// programs is the folder with Mezzo's programs.
	programs     string
	out          io.Writer
	bridge, jobs bool
	// networkRange is empty if this cluster doesn't have the network named "cluster".
	networkRange string
}

// New returns the cluster whose state is in dir, or in this user's default folder if dir is empty. It prints its messages to out.
func New(dir string, out io.Writer) (*Cluster, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find Mezzo's programs: %w", err)
	}
	if dir == "" {
		dir, err = defaultDir()
	}
	if err == nil {
		dir, err = filepath.Abs(dir)
	}
	if err != nil {
		return nil, fmt.Errorf("find a folder for the cluster's data: %w; pass --data", err)
	}
	return &Cluster{Dir: dir, programs: filepath.Dir(self), out: out}, nil
}

func defaultDir() (string, error) {
	if os.Geteuid() == 0 { // avoid root's home, where tasks that run as other users couldn't reach their sandboxes
		return "/var/lib/mezzo-local", nil
	}
	if state := os.Getenv("XDG_STATE_HOME"); filepath.IsAbs(state) {
		return filepath.Join(state, "mezzo-local"), nil
	}
	home, err := os.UserHomeDir()
	return filepath.Join(home, ".local", "state", "mezzo-local"), err
}

// Path returns the path of the generated configuration file.
func (c *Cluster) Path() string { return filepath.Join(c.Dir, "builtin.hcl") }

// Write checks that the master's address is free, and writes the configuration.
func (c *Cluster) Write(ctx context.Context) error {
	if err := checkAddress(); err != nil {
		return err
	}
	text, err := c.Config(ctx)
	if err != nil {
		return err
	}
	return os.WriteFile(c.Path(), text, 0o600)
}

// Config returns the configuration, and creates the folders it refers to. It prints a notice for each feature that it omits.
func (c *Cluster) Config(ctx context.Context) ([]byte, error) {
	for _, name := range []string{"allocator-drf", "mezzo-init", "mezzo-fetch"} {
		if why := c.lacks(name); why != "" {
			return nil, errors.New(why + "; all of Mezzo's programs must be in one folder")
		}
	}
	mode := fs.FileMode(0o700)
	if os.Geteuid() == 0 {
		mode = 0o711 // tasks that run as other users must be able to reach their sandboxes
	}
	if err := ownfolder.Make("the cluster's folder", c.Dir, mode); err != nil {
		return nil, fmt.Errorf("%w; --data chooses another", err)
	}
	if err := errors.Join(c.unpack("policies"), c.unpack("networks")); err != nil {
		return nil, err
	}
	text, _ := configs.Files.ReadFile("local.hcl")
	_, text, _ = bytes.Cut(bytes.ReplaceAll(text, []byte("\r"), nil), []byte("\n\n")) // drop the header, which assumes a Git checkout
	file, diags := hclwrite.ParseConfig(append([]byte(header), text...), "local.hcl", hcl.InitialPos)
	if diags.HasErrors() {
		return nil, diags
	}
	c.fit(ctx, file.Body())
	text = append(bytes.TrimSpace(file.Bytes()), '\n')
	if c.networkRange != "" {
		text = fmt.Appendf(text, networkBlocks, c.networkRange)
	}
	if c.bridge {
		text = fmt.Appendf(text, bridgeBlock, hclwrite.TokensForValue(c.path("networks")).Bytes())
	}
	return text, nil
}

// fit adapts the configuration to this machine. It sets the paths, and removes the features that can't run here.
func (c *Cluster) fit(ctx context.Context, body *hclwrite.Body) {
	master, agent := body.FirstMatchingBlock("master", nil).Body(), body.FirstMatchingBlock("agent", nil).Body()
	master.SetAttributeValue("data_dir", c.path("master"))
	agent.SetAttributeValue("work_dir", c.path("agent"))
	master.RemoveAttribute("plugin_dir")
	agent.RemoveAttribute("plugin_dir")
	opa := body.FirstMatchingBlock("plugin", []string{"authorizer", "opa"})
	opa.Body().FirstMatchingBlock("config", nil).Body().SetAttributeValue("policies", c.path("policies"))
	if !c.has("policies", c.lacks("authorizer-opa")) {
		body.RemoveBlock(opa)
	}

	containers := c.has("containers, limits, images, volumes and networks", c.noContainers())
	if !containers && runtime.GOOS != "windows" {
		agent.SetAttributeValue("launcher", cty.StringVal("posix"))
	}
	for _, p := range [][3]string{{"limits", "isolator", "cgroups"}, {"volumes", "volume", "local"}} {
		if !containers || !c.has(p[0], c.lacks(p[1]+"-"+p[2])) {
			body.RemoveBlock(body.FirstMatchingBlock("plugin", p[1:]))
		}
	}
	if containers {
		c.has(`the network "cluster"`, c.noNetwork(ctx))
	}
	c.bridge = containers && c.has("the bridge", c.noBridge())
	c.jobs = c.has("the job scheduler", c.lacks("mezzo-jobs"))
}

func (c *Cluster) path(name string) cty.Value { return cty.StringVal(filepath.Join(c.Dir, name)) }

// has reports whether a part of the cluster is available. If whyNot isn't empty, the part is unavailable, and whyNot is printed.
func (c *Cluster) has(part, whyNot string) bool {
	if whyNot != "" {
		fmt.Fprintf(c.out, "mezzo: leaving out %s: %s\n", part, whyNot)
	}
	return whyNot == ""
}

// lacks returns the reason why one of Mezzo's programs can't run, or "" if it can.
func (c *Cluster) lacks(program string) string {
	if _, err := exec.LookPath(config.Program(c.programs, program)); err != nil {
		return fmt.Sprintf("there is no program %s in %s", program, c.programs)
	}
	return ""
}

// noContainers returns the reason why containers can't run here, or "" if they can.
func (c *Cluster) noContainers() string {
	const capSysAdmin = 1 << 21
	if runtime.GOOS != "linux" || os.Geteuid() != 0 {
		return "they need root on Linux, so tasks are plain processes"
	}
	status, _ := os.ReadFile("/proc/self/status")
	_, rest, _ := strings.Cut(string(status), "CapEff:\t")
	digits, _, _ := strings.Cut(rest, "\n")
	if capabilities, err := strconv.ParseUint(digits, 16, 64); err == nil && capabilities&capSysAdmin == 0 {
		return "root lacks CAP_SYS_ADMIN here, so tasks are plain processes"
	}
	return c.lacks("isolator-linux")
}

// noBridge returns the reason why tasks can't join the built-in bridge network, or "" if they can.
func (c *Cluster) noBridge() string {
	var network struct {
		Plugins []struct {
			Type string `json:"type"`
		} `json:"plugins"`
	}
	text, _ := configs.Files.ReadFile("networks/bridge.conflist")
	_ = json.Unmarshal(text, &network) // can't fail: the file is embedded and tested
	for _, p := range network.Plugins {
		if !anyHas(p.Type, "/opt/cni/bin", "/usr/lib/cni") { // where isolator-cni looks
			return fmt.Sprintf("the CNI plugin %s isn't in /opt/cni/bin or /usr/lib/cni; on Debian, install containernetworking-plugins", p.Type)
		}
	}
	if !anyHas("iptables", append(filepath.SplitList(os.Getenv("PATH")), "/usr/sbin", "/sbin")...) {
		return "iptables isn't installed"
	}
	return c.lacks("isolator-cni")
}

func anyHas(program string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool {
		_, err := exec.LookPath(filepath.Join(dir, program))
		return err == nil
	})
}

// unpack atomically copies an embedded folder into c.Dir. It leaves an existing folder alone, because the user may have edited it.
func (c *Cluster) unpack(name string) error {
	dir := filepath.Join(c.Dir, name)
	if _, err := os.Lstat(dir); err == nil {
		return nil
	}
	temp, err := os.MkdirTemp(c.Dir, "."+name)
	if err != nil {
		return fmt.Errorf("create %s: %w", dir, err)
	}
	defer os.RemoveAll(temp)
	files, _ := fs.Sub(configs.Files, name) // the name is valid
	if err := os.CopyFS(temp, files); err != nil {
		return fmt.Errorf("create %s: %w", dir, err)
	}
	return os.Rename(temp, dir)
}
