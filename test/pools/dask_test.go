//go:build linux

package pools

import (
	"os"
	"testing"
)

// daskPrelude has drive, which runs a scenario of testdata/dask/scenarios.py as red-dev, with a saved login.
// The scenario acts on the machines by sending lines of shell back. If one of them fails, so does the test.
const daskPrelude = `
export MEZZO_CONFIG_DIR=$PWD/saved
mezzo login 10.7.0.1:5050 --ca-file ca.pem --principal red-dev --secret-file red-dev
mkfifo ask answer
drive() {
	PYTHONPATH=/usr/local/sdk python3 -u shared/scenarios.py $1 3>ask 4<answer &
	local scenario=$! line
	while read -r line <&5; do eval "$line" 5<&- 6>&-; echo >&6; done 5<ask 6>answer
	wait $scenario
	echo "$1 has passed"
}
`

func runDask(t *testing.T, scenarios ...string) {
	t.Helper()
	shared := t.TempDir()
	if err := os.CopyFS(shared, os.DirFS("testdata/dask")); err != nil {
		t.Fatal(err)
	}
	script, want := daskPrelude, []string{}
	for _, name := range scenarios {
		script += "drive " + name + "\n"
		want = append(want, "^"+name+" has passed$")
	}
	t.Log(runPool(t, shared, "", script, want...))
}

// A cluster grows from no workers and shrinks to none, with and without an image, and says why it can't start.
func TestDask(t *testing.T) { runDask(t, "adapting", "bad_input", "in_image") }

// A client that reaches only the master gets results.
func TestDaskThroughMaster(t *testing.T) { runDask(t, "through_master") }

// Idle workers are taken back first, and busy ones hand over their results.
func TestDaskBorrows(t *testing.T) { runDask(t, "borrowing") }

// Work survives a worker and the job scheduler. No worker survives its head, or the user's process.
func TestDaskFaults(t *testing.T) { runDask(t, "faults", "killed_owner") }
