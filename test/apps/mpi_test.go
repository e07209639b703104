//go:build linux

package apps

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/lan"
)

func TestMemberRunsMPI(t *testing.T) { //nolint:paralleltest // it starts many daemons
	shared := t.TempDir()
	cluster.Write(t, shared, "sum.c", codeIn(string(content(t, "../../docs/mpi.md")), "c"))
	cluster.Write(t, shared, "ranks.c", string(content(t, "../frameworks/testdata/ranks.c")))
	lan.RunMachines(t, shared, lan.Source(t, "testdata/mpi.sh"),
		`^the 4 ranks add up to 6$`, `^said: runs 2 of 4 ranks on m1 said: runs 2 of 4 ranks on m2$`,
		`^0 of 3: 42 word 1 of 3: 42 word 2 of 3: 42 word$`, `^secret: hidden hidden$`, `^a rank's code: 7$`, `^starts: 2$`,
		`^on the machines' network: the 2 ranks add up to 1$`, `^image volume: in/bin/busybox$`)
}
