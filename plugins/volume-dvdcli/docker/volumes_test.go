//go:build linux

package docker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
	"github.com/mezzo-cluster/mezzo/test/volumedriver"
)

// newVolumes returns the volumes of a plugin with this data folder.
func newVolumes(t *testing.T, mode, dir string) *Volumes {
	t.Helper()
	program, err := filepath.Abs("../../../test/volumedriver/dvdcli")
	if err != nil {
		t.Fatal(err)
	}
	v, err := New(t.Context(), sdk.Host{DataDir: dir, Logger: slog.New(slog.DiscardHandler)}, Config{Mode: mode, CLI: program})
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func ask(driver, name string) volume.MountRequest {
	return volume.MountRequest{Instance: "agent", Volume: "key", Driver: driver, Name: name, Options: map[string]string{"size": "big", "zone": "a b"}}
}

var undo = volume.UnmountRequest{Instance: "agent", Volume: "key"}

// A driver mounts a volume once and unmounts it once, however often the plugin is asked, and whoever dies in between.
func TestOneMountForTheDriver(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"api", "dvdcli"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			d, dir := volumedriver.Start(t), t.TempDir()
			first, err := newVolumes(t, mode, dir).Mount(t.Context(), ask(d.Name, "data"))
			if err != nil {
				t.Fatal(err)
			}
			if got := d.Options("data"); !reflect.DeepEqual(got, ask("", "").Options) {
				t.Errorf("the driver gets the options %v", got)
			}
			again, err := newVolumes(t, mode, dir).Mount(t.Context(), ask(d.Name, "data"))
			if err != nil || again != first || len(d.Users("data")) != 1 {
				t.Errorf("a second Mount returns %v, %v, want %v; mounted by %v", again, err, first, d.Users("data"))
			}
			for range 2 {
				if err := newVolumes(t, mode, dir).Unmount(t.Context(), undo); err != nil || len(d.Users("data")) != 0 {
					t.Errorf("Unmount: %v; mounted by %v", err, d.Users("data"))
				}
			}
		})
	}
}

// A driver gets a name with a slash only if the operator allows that.
func TestSlashes(t *testing.T) {
	t.Parallel()
	const name = "server/share"
	d, v := volumedriver.Start(t), newVolumes(t, "api", t.TempDir())
	if _, err := v.Mount(t.Context(), ask(d.Name, name)); sdk.CodeOf(err) != sdk.InvalidArgument || d.Options(name) != nil {
		t.Errorf("Mount: %v; the driver got the options %v", err, d.Options(name))
	}
	if _, err := v.Mount(t.Context(), ask(d.Name, `web\..\payroll`)); sdk.CodeOf(err) != sdk.InvalidArgument {
		t.Errorf("Mount with backslashes: %v", err)
	}
	v.drivers = map[string]Driver{d.Name: {AllowSlashes: true}}
	if _, err := v.Mount(t.Context(), ask(d.Name, name)); err != nil || len(d.Users(name)) != 1 {
		t.Errorf("Mount with allow_slashes: %v; mounted by %v", err, d.Users(name))
	}
}

// Some drivers read another name, or options, from a volume's name. Policies check only its prefix.
func TestNamesWithOptions(t *testing.T) {
	t.Parallel()
	d := volumedriver.Start(t)
	v := newVolumes(t, "api", t.TempDir())
	mount := func(name string) error {
		r := ask(d.Name, name)
		r.Volume = rand.Text()
		_, err := v.Mount(t.Context(), r)
		return err
	}
	for _, name := range []string{"web-a,name=payroll", "web-name=payroll", "web-a#payroll", "web-a;size=9", "web-a payroll", "web-a@pool", "web-%2e"} {
		if err := mount(name); sdk.CodeOf(err) != sdk.InvalidArgument {
			t.Errorf("the name %q gives %v", name, err)
		}
	}
	if err := mount("web-Logs_2.東京"); err != nil {
		t.Errorf("a plain name gives %v", err)
	}
	v.drivers = map[string]Driver{d.Name: {AllowCharacters: "@/"}}
	for name, allowed := range map[string]bool{"web-a@pool": true, "web-a@pool#payroll": false, "web-a/link": false} {
		if err := mount(name); (err == nil) != allowed {
			t.Errorf("with allow_characters, the name %q gives %v", name, err)
		}
	}
}

