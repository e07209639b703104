//go:build linux

package oci

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// The runtime reads /etc/passwd and /etc/group as root. They must be regular files that no other task can replace.
func TestUserLists(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	if err := errors.Join(os.WriteFile(data+"/passwd", nil, 0o600), syscall.Mkfifo(data+"/pipe", 0o600)); err != nil {
		t.Fatal(err)
	}
	bind := func(from, to string) []isolator.Mount {
		return []isolator.Mount{{Type: "bind", Source: from, Destination: to}}
	}
	for name, c := range map[string]struct {
		link, to string
		volumes  []isolator.Mount
		want     string
	}{
		"missing":             {want: "<nil>"},
		"link in the image":   {"etc/passwd", "/store/passwd", nil, "<nil>"},
		"file as volume":      {"", "", bind(data+"/passwd", "/etc/passwd"), "<nil>"},
		"volume below /etc":   {"", "", bind(data, "/etc/app"), "<nil>"},
		"link to /proc":       {"etc/passwd", "/proc/kmsg", nil, "/etc/passwd can't lead to /proc"},
		"link through /dev":   {"etc/group", "../dev/fd/../../store/passwd", nil, "/etc/group can't lead to /dev"},
		"link through a gap":  {"etc/group", "/missing/../sys/x", nil, "/etc/group can't lead to /sys"},
		"linked /etc":         {"etc", "/proc/self/cwd", nil, "/etc/passwd can't lead to /proc"},
		"volume at /etc":      {"", "", bind(data, "/etc"), "/etc/passwd can't be inside a volume"},
		"link to a volume":    {"etc/group", "/data/later", bind(data, "/data"), "/etc/group can't be inside a volume"},
		"link through volume": {"etc/group", "/data/later/../../store/passwd", bind(data, "/data"), "/etc/group can't be inside a volume"},
		"pipe":                {"", "", bind(data+"/pipe", "/etc/passwd"), "/etc/passwd must be a regular file"},
		"device":              {"", "", bind("/dev/zero", "/etc/group"), "/etc/group must be a regular file"},
		"file of the kernel":  {"", "", bind("/proc/version", "/etc/passwd"), "/etc/passwd must be a regular file"},
	} {
		image, at := t.TempDir(), t.TempDir()
		err := errors.Join(os.Mkdir(image+"/store", 0o700), os.WriteFile(image+"/store/passwd", nil, 0o600))
		if link := filepath.Join(image, c.link); c.link != "" {
			err = errors.Join(err, os.MkdirAll(filepath.Dir(link), 0o700), os.Symlink(c.to, link))
		}
		if err != nil {
			t.Fatal(err)
		}
		r := root{Sandbox: t.TempDir(), Mounts: bind(image, "/"), Others: c.volumes}
		inHolder(func() {
			if err := r.mount(at); !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%s: got %v, want %q", name, err, c.want)
			}
		})
	}
}
