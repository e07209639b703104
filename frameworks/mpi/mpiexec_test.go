//go:build unix

package mpi

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestOpenMPIStaysOffContainersBridges(t *testing.T) {
	script, err := filepath.Abs("mpiexec.sh")
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		hosts, variable, source string
		excludes                bool
	}{
		"by default":              {"a,b", "A=", "default", true},
		"on a single node":        {"a", "A=", "default", false},
		"with the user's choice":  {"a,b", "OMPI_MCA_btl_tcp_if_include=eth1", "default", false},
		"with the site's choice":  {"a,b", "A=", "file (/etc/openmpi/openmpi-mca-params.conf:1)", false},
		"with the user's own ban": {"a,b", "OMPI_MCA_btl_tcp_if_exclude=lo", "default", false},
	} {
		dir := t.TempDir()
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", `mkdir .mpi
			printf '#!/bin/sh\necho Open MPI "$@"\n' >mpiexec
			printf '#!/bin/sh\necho "mca:btl:tcp:param:btl_tcp_if_include:source:%s"\n' "$1" >ompi_info
			chmod +x mpiexec ompi_info
			sh "$0" mpiexec 2 "$2" a`, script, c.source, c.hosts)
		cmd.Dir, cmd.Env = dir, []string{"PATH=" + dir + ":" + os.Getenv("PATH"), c.variable}
		out, err := cmd.CombinedOutput()
		if err != nil || strings.Contains(string(out), "btl_tcp_if_exclude lo,docker,") != c.excludes {
			t.Errorf("%s: %v: %s", name, err, out)
		}
	}
}
