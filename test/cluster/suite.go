//go:build linux

// Package cluster runs real clusters for tests: the shipped programs in their own processes, and a scheduler that the
// tests control. Use Main as the package's TestMain, and Start to give each test its own cluster.
//
// The package needs Linux, root, and the programs from `make build`. MEZZO_BIN names their folder if it isn't bin/.
package cluster

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/leak"
)

// Suite is shared by all tests of a package. Main sets it.
var Suite struct {
	Bin  string // the folder with the programs
	Root string // the repository
}

// atOnce is how many tests run in parallel by default. They wait most of the time.
const atOnce = "3"

// Main runs a package's tests and exits. It fails if they leave anything behind on the machine.
func Main(m *testing.M) {
	leak.Contain()
	_ = flag.Set("test.parallel", atOnce)
	flag.Parse()
	if err := prepare(); err != nil {
		fmt.Fprintln(os.Stderr, "set up the tests:", err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

func prepare() (err error) {
	if Suite.Root, err = filepath.Abs(filepath.Join("..", "..")); err != nil {
		return err
	}
	Suite.Bin = os.Getenv("MEZZO_BIN")
	if Suite.Bin == "" {
		Suite.Bin = filepath.Join(Suite.Root, "bin")
	}
	if Suite.Bin, err = filepath.Abs(Suite.Bin); err != nil {
		return err
	}
	for _, program := range []string{"mezzo", "mezzod", "mezzo-init", "mezzo-fetch", "framework", "allocator-drf", "authorizer-opa", "isolator-linux", "isolator-cgroups", "isolator-disk", "isolator-gpu", "isolator-oci", "isolator-process", "volume-tmpfs", "volume-local", "volume-dvdcli", "volume-csi"} {
		if _, err := os.Stat(filepath.Join(Suite.Bin, program)); err != nil {
			return fmt.Errorf("%w: run `make build` first", err)
		}
	}
	return nil
}
