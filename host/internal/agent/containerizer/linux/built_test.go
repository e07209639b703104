//go:build linux && cgroups2

package linux_test

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
)

// wantUnified says whether the tests need cgroups of version 2.
const wantUnified = true

// testMain runs the tests in a small virtual machine with cgroups of version 2. It has no Go, but the programs.
func testMain(m *testing.M) int {
	var err error
	for name, path := range map[string]*string{"mezzo-init": &initPath, "mezzo-fetch": &fetchPath} {
		if *path, err = exec.LookPath(name); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
	}
	return m.Run()
}
