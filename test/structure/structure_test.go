// Package structure checks which packages depend on which others, directly or indirectly. docs/architecture.md explains
// the rules. It also checks the sizes of files and functions.
package structure

import (
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	module = "github.com/mezzo-cluster/mezzo"
	sdk    = module + "/sdk"
)

// pkg is a package as printed by `go list -json`.
type pkg struct {
	ImportPath string
	Imports    []string
	Deps       []string
	GoFiles    []string
	Standard   bool
}

// list runs go list in a folder of the repository, and returns the packages.
func list(t *testing.T, dir string, patterns ...string) []pkg {
	t.Helper()
	cmd := exec.Command("go", append([]string{"list", "-json=ImportPath,Imports,Deps,GoFiles,Standard"}, patterns...)...)
	cmd.Dir = dir
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list %v: %v %s", patterns, err, err.(*exec.ExitError).Stderr)
	}
	var pkgs []pkg
	for d := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p pkg
		if err := d.Decode(&p); err == io.EOF {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		pkgs = append(pkgs, p)
	}
	if len(pkgs) == 0 {
		t.Fatalf("go list %v found nothing", patterns)
	}
	return pkgs
}

func below(path string, roots ...string) bool {
	return slices.ContainsFunc(roots, func(r string) bool { return path == r || strings.HasPrefix(path, r+"/") })
}

// forbid reports each dependency of the packages that is one of the roots or below it.
func forbid(t *testing.T, pkgs []pkg, roots ...string) {
	t.Helper()
	for _, p := range pkgs {
		for _, d := range p.Deps {
			if below(d, roots...) {
				t.Errorf("%s depends on %s", p.ImportPath, d)
			}
		}
	}
}

func TestPluginsDontImportHost(t *testing.T) {
	t.Parallel()
	forbid(t, list(t, "../..", "./plugins/..."), module+"/host")
}

// The job scheduler could be anybody's framework, and its decisions are pure.
func TestJobSchedulerIsAnOrdinaryFramework(t *testing.T) {
	t.Parallel()
	forbid(t, list(t, "../..", "./frameworks/jobs/...", "./internal/..."), module+"/host", module+"/plugins")
	forbid(t, list(t, "../..", "./cli/...", "./host/cmd/mezzod"), module+"/frameworks/jobs") // only the program mezzo links its commands
	core := list(t, "../..", "./frameworks/jobs/core/...")
	forbid(t, core, "github.com/hashicorp/raft", "github.com/hashicorp/hcl")
	for _, p := range core {
		if slices.Contains(p.Deps, "net") { // net/url and net/netip only parse, and don't need it
			t.Errorf("%s depends on net", p.ImportPath)
		}
		for _, i := range p.Imports { // fmt depends on some of these, so only direct imports count
			if below(i, "os", "io", "syscall", "log", "math/rand", "crypto/rand") {
				t.Errorf("%s imports %s", p.ImportPath, i)
			}
		}
	}
}

// Commands and plugins use what a cluster shares, and they serve no requests.
func TestClusterDoesntImportServer(t *testing.T) {
	t.Parallel()
	forbid(t, list(t, "../..", "./internal/cluster/..."), module+"/internal/server")
}

// libmesos.so is loaded into other people's processes, and is an ordinary client.
func TestDriversAreClients(t *testing.T) {
	t.Parallel()
	forbid(t, list(t, "../..", "./libmesos/driver", "./libmesos/state"), module+"/host", module+"/plugins", "google.golang.org/grpc")
}

func TestSDKImportsOnlyItself(t *testing.T) {
	t.Parallel()
	pkgs := list(t, "../../sdk", "./...")
	forbid(t, pkgs, module+"/host", module+"/plugins")
}

func TestContractsImportOnlyResources(t *testing.T) {
	t.Parallel()
	for _, p := range list(t, "../../sdk", "./allocator", "./authorizer", "./isolator", "./volume", "./logger", "./hook", "./secret", "./authenticator", "./oversubscription", "./resource") {
		for _, d := range p.Deps {
			if strings.Contains(strings.SplitN(d, "/", 2)[0], ".") && d != sdk+"/resource" && !below(d, p.ImportPath) {
				t.Errorf("%s depends on %s", p.ImportPath, d)
			}
		}
	}
}