// The plugin dies after the driver has mounted a volume, before it could write that down.
func TestDeathInMount(t *testing.T) {
	t.Parallel()
	d, dir := volumedriver.Start(t), t.TempDir()
	interrupted := func() {
		v := newVolumes(t, "api", dir)
		r := record{Driver: d.Name, Name: "data", ID: rand.Text()}
		if err := v.records.Save("agent", "key", r); err != nil {
			t.Fatal(err)
		}
		if err := v.client.create(t.Context(), r, nil); err != nil {
			t.Fatal(err)
		}
		if _, err := v.client.mount(t.Context(), r, nil); err != nil {
			t.Fatal(err)
		}
	}
	interrupted()
	if _, err := newVolumes(t, "api", dir).Mount(t.Context(), ask(d.Name, "data")); err != nil || len(d.Users("data")) != 1 {
		t.Errorf("Mount: %v; mounted by %v", err, d.Users("data"))
	}
	if err := newVolumes(t, "api", dir).Unmount(t.Context(), undo); err != nil {
		t.Fatal(err)
	}
	interrupted()
	v := newVolumes(t, "api", dir)
	unused, err := v.Recover(t.Context(), volume.RecoverRequest{Instance: "agent"})
	if err != nil || !reflect.DeepEqual(unused, []string{"key"}) {
		t.Errorf("Recover: %v, %v", unused, err)
	}
	if err := v.Unmount(t.Context(), undo); err != nil || len(d.Users("data")) != 0 {
		t.Errorf("Unmount: %v; mounted by %v", err, d.Users("data"))
	}
}

// A driver was restarted and has forgotten the volume, which isn't mounted any more. The next container gets it all the same.
func TestForgetfulDriver(t *testing.T) {
	t.Parallel()
	d, v := volumedriver.Start(t), newVolumes(t, "api", t.TempDir())
	before, err := v.Mount(t.Context(), ask(d.Name, "data"))
	if err != nil {
		t.Fatal(err)
	}
	d.Forget(t)
	if after, err := v.Mount(t.Context(), ask(d.Name, "data")); err != nil || after != before || len(d.Users("data")) != 1 {
		t.Errorf("Mount: %v, %v; mounted by %v", after, err, d.Users("data"))
	}
	d.Forget(t)
	if err := v.Unmount(t.Context(), undo); err != nil {
		t.Error(err)
	}
}

func answers(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "Activate") {
			_, _ = w.Write([]byte(`{"Implements":["VolumeDriver"]}`))
			return
		}
		_, _ = w.Write([]byte(text))
	}
}

// Whatever a driver does, the error says what's wrong, and whether trying again can help.
func TestBadDrivers(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		driver http.Handler
		want   string
		code   sdk.Code
	}{
		"absent":  {nil, "there is no such volume driver on this machine: /run/docker/plugins/test-absent.sock doesn't exist", sdk.FailedPrecondition},
		"refuses": {answers(`{"Err":"no space"}`), `create the volume: driver "test-refuses": no space`, sdk.FailedPrecondition},
		"garbage": {answers("<html>"), `answers VolumeDriver.Get with "<html>"`, sdk.FailedPrecondition},
		"nowhere": {answers(`{"Mountpoint":"data"}`), `says that it's at "data"`, sdk.FailedPrecondition},
		"empty":   {answers(`{}`), `says that it's at ""`, sdk.FailedPrecondition},
		"network": {http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write([]byte(`{"Implements":["NetworkDriver"]}`))
		}),
			"isn't a volume driver; it is: NetworkDriver", sdk.FailedPrecondition},
		"broken": {http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "oh no", http.StatusInternalServerError) }),
			"Plugin.Activate answers with status 500 Internal Server Error: oh no", sdk.FailedPrecondition},
		"hangs": {http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }), "doesn't answer Plugin.Activate", sdk.Unavailable},
		"drops": {http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }), "can't be reached", sdk.Unavailable},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if tt.driver != nil {
				volumedriver.Serve(t, "test-"+name, tt.driver)
			}
			ctx := t.Context()
			if name == "hangs" {
				short, stop := context.WithTimeout(ctx, 50*time.Millisecond)
				defer stop()
				ctx = short
			}
			_, err := newVolumes(t, "api", t.TempDir()).Mount(ctx, ask("test-"+name, "data"))
			if err == nil || !strings.Contains(err.Error(), tt.want) || sdk.CodeOf(err) != tt.code {
				t.Errorf("got %v (%v), want %q (%v)", err, sdk.CodeOf(err), tt.want, tt.code)
			}
		})
	}
}

