//go:build linux

package apps

import (
	"archive/tar"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/restic"
	"github.com/mezzo-cluster/mezzo/test/lan"
)

// withRestic returns a new folder for lan.RunMachines, with the program restic and an image of that name. Like restic's official
// image, that has busybox, ssh, and the release that is the default.
func withRestic(t testing.TB) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	check(t, err)
	_, release, _ := strings.Cut(restic.DefaultImage, ":")
	program := content(t, filepath.Join(cache, "mezzo-test", "restic-"+release, "bin", "restic"))
	config := v1.Config{Entrypoint: []string{"/bin/restic"}, Env: []string{"PATH=/bin:/usr/bin"}}
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH, Config: config})
	check(t, err)
	image, err = mutate.AppendLayers(image, resticLayer(t, program))
	check(t, err)
	tag, err := name.NewTag("restic:latest")
	check(t, err)
	shared := t.TempDir()
	check(t, tarball.WriteToFile(filepath.Join(shared, "restic:latest.tar"), tag, image))
	check(t, os.WriteFile(filepath.Join(shared, "restic"), program, 0o755))
	return shared
}

func resticLayer(t testing.TB, program []byte) v1.Layer {
	t.Helper()
	files := map[string][]byte{"/bin/restic": program, "/etc/passwd": []byte("root:x:0:0::/root:/bin/sh\n")}
	libraries, err := exec.CommandContext(t.Context(), "ldd", "/usr/bin/ssh").Output()
	check(t, err)
	for _, path := range append(regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1), "/usr/bin/ssh", "/bin/busybox") {
		files[path] = content(t, path)
	}
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for path, data := range files {
		check(t, w.WriteHeader(&tar.Header{Name: path[1:], Mode: 0o755, Size: int64(len(data))}))
		_, err := w.Write(data)
		check(t, err)
	}
	applets, err := exec.CommandContext(t.Context(), "/bin/busybox", "--list").Output()
	check(t, err)
	for applet := range strings.FieldsSeq(string(applets)) {
		if applet != "busybox" {
			check(t, w.WriteHeader(&tar.Header{Name: "bin/" + applet, Typeflag: tar.TypeSymlink, Linkname: "busybox", Mode: 0o777}))
		}
	}
	check(t, w.Close())
	return static.NewLayer(b.Bytes(), types.DockerUncompressedLayer)
}

// runBackups runs a script of testdata/backups on a cluster of one machine.
func runBackups(t *testing.T, shared, script string) {
	t.Helper()
	runBackupsOn(t, 1, shared, script)
}

func runBackupsOn(t *testing.T, machines int, shared, script string) {
	t.Helper()
	script = lan.Source(t, "testdata/backups/prelude.sh", "testdata/backups/"+script)
	lan.RunMachines(t, shared, fmt.Sprintf("cluster %d; teams shop other", machines)+volumesPrelude+script)
}

// A restore brings back all that a volume had, also from a folder, with small holes, when full, and into another volume.
func TestRestoresAreExact(t *testing.T) { //nolint:paralleltest // it starts many daemons
	shared := withRestic(t)
	saveDebianImage(t, shared, "old-restic", v1.Config{}, "restic")
	runBackups(t, shared, "exact.sh")
}

// A backup that fails is never restored or kept. Only the locks of dead backups are removed.
func TestFailedBackupsStayUnused(t *testing.T) { //nolint:paralleltest // it starts many daemons
	runBackups(t, withRestic(t), "failed.sh")
}

// A dead backup's lock holds up no machine, but that of a backup which may still run stays.
func TestLocksOfOtherMachines(t *testing.T) { //nolint:paralleltest // it starts many daemons
	runBackupsOn(t, 2, withRestic(t), "locks.sh")
}

// restic gets the files that it needs for a private CA, for SFTP and for Google Cloud.
func TestRepositoriesThatNeedFiles(t *testing.T) { //nolint:paralleltest // it starts many daemons
	runBackups(t, withRestic(t), "files.sh")
}
