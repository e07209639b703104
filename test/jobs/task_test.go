//go:build linux

package jobs

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net/http/httptest"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// shellImage returns an image with busybox and the user app (4321).
func shellImage(t *testing.T, config v1.Config) v1.Image {
	t.Helper()
	program, err := os.ReadFile("/bin/busybox")
	must(t, err)
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for path, content := range map[string]string{
		"bin/busybox": string(program), "etc/passwd": "root:x:0:0::/:/bin/sh\napp:x:4321:4321::/:/bin/sh\n", "etc/group": "root:x:0:\napp:x:4321:\n",
	} {
		must(t, w.WriteHeader(&tar.Header{Name: path, Size: int64(len(content)), Mode: 0o755}))
		_, err := io.WriteString(w, content)
		must(t, err)
	}
	for _, applet := range []string{"sh", "cat", "id", "su", "stat", "sleep"} {
		must(t, w.WriteHeader(&tar.Header{Name: "bin/" + applet, Typeflag: tar.TypeSymlink, Linkname: "busybox", Mode: 0o777}))
	}
	must(t, w.Close())
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(b.Bytes())), nil })
	must(t, err)
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: runtime.GOOS, Architecture: runtime.GOARCH, Config: config, RootFS: v1.RootFS{Type: "layers"}})
	must(t, err)
	image, err = mutate.AppendLayers(image, layer)
	must(t, err)
	return image
}

// pushImage serves a shellImage, and returns its name.
func pushImage(t *testing.T, config v1.Config) string {
	t.Helper()
	image := shellImage(t, config)
	server := httptest.NewServer(registry.New(registry.Logger(slog.NewLogLogger(slog.DiscardHandler, 0))))
	t.Cleanup(server.Close)
	ref, err := name.ParseReference(strings.TrimPrefix(server.URL, "http://") + "/app:1")
	must(t, err)
	must(t, remote.Write(ref, image))
	return ref.String()
}

// output runs a batch job, and returns what it has printed.
func (u *user) output(c *cluster.Cluster, name, task string) string {
	u.t.Helper()
	says(u.t, u.run(name, `type = "batch";  task {;  `+task+`;  }`), 0)
	return strings.Join(strings.Fields(says(u.t, c.Mezzo("logs", u.serving(name, 0).Ended[0].ID), 0)), " ")
}

func TestImages(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{})
	c.Start()
	s := c.NewJobs(`team "default" {}`)
	s.Start()
	s.AwaitLog("msg=subscribed")
	u := newUser(t, leader.Login{}, s)
	asApp := pushImage(t, v1.Config{User: "app", Healthcheck: &v1.HealthConfig{Test: []string{"CMD-SHELL", `[ -n "$WELL" ]`}, Interval: 1e8, Retries: 1}})
	asRoot := pushImage(t, v1.Config{})

	for n, test := range []struct{ image, task, want string }{
		{asApp, `command = "id -u"`, "4321"},
		{asApp, `command = "id -u; id -g";  user = "7:8"`, "7 8"},
		{asApp, `command = "id -u";  image_user = false`, "65534"},
		{asRoot, `command = "id -u; su app -c 'cat /etc/app.conf; /run.sh; cat /key || echo private; stat -c %a /etc/app.conf /run.sh /key'"
			files = { "/etc/app.conf" = "readable\n" }
			file "/run.sh" {;  content = "#!/bin/sh\necho runs\n";  mode = "0755";  }
			file "/key" {;  content = "x";  mode = 0600;  }`, "0 readable runs private 444 755 600"},
	} {
		if got := u.output(c, fmt.Sprint("job", n), fmt.Sprintf("image = %q;  %s", test.image, test.task)); got != test.want {
			t.Errorf("%s: got %q, want %q", test.task, got, test.want)
		}
	}

	service := `update {;  healthy_for = "0s";  max_failures = 1;  };  task {;  command = "exec sleep 1000";  image = %q;  %s;  }`
	says(t, u.run("checked", fmt.Sprintf(service, asApp, `env = { WELL = "yes" }`)), 0)
	says(t, u.run("checked", fmt.Sprintf(service, asApp, "")), 1, "back to version 1")
	says(t, u.run("checked", fmt.Sprintf(service, asApp, "image_health_check = false")), 0)
}

func TestManyPorts(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{NoIsolator: true, Resources: "cpus:4;mem:4096;disk:10000;ports:[21000-22000]"})
	u := newUser(t, leader.Login{}, c.StartJobs())
	for instances, ports := range map[int]int{1: 1000, 30: 30} {
		var blocks strings.Builder
		for n := range ports {
			fmt.Fprintf(&blocks, "port \"p%d\" {}\n", n)
		}
		says(t, u.run("wide", fmt.Sprintf(`count = %d;  update { healthy_for = "0s" }
			task {;  command = "exec busybox httpd -f -p $PORT_P%d";  cpus = 0.01;  mem = 32;  ready { port = "p%[2]d" };  %s }`, instances, ports-1, &blocks)), 0)
		taken := map[int]bool{}
		for _, i := range u.serving("wide", instances).Instances {
			for _, p := range i.Ports {
				taken[p.Number] = true
			}
		}
		if len(taken) != instances*ports {
			t.Errorf("%d instances have %d ports", instances, len(taken))
		}
		says(t, u.run("wide", `count = 0;  update { drain = "0s" };  task { command = "true" }`), 0)
	}
}
