package structure

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// folders has the folders of the tests that docs/reference/compatibility.md names by a short name.
var folders = map[string][]string{
	"e2e": {"test/e2e"}, "containers": {"host/internal/agent/containerizer/linux", "host/internal/agent/containerizer/posix"},
	"network": {"test/network"}, "cni": {"plugins/isolator-cni/cni"}, "cgroups": {"plugins/isolator-cgroups/cgroups"}, "disk": {"plugins/isolator-disk/disk"},
	"gpu": {"plugins/isolator-gpu/gpu", "plugins/isolator-gpu/nvidia"}, "drf": {"plugins/allocator-drf/drf"}, "opa": {"plugins/authorizer-opa/opa"},
	"thirdparty": {"test/thirdparty"}, "windows": {"test/windows/agent"}, "hcs": {"test/windows/hcs"},
	"csi": {"plugins/volume-csi/csi"}, "oci": {"plugins/isolator-oci/oci"}, "nemesis": {"test/nemesis"}, "vm": {"test/vm"}, "web": {"test/web"},
	"sim": {"host/sim"}, "migrate": {"cli/migrate"}, "conversion": {"internal/conversion"}, "protofield": {"internal/encoding/protofield"},
	"inventory": {"host/internal/agent/inventory"}, "hostile": {"test/hostile"}, "driver": {"test/driver"}, "jobs": {"test/jobs"}, "frameworks": {"test/frameworks"},
	"upgrade": {"test/upgrade"},
}

// TestCompatibilityNamesTests checks that every test in docs/reference/compatibility.md exists.
func TestCompatibilityNamesTests(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../docs/reference/compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	tests := regexp.MustCompile("`([a-z0-9/]+) (Test[A-Za-z0-9]+)`").FindAllStringSubmatch(string(text), -1)
	if len(tests) < 100 {
		t.Fatalf("found only %d tests", len(tests))
	}
	sources := map[string]string{}
	for _, test := range tests {
		where, name := test[1], test[2]
		if where == "kit" { // the checks of mezzo plugin verify
			continue
		}
		if _, ok := sources[where]; !ok {
			sources[where] = testsIn(t, where)
		}
		if !strings.Contains(sources[where], "\nfunc "+name+"(") {
			t.Errorf("there is no test `%s %s`", where, name)
		}
	}
}

// testsIn returns the source of all tests in a place that docs/reference/compatibility.md names.
func testsIn(t *testing.T, where string) string {
	t.Helper()
	dirs, ok := folders[where]
	switch {
	case ok:
	case strings.HasPrefix(where, "sdk/"), strings.HasPrefix(where, "internal/"):
		dirs = []string{where}
	default:
		dirs = []string{"host/internal/" + where}
	}
	var all strings.Builder
	for _, dir := range dirs {
		files, err := filepath.Glob(filepath.Join("../..", dir, "*_test.go"))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			all.Write(source)
		}
	}
	return all.String()
}
