//go:build linux

package frameworks

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// pip installs the Python package, with its type annotations and extras. The git URL installs the last commit, not the working tree.
func TestPipInstall(t *testing.T) {
	t.Parallel()
	const script = `
		/usr/bin/python3 -m venv --without-pip venv
		PYTHONPATH=$2 /usr/bin/python3 -m pip install --quiet --no-index --no-build-isolation --no-cache-dir \
			--target packages "$1"
		PYTHONPATH=packages venv/bin/python -c 'import mezzo_framework.workers'
		ls packages/mezzo_framework
		cat packages/*.dist-info/METADATA`
	for name, source := range map[string]string{
		"checkout": filepath.Join(cluster.Suite.Root, "sdk", "python"),
		"git":      "git+file://" + cluster.Suite.Root + "#subdirectory=sdk/python",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			builder := filepath.Join(cluster.Suite.Root, "bin", "thirdparty", "python") // has flit_core
			cmd := exec.CommandContext(t.Context(), "sh", "-ec", script, "sh", source, builder)
			cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), "PIP_DISABLE_PIP_VERSION_CHECK=1")
			out, err := cmd.CombinedOutput()
			if err != nil {
				t.Fatalf("%v:\n%s", err, out)
			}
			for _, want := range []string{"py.typed", "Provides-Extra: ray", "Provides-Extra: dask"} {
				if !strings.Contains(string(out), want) {
					t.Errorf("want %q in:\n%s", want, out)
				}
			}
		})
	}
}