func TestStateMachinesDoNoIO(t *testing.T) {
	t.Parallel()
	forbid(t, list(t, "../..", "./host/internal/master", "./host/internal/agent", "./host/internal/loop/effect"),
		"google.golang.org/grpc", "net/http", "github.com/hashicorp/hcl", "github.com/hashicorp/go-plugin",
		module+"/host/internal/api", module+"/host/internal/plugin", module+"/host/internal/daemon", module+"/host/internal/config")
}

func TestOnlyPluginHostUsesGoPlugin(t *testing.T) {
	t.Parallel()
	for _, p := range list(t, "../..", "./host/...") {
		if below(p.ImportPath, module+"/host/internal/plugin") {
			continue
		}
		for _, i := range p.Imports {
			if below(i, "github.com/hashicorp/go-plugin", "github.com/hashicorp/go-hclog") {
				t.Errorf("%s imports %s", p.ImportPath, i)
			}
		}
	}
}

func TestOnlyProtofieldUsesProtowire(t *testing.T) {
	t.Parallel()
	for _, p := range list(t, "../..", "./...") {
		if p.ImportPath != module+"/internal/encoding/protofield" && slices.Contains(p.Imports, "google.golang.org/protobuf/encoding/protowire") {
			t.Errorf("%s imports protowire; use internal/encoding/protofield", p.ImportPath)
		}
	}
}

func TestAPIDoesntImportDaemon(t *testing.T) {
	t.Parallel()
	forbid(t, list(t, "../..", "./host/internal/api/...", "./host/internal/auth/..."), module+"/host/internal/daemon", module+"/host/internal/plugin", module+"/host/internal/agent/containerizer/linux")
}

// Only commands import the daemon. Only simulations and benchmarks import plugins, to run them in the same process.
func TestWiring(t *testing.T) {
	t.Parallel()
	for _, p := range list(t, "../..", "./host/...") {
		for _, i := range p.Imports {
			if i == module+"/host/internal/daemon" && !below(p.ImportPath, module+"/host/cmd") {
				t.Errorf("%s imports %s", p.ImportPath, i)
			}
			if below(i, module+"/plugins") && !below(p.ImportPath, module+"/host/sim") {
				t.Errorf("%s imports %s", p.ImportPath, i)
			}
		}
	}
}

// What the daemons don't need stays out of them.
func TestTestSupportIsOnlyForTests(t *testing.T) {
	t.Parallel()
	forbid(t, list(t, "../..", "./host/internal/...", "./host/client", "./cli/...", "./host/cmd/mezzod"), module+"/host/hosttest", module+"/host/sim")
	forbid(t, list(t, "../..", "./host/internal/..."), module+"/cli", module+"/host/client")
}

// The template of a vendor's plugin is text. Only the command that writes it imports the package, which imports no
// other package of Mezzo.
func TestScaffoldStandsAlone(t *testing.T) {
	t.Parallel()
	for _, p := range list(t, "../..", "./host/...", "./cli/...") {
		if slices.Contains(p.Imports, module+"/cli/scaffold") && p.ImportPath != module+"/host/cmd/mezzod" {
			t.Errorf("%s imports cli/scaffold", p.ImportPath)
		}
		if p.ImportPath == module+"/cli/scaffold" {
			forbid(t, []pkg{p}, module)
		}
	}
}

func TestHostLinksNoPlugins(t *testing.T) {
	t.Parallel()
	forbid(t, list(t, "../..", "./host/cmd/mezzod"), module+"/plugins")
	forbid(t, list(t, "../..", "./host/cmd/mezzod", "./plugins/isolator-linux/mezzo-init"),
		module+"/plugins/isolator-linux", module+"/plugins/isolator-oci", module+"/host/sim", "github.com/open-policy-agent", "github.com/containerd/cgroups", "github.com/NVIDIA", "github.com/Microsoft/hcsshim")
}

