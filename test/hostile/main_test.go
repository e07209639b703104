//go:build linux

package hostile

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// exact compares the measurements with the targets in docs/benchmarks.md. By default, slow machines get more time.
var exact = flag.Bool("exact", false, "fail if a measurement misses its target, even on a slow machine")

// masterDisk tells delays in the master apart from those of the disk, which it otherwise shares with the agents and their tasks.
var masterDisk = flag.String("master-disk", "", "keep the master's data below this `folder`, for example on another disk or in /dev/shm")

func TestMain(m *testing.M) {
	switch {
	case len(os.Args) > 2 && os.Args[1] == "intrude": // this process is a task
		intrude(os.Args[2], os.Args[3:])
	case len(os.Args) == 4 && os.Args[1] == "simulate":
		simulate(os.Args[2], os.Args[3])
	default:
		cluster.Main(m)
	}
}

// Two tenants who don't trust each other. Each has its own role.
var (
	shop    = cluster.Login{Principal: "shop", Secret: "shops-secret"}
	mallory = cluster.Login{Principal: "mallory", Secret: "mallorys-secret"}
)

// start configures and starts a cluster.
func start(t *testing.T, s cluster.Site) *cluster.Cluster {
	t.Helper()
	c := configure(t, s)
	c.Start()
	return c
}

// configure returns a cluster with the hardened limits that authenticates its tenants and authorizes them with the default policies.
func configure(t *testing.T, s cluster.Site) *cluster.Cluster {
	t.Helper()
	s = harden(t, s)
	s.Policies = t.TempDir()
	// Other users can't enter the temporary folders of tests. In a real cluster, tasks and plugins can look at these
	// files.
	if err := os.Chmod(filepath.Dir(s.Policies), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(s.Policies, os.DirFS(filepath.Join(cluster.Suite.Root, "configs", "policies"))); err != nil {
		t.Fatal(err)
	}
	data := `{"admins": ["operator"], "teams": {"shop": {"roles": ["shop"], "users": ["nobody"]}, "mallory": {"roles": ["mallory"], "users": ["nobody"]}}}`
	if err := os.WriteFile(filepath.Join(s.Policies, "data.json"), []byte(data), 0o644); err != nil {
		t.Fatal(err)
	}
	s.Operator = cluster.Login{Principal: "operator", Secret: "operators-secret"}
	credentials := ""
	for _, l := range []cluster.Login{s.Operator, shop, mallory} {
		credentials += fmt.Sprintf(`,{"principal": %q, "secret": %q}`, l.Principal, l.Secret)
	}
	file := filepath.Join(t.TempDir(), "credentials.json")
	if err := os.WriteFile(file, []byte(`{"credentials": [`+credentials[1:]+`]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	authentication := fmt.Sprintf("\n  authentication \"basic\" {\n    credentials_file = %q\n  }", file)
	s.Master, s.Agent, s.AgentAuthorizer = s.Master+authentication, s.Agent+authentication, true
	c := cluster.New(t, s)
	if *masterDisk != "" {
		linkToMasterDisk(t, filepath.Join(c.Dir, "master"))
	}
	return c
}

// linkToMasterDisk makes path a link to a temporary folder below masterDisk.
func linkToMasterDisk(t *testing.T, path string) {
	t.Helper()
	dir, err := os.MkdirTemp(*masterDisk, "mezzo-master")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	if err := os.Symlink(dir, path); err != nil {
		t.Fatal(err)
	}
}

// as returns an option that sets a framework's tenant, with the tenant's role and an ordinary user.
func as(who cluster.Login) cluster.Option {
	return func(f *cluster.Framework) {
		f.Login = who
		f.Info.Role, f.Info.User, f.Info.Principal = proto.String(who.Principal), proto.String("nobody"), proto.String(who.Principal)
	}
}
