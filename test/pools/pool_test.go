//go:build linux

package pools

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// poolPrelude installs Ray and Dask in the machines' /usr/local, and starts the cluster. Its arguments are the virtual
// environment, the Python SDK and the flags. The SDK isn't on Python's path, because packages must work without it.
//
// Ray and Dask learn their own address by connecting a UDP socket to a public DNS server, which sends nothing but needs
// a route. The machines have their default route to the script's network, and that has no way out.
const poolPrelude = `
mount --bind %q /usr/local
mount -t tmpfs -o mode=755 tmpfs /usr/local/sdk
cp -r %q/. /usr/local/sdk
chmod -R a+rX /usr/local/sdk
export PATH=/usr/local/bin:$PATH PYTHONDONTWRITEBYTECODE=1 RAY_USAGE_STATS_ENABLED=0
ip route add 8.8.8.8/32 dev lan
lacks . ip route show default

# python_as USER ARGUMENTS runs Python with the SDK, outside the cluster, as admin or as a team's member.
python_as() {
	PYTHONPATH=/usr/local/sdk MEZZO_SCHEDULER=https://10.7.0.1:5055 MEZZO_CA_FILE=ca.pem \
		MEZZO_PRINCIPAL=$1 MEZZO_SECRET_FILE=$1 python3 "${@:2}"
}
cluster 2 %s
teams red blue
`

// runPool is like lan.RunMachines, but the script begins with a running cluster of two machines, and the teams red and blue.
// The flags are for `mezzo cluster init`. The script and all tasks without an image find python3, ray and dask in
// /usr/local/bin, and the checkout's sdk/python in /usr/local/sdk.
func runPool(t testing.TB, shared, flags, script string, want ...string) string {
	t.Helper()
	venv := installed(t, "pools")
	sdk, err := filepath.Abs("../../sdk/python")
	if err != nil {
		t.Fatal(err)
	}
	return lan.RunMachines(t, shared, fmt.Sprintf(poolPrelude, venv, sdk, flags)+script, want...)
}

// installed returns the path of the Python virtual environment that `scripts/deps GROUP` has created.
func installed(t testing.TB, group string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	venv := filepath.Join(cache, "mezzo-test", group)
	if _, err := os.Stat(filepath.Join(venv, "version")); err != nil {
		t.Fatalf("%v; run scripts/deps %s", err, group)
	}
	return venv
}

// A task of a team with default settings can run Ray, Dask and Slurm, and finds its own address on the team's network.
func TestPoolMachines(t *testing.T) {
	runPool(t, t.TempDir(), "", `
		as red-dev job run - <<-'END' || as red-dev logs --stderr look
		job "look" {
		  type = "batch"
		  task {
		    mem     = 512
		    command = <<-EOT
		      set -e
		      id -un; ray --version; dask --version; /usr/sbin/slurmd -V
		      python3 -c 'from distributed.utils import get_ip; print("address", get_ip())'
		      PYTHONPATH=/usr/local/sdk python3 -c 'import mezzo_framework'
		    EOT
		  }
		}
		END
		as red-dev logs look`,
		`nobody$`, `ray, version`, `dask, version`, `slurm-wlm \d`, `address 10\.`, `look: run 1 succeeded`)
}