// Every command pays for the packages that mezzo links, because they initialize themselves.
func TestClientIsSmall(t *testing.T) {
	t.Parallel()
	forbid(t, list(t, "../..", "./host/cmd/mezzo"), module+"/host/internal/master", module+"/host/internal/agent", module+"/host/internal/config",
		"google.golang.org/grpc", "github.com/hashicorp/raft", "github.com/prometheus/client_golang", module+"/frameworks/jobs/scheduler")
}

// mezzo-init is the first process of every container, so every task pays for what it links.
func TestInitIsSmall(t *testing.T) {
	t.Parallel()
	for _, p := range list(t, "../..", "./plugins/isolator-linux/mezzo-init") {
		for _, d := range p.Deps {
			if below(d, "net", "net/http", "google.golang.org", "encoding/json", "log/slog") {
				t.Errorf("%s depends on %s", p.ImportPath, d)
			}
		}
	}
}

// Job objects are the business of isolator-windows. The plugin host has one for each plugin, which ends it along with the daemon.
func TestWindowsDaemonsLinkNoContainerRuntime(t *testing.T) {
	t.Setenv("GOOS", "windows")
	daemons := list(t, "../..", "./host/cmd/mezzod", "./host/cmd/mezzo-agent")
	forbid(t, daemons, module+"/internal/sys/winjob", module+"/plugins", "github.com/Microsoft/hcsshim")
	for _, p := range daemons {
		for _, d := range p.Deps {
			folder, ours := strings.CutPrefix(d, module+"/")
			if !ours || folder == "host/internal/plugin/process" {
				continue
			}
			files, _ := filepath.Glob(filepath.Join("../..", folder, "*.go"))
			for _, file := range files {
				if text, err := os.ReadFile(file); err != nil || strings.Contains(string(text), "JobObject") && !strings.HasSuffix(file, "_test.go") {
					t.Errorf("%s links %s, which uses job objects (%v)", p.ImportPath, file, err)
				}
			}
		}
	}
}

// Namespaces, mounts and seccomp are the business of runtime plugins.
func TestDaemonsLinkNoContainerRuntime(t *testing.T) {
	t.Parallel()
	daemons := list(t, "../..", "./host/cmd/mezzod")
	forbid(t, daemons, module+"/internal/sys/private", module+"/plugins/internal/callfilter", "github.com/elastic/go-seccomp-bpf")
	calls := regexp.MustCompile(`\b(unix|syscall)\.(Setns|Unshare\(\w+\.CLONE_NEW\w+|Mount|MoveMount|MountSetattr|OpenTree|Fsopen|Fsmount|PivotRoot|Chroot|SYS_SECCOMP|PR_SET_SECCOMP)\b`)
	for _, p := range daemons {
		for _, d := range p.Deps {
			folder, ours := strings.CutPrefix(d, module+"/")
			if !ours {
				continue
			}
			files, _ := filepath.Glob(filepath.Join("../..", folder, "*.go"))
			for _, file := range files {
				if text, err := os.ReadFile(file); err != nil || calls.Match(text) && !strings.HasSuffix(file, "_test.go") {
					t.Errorf("%s links %s, which has %s (%v)", p.ImportPath, file, calls.Find(text), err)
				}
			}
		}
	}
}

// The store of images is a runtime's, too. mezzo doctor only connects to registries as a pull does.
func TestDaemonsLinkNoImages(t *testing.T) {
	for _, system := range []string{"linux", "windows"} {
		t.Setenv("GOOS", system)
		daemons := list(t, "../..", "./host/cmd/mezzod")
		daemons[0].Deps = slices.DeleteFunc(daemons[0].Deps, func(d string) bool { return d == module+"/internal/image/endpoint" })
		forbid(t, daemons, module+"/internal/image", module+"/plugins/internal/overlay", "github.com/google/go-containerregistry", "github.com/docker/docker-credential-helpers")
	}
}