// The operator's options win. A volume's name can't lead elsewhere.
func TestOperatorsOptions(t *testing.T) {
	t.Parallel()
	d, v := volumedriver.Start(t), newVolumes(t, "api", t.TempDir())
	v.drivers = map[string]Driver{d.Name: {Options: map[string]string{"remote": "data:{name}"}}}
	if _, err := v.Mount(t.Context(), ask(d.Name, "reports")); err != nil {
		t.Fatal(err)
	}
	if got := d.Options("reports"); got["remote"] != "data:reports" || got["size"] != "big" {
		t.Errorf("the driver gets the options %v", got)
	}
	v.drivers[d.Name] = Driver{Options: v.drivers[d.Name].Options, AllowSlashes: true, AllowCharacters: ",=': $()"}
	for _, name := range []string{"../payroll", "..", "web,remote='payroll:'", "web -o x", "web$(id)", "-o"} {
		r := ask(d.Name, name)
		r.Volume = rand.Text()
		if _, err := v.Mount(t.Context(), r); sdk.CodeOf(err) != sdk.InvalidArgument {
			t.Errorf("the name %q gives %v", name, err)
		}
	}
	r := ask(d.Name, "reports")
	r.Options["remote"] = "data:payroll"
	if _, err := v.Mount(t.Context(), r); sdk.CodeOf(err) != sdk.InvalidArgument || !strings.Contains(err.Error(), `"remote"`) {
		t.Errorf("an option that the operator has set gives %v", err)
	}
}

// Errors of dvdcli are those of the driver. Options that it would cut off are refused.
func TestCLIErrors(t *testing.T) {
	t.Parallel()
	d := volumedriver.Start(t)
	v := newVolumes(t, "dvdcli", t.TempDir())
	if _, err := v.Mount(t.Context(), ask(d.Name+"-none", "data")); sdk.CodeOf(err) != sdk.FailedPrecondition || !strings.HasPrefix(err.Error(), "dvdcli mount: ") {
		t.Errorf("an unknown driver gives %v", err)
	}
	r := ask(d.Name, "data")
	r.Options["remote"] = "a,b"
	if _, err := v.Mount(t.Context(), r); sdk.CodeOf(err) != sdk.InvalidArgument || !strings.Contains(err.Error(), `"remote"`) {
		t.Errorf("an option with a comma gives %v", err)
	}
	_, err := New(t.Context(), sdk.Host{}, Config{Mode: "dvdcli", CLI: "no-such-dvdcli"})
	if err == nil || !strings.Contains(err.Error(), `no-such-dvdcli not found in /usr/local/sbin`) || !strings.Contains(err.Error(), `mode = "api"`) {
		t.Errorf("without dvdcli: %v", err)
	}
}

// A driver can be found by a file that has its address.
func TestDriverFiles(t *testing.T) {
	t.Parallel()
	d := volumedriver.Start(t)
	address := "unix://" + volumedriver.Sockets + "/" + d.Name + ".sock"
	f := folders{sockets: t.TempDir(), specs: []string{t.TempDir()}}
	for file, text := range map[string]string{
		"one.spec": address + "\n", "two.json": fmt.Sprintf(`{"Name":"two","Addr":%q}`, address), "three/three.spec": address,
		"wrong.spec": "run/d.sock", "tls.json": `{"Addr":"https://localhost","TLSConfig":{"CAFile":"/no/such/ca"}}`,
	} {
		path := filepath.Join(f.specs[0], file)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"one", "two", "three"} {
		if _, err := (api{folders: f}).activate(t.Context(), name); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	for name, want := range map[string]string{"wrong": "doesn't begin with unix://", "tls": "/no/such/ca", "none": "have no none.spec or none.json"} {
		if _, err := f.find(name); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", name, err, want)
		}
	}
}
