//go:build linux

package apps

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/lan"
)

// A member uses ssh, ssh-agent and Git in workspaces of several kinds of images, across a stop.
func TestWorkspaceIsAHome(t *testing.T) {
	shared := t.TempDir()
	base := withPrograms(t, "/bin/bash", "/bin/dash",
		"/usr/bin/git", "/usr/bin/ssh", "/usr/bin/ssh-add", "/usr/bin/ssh-keygen")
	for name := range strings.FieldsSeq("cat chmod grep id ls mkdir mv nc ps rm setsid sleep stat tail") {
		base["bin/"+name] = &fstest.MapFile{Mode: fs.ModeSymlink | 0o777, Data: []byte("busybox")}
	}
	base["usr/bin/git-upload-pack"] = &fstest.MapFile{Mode: fs.ModeSymlink | 0o777, Data: []byte("git")}
	base["bin/sh"] = base["bin/dash"]
	base["home/jovyan/.config"] = &fstest.MapFile{Mode: fs.ModeDir | 0o755}
	base["tmp"] = &fstest.MapFile{Mode: fs.ModeDir | fs.ModeSticky | 0o777}
	save := func(name string, config v1.Config, texts map[string]string) {
		files := maps.Clone(base)
		for path, text := range texts {
			files[path] = &fstest.MapFile{Mode: 0o755, Data: []byte(text + "\n")}
		}
		config.Env = []string{"PATH=/root/.cargo/bin:/usr/bin:/bin"}
		saveImage(t, shared, name, config, files)
	}
	const users = "root:x:0:0::/root:/bin/bash\njovyan:x:1000:100::/home/jovyan:/bin/bash"
	save("notebook", v1.Config{User: "jovyan", WorkingDir: "/opt", Entrypoint: []string{"./start.sh"}}, map[string]string{
		"etc/passwd":                   users,
		"home/jovyan/.bashrc":          "conda() { echo conda is ready; }",
		"home/jovyan/.profile":         "# unwanted",
		"home/jovyan/.cache/large":     "",
		"home/jovyan/.config/settings": "the image's",
		"home/jovyan/work/example":     "",
		"opt/start.sh":                 "#!/bin/bash\necho entered; echo >>/tmp/entries; sleep 2; . hook; exec \"$@\"",
		"opt/hook":                     `export SPARK="it's in $PWD"`,
		"usr/bin/jupyter-lab":          "#!/bin/sh\necho \"JupyterLab knows $SPARK\"; exit 1",
	})
	save("rust", v1.Config{Entrypoint: []string{"git"}}, map[string]string{
		"etc/passwd": users, "root/.cargo/bin/cargo": "#!/bin/sh\necho \"cargo runs from $0\"",
	})
	save("numeric", v1.Config{User: "1234", Entrypoint: []string{"/bin/sh", "-c", ": >/tmp/served"}}, map[string]string{
		"etc/passwd": users, "etc/skel/.profile": "from skel",
	})
	save("server", v1.Config{Entrypoint: []string{"serve"}}, map[string]string{"bin/serve": "#!/bin/sh\nexec nc -l -p 8888 2>/tmp/said"})
	save("stuck", v1.Config{Entrypoint: []string{"work"}}, map[string]string{"bin/work": "#!/bin/sh\nsleep 12345; exit"})
	check(t, os.WriteFile(filepath.Join(shared, "mezzo-sshd"), content(t, filepath.Join(cluster.Suite.Bin, "mezzo-sshd")), 0o600))
	lan.RunMachines(t, shared, sshPrelude+lan.Source(t, "testdata/home.sh"))
}
